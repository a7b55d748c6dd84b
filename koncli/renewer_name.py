"""Recognizes a *renewer*: the process that `koncli mutex lock` leaves behind to renew the lock of a script.

The guardian of `koncli exec` imports this module, so it imports nothing itself.
"""

RENEWER = "koncli-renewer"
"""A renewer's only argument."""


def is_renewer(pid: int) -> bool:
    """Return whether a process is a renewer. Return False on a system without /proc."""
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:  # noqa: PTH123 - pathlib is slow to import
            return file.read().endswith(f"\0{RENEWER}\0".encode())
    except OSError:
        return False
