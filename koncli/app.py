"""`App`, the state of one koncli process: its flags, settings, connections and output. Every command gets the App.

An *object* is one of Konductor's barriers, semaphores and so on, and a *handle* is the library's object for using it. A
*keyed* object has an independent copy for each *key*, written `NAME/KEY`. If a command names no key, the *run* of the
settings, such as tonight's date, may supply it.
"""

import os
from typing import TYPE_CHECKING, Any, Final, Protocol, cast

from koncli.flags import Flags
from koncli.output.formats import Output, message, wants_color
from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.identity import GROUP, Kind, ObjectRef
from konductor_core.values.names import split_key
from konductor_core.values.process import arrival_id

if TYPE_CHECKING:
    from collections.abc import Mapping

    from koncli.cluster.connection import Cluster
    from konductor_core.client import Konductor
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.handles._sync.permits import PermitHandle
    from konductor_core.models import Event, Status
    from konductor_core.settings.config import Settings

READ_ONLY_COMMANDS: Final = frozenset(
    {
        "get",
        "list",
        "status",
        "watch",
        "wait",
        "holders",
        "check",
        "events",
        "history",
        "explain",
        "top",
        "doctor",
        "ui",
    }
)
"""Commands that change nothing. All others first print which cluster they are about to change."""


class Defined(Protocol):
    """The result of defining an object."""

    @property
    def action(self) -> str:
        """`created`, `updated` or `unchanged`."""


class Handle(Protocol):
    """The methods that the handles of all kinds have."""

    def define_spec(self, spec: Any, labels: Mapping[str, str] | None = None) -> Defined:  # noqa: ANN401 - its own kind of spec
        """Create the object, or update it to this spec."""

    def resolve(self) -> ObjectRef:
        """Return the object's reference. Its key is the run, if the run applies and no key was named."""

    def keys(self, limit: int = 100) -> KeysStatus:
        """Read the keys of a keyed object."""

    def status(self) -> Status:
        """Read the object's present state. Raises `NotFound`."""

    def reset(self) -> object:
        """Return the object to its initial state. Raises `NotFound`."""

    def delete(self) -> bool:
        """Delete the object; return whether it existed."""

    def events(self, limit: int = 100, since_id: str | None = None) -> list[Event]:
        """Return the history, oldest first."""


