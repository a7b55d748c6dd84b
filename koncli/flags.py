"""The options that every command of koncli accepts, such as `--namespace`."""


class Flags:
    """The values of the options that every command accepts. None means that an option was not given."""

    output: str | None = None
    redis_url: str | None = None
    context: str | None = None
    kubeconfig: str | None = None
    namespace: str | None = None
    run: str | None = None
    log_level: str | None = None
    verbose: int = 0
    no_color: bool = False

    def settings(self) -> dict[str, object]:
        """Return the flags for `Settings.load`, which override variables and the config file."""
        return {
            "redis_url": self.redis_url,
            "context": self.context,
            "namespace": self.namespace,
            "run": self.run,
            "output": self.output,
            "log_level": self.log_level or ("info" if self.verbose else None),
            "no_color": self.no_color or None,
        }
