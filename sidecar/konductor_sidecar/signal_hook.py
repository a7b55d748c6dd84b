"""The keeper's postStart hook, which ends once the keeper cannot miss a SIGTERM. It imports next to nothing.

The *keeper* is the sidecar that renews a pod's locks, and releases them on SIGTERM.

The kernel drops a signal to process 1 of a container unless the process handles or blocks it, and a pod gets only one
SIGTERM. No program can set a handler before it runs. But the kubelet stops no container during its postStart hook.
"""
# ruff: noqa: PTH123 - pathlib is slow to import

import time

PATIENCE = 30.0
"""Seconds after which the hook gives up. It never fails, because the kubelet would kill the keeper for that."""
_SIGTERM = 1 << 14
"""The bit of signal 15 in the masks of /proc/PID/status."""


def await_handler() -> None:
    """Wait while process 1 is a keeper that would miss a SIGTERM."""
    end = time.monotonic() + PATIENCE
    while would_miss_term("/proc/1") and time.monotonic() < end:
        time.sleep(0.05)  # noqa: TID251 - drivers would take longer to import


def would_miss_term(process: str) -> bool:
    """Return whether a process is a keeper without a SIGTERM handler, or is about to become one.

    `process` is its folder in /proc. In a shared process namespace, process 1 is another program, and there is nothing
    to wait for: SIGTERM then ends the keeper by default.
    """
    try:
        # Read the status first. If runc executes the keeper between the two reads, the other order would pair runc's
        # arguments with the keeper's name, which looks like another program.
        with open(f"{process}/status", "rb") as file:
            fields = dict(line.partition(b":")[::2] for line in file)
        with open(f"{process}/cmdline", "rb") as file:
            arguments = file.read().split(b"\0")
    except OSError:
        return False
    if fields.get(b"Name", b"").strip().startswith(b"runc:"):  # its handlers end when it executes the keeper
        return True
    may_be_keeper = b"keep" in arguments or not any(arguments)  # a process has no arguments during its exec
    if not may_be_keeper or b"SigCgt" not in fields:  # a sandbox may show no masks
        return False
    return not int(fields[b"SigCgt"], 16) & _SIGTERM