class App:
    """The first argument of every command's function. Settings, output and connections are created at first use."""

    def __init__(self, env: Mapping[str, str] = os.environ) -> None:
        self.env = env
        self.flags = Flags()
        self.verb = ""
        """The name of the command that runs. Empty while a shell asks for completions."""
        self.outage_hint = ""
        """Advice on what to do instead of this command, which is added to the error's hint if Redis is unreachable."""
        self._settings: Settings | None = None
        self._out: Output | None = None
        self._holder: str | None = None
        self._clients: dict[tuple[str, str | None], Konductor] = {}
        """The clients, by namespace and run."""
        self._located: dict[str, Settings] = {}
        """The settings for each namespace, with the URL of the Redis that was found for it."""
        self.cluster: Cluster | None = None
        """The cluster of kubeconfig's context, once koncli has looked for Redis or for a rerun's Jobs there."""

    @property
    def settings(self) -> Settings:
        """The settings: flags, then variables, the config file and defaults. Raises `InvalidInput`."""
        if self._settings is None:
            from konductor_core.settings.config import Settings

            if file := self.flags.kubeconfig:
                if not os.path.isfile(file):  # noqa: PTH113 - pathlib is slow to import
                    hint = "if the Redis is in no cluster, name that with --redis-url"
                    raise InvalidInput(f"--kubeconfig {quoted(file)} is no file", hint=hint)
                self.env = {**self.env, "KUBECONFIG": file}
            self._settings = Settings.load(self.flags.settings(), self.env)
        return self._settings

    @property
    def out(self) -> Output:
        """The output in the chosen form."""
        if self._out is None:
            self._out = Output(self.settings.output, color=wants_color(no_color=self.settings.no_color, env=self.env))
        return self._out

    @property
    def holder(self) -> str:
        """The name under which locks are held by default: this pod, or outside pods the process that called koncli."""
        if self._holder is None:
            self._holder = self.settings.holder
            if self.settings.holder_is_shared:  # the host's name: all scripts on this machine would be one holder
                from konductor_core.settings import callers

                self._holder += f"/{callers.calling(self.env)}"
        return self._holder

    @property
    def arrival_id(self) -> str:
        """The default ID of an arrival at a barrier, the same for all processes of a host or pod."""
        return arrival_id(self.env, self.settings.holder)

    def limit(self, timeout: str | None, *, wait: bool = True) -> str | float | None:
        """Return how long a command may wait: a duration as text, a number of seconds, or None for no limit.

        That is `--timeout` if it is given. Otherwise it is 0 without `wait`, and else the timeout of the settings.
        """
        if timeout is not None:
            return timeout
        if not wait:
            return "0"
        return None if self.settings.timeout_ms is None else self.settings.timeout_ms / 1000

    def client(self, namespace: str | None = None, shown: str = "konductor", *, whole: bool = False) -> Konductor:
        """Return the client for a namespace, by default the namespace of the flags and settings.

        `shown` names the command's objects as arguments of `kubectl get`, for the hint of an error. With `whole`, the
        client has no run, so `NAME` means a keyed object as a whole instead of the run's key.

        Raises `Unavailable` if the cluster of kubeconfig's context refuses the user.
        """
        namespace = namespace or self.settings.namespace
        run = None if whole else self.settings.run
        if (namespace, run) not in self._clients:
            from konductor_core.client import Konductor

            if namespace not in self._located:
                self._located[namespace] = self._locate(self.settings._replace(namespace=namespace), shown)
                self._log(self._located[namespace])
            self._clients[namespace, run] = Konductor(settings=self._located[namespace]._replace(run=run))
        return self._clients[namespace, run]

    def forget(self, namespace: str) -> None:
        """Close the connections of a namespace, and find Redis again for the next ones."""
        self._located.pop(namespace, None)
        for client_namespace, run in list(self._clients):
            if client_namespace == namespace:
                self._clients.pop((namespace, run)).close()

    def _locate(self, settings: Settings, shown: str) -> Settings:
        """Return the settings with the URL of the cluster's Redis, unless they name a Redis themselves.

        For a command that changes something, also print where it does so, such as "context prod, namespace etl".
        """
        cluster = self.find_cluster()
        if cluster is None:
            return settings
        located = cluster.connect(settings, shown)
        if self.verb and self.verb not in READ_ONLY_COMMANDS:
            message(located.notice)
        return located.settings

    def find_cluster(self) -> Cluster | None:
        """Return the cluster in which to look for Redis, or None if the settings name a Redis themselves.

        Options take precedence over variables, and variables over the config file. Within one of these sources, a Redis
        URL takes precedence over a context.
        """
        settings = self.settings
        if self.flags.redis_url:
            return None
        chosen_cluster = self.flags.context or self.flags.kubeconfig
        if settings.url_from != "KONDUCTOR_REDIS_URL":
            chosen_cluster = chosen_cluster or self.env.get("KONDUCTOR_CONTEXT")
        has_url = bool(settings.url_from)
        if has_url and not chosen_cluster:
            return None
        from koncli.cluster.connection import find_cluster

        self.cluster = self.cluster or find_cluster(self.flags, settings, self.env)
        return self.cluster

    def _log(self, settings: Settings) -> None:
        """Set up logging if the user wants another level than the default, and log which server is used."""
        if settings.log_level == "warning":
            return
        import logging

        logging.basicConfig(level=settings.log_level.upper(), format="%(levelname)s %(name)s: %(message)s")
        address = settings.redis.display
        source = settings.url_from or "the defaults"
        text = "%s, namespace %s, holder %s; the URL is from %s"
        logging.getLogger("koncli").info(text, address, settings.namespace, settings.holder, source)

    def ref(self, kind: Kind, name: str, key: str = "", namespace: str | None = None) -> ObjectRef:
        """Return the reference of an object, by default in the namespace of the flags and settings.

        `name` may be `x/key`, as commands take it.
        """
        if "/" in name:
            name, key = split_key(name)
        return ObjectRef(kind, namespace or self.settings.namespace, name, key)

    def target(self, kind: Kind, name: str) -> ObjectRef:
        """Return the reference of the object that a command uses. Its key is that of the run if none was named."""
        return self.handle(self.ref(kind, name)).resolve()

    def handle(self, ref: ObjectRef, *, whole: bool = False) -> Handle:
        """Return the handle of an object of any kind. For `whole`, see `client`."""
        kind = Kind(ref.kind)
        client = self.client(ref.namespace, f"{kind.plural}.{GROUP} {ref.name}", whole=whole)
        handle: Handle = getattr(client, kind.key)(**self.named(ref))  # such as `client.mutex(name=…, key=…)`
        return handle

    @staticmethod
    def named(ref: ObjectRef) -> dict[str, Any]:
        """Return the keyword arguments for a method such as `client.mutex`: `{"name": "table", "key": "orders"}`."""
        return {"name": ref.name, "key": ref.key or None}

    def permits(self, ref: ObjectRef, client: Konductor | None = None) -> PermitHandle:
        """Return the handle of an object that grants permits, by default on the usual client of its namespace."""
        handle = getattr(client, Kind(ref.kind).key)(**self.named(ref)) if client else self.handle(ref)
        return cast("PermitHandle", handle)

    def report(self, ref: ObjectRef, text: str, fields: Mapping[str, object]) -> None:
        """Print the result of a command: a line of text, or the object and the fields as JSON or YAML."""
        document = {**ref.to_dict(), **fields}
        self.out.show(lambda: document, lambda: text, [ref.id])

    def close(self) -> None:
        """Close the connections."""
        for client in self._clients.values():
            client.close()
        self._clients.clear()
        if self.cluster:
            self.cluster.close()
