"""The entry point of `konductor-sidecar`. Answers the kubelet's hooks itself, to spare them slow imports."""

import sys


def main() -> int:
    """Run the program with its arguments, and return its exit code. Never raises."""
    if sys.argv[1:] == ["ready", "--wait"]:  # the app waits for it, so it answers before click is loaded
        from konductor_sidecar.ready import await_ready

        return 0 if await_ready() else 1
    # The previous release's webhook puts `--version` in front.
    if sys.argv[1:] in (["await-handler"], ["--version", "await-handler"]):
        from konductor_sidecar.signal_hook import await_handler

        await_handler()
        return 0
    from konductor_sidecar.program import run

    return run(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
