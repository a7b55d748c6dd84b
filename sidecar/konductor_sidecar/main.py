"""The entry point of `konductor-sidecar`. Answers the kubelet's hooks and probe itself, to spare them slow imports."""

import sys


def main() -> int:
    """Run the program with its arguments, and return its exit code. Never raises."""
    if sys.argv[1:] in (["ready"], ["ready", "--wait"]):  # the app waits for it, so it answers before click is loaded
        from konductor_sidecar.ready import HOOK_PATIENCE, PATIENCE, is_ready

        return 0 if is_ready(HOOK_PATIENCE if sys.argv[2:] else PATIENCE) else 1
    # The webhook puts `--version` in front, because the previous release's image has only that spelling.
    if sys.argv[1:] in (["await-handler"], ["--version", "await-handler"]):
        from konductor_sidecar.signal_hook import await_handler

        await_handler()
        return 0
    from konductor_sidecar.program import run

    return run(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
