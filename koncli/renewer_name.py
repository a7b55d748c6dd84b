"""Names and recognizes a *renewer*: the process that `koncli mutex lock` leaves behind to renew the lock of a script.

The guardian of `koncli exec` imports this module, so it imports nothing itself. Without /proc, a renewer has no name.
"""

RENEWER = "koncli-renewer"


def name_this_process() -> None:
    """Have `ps` show this process as a renewer, and not koncli's arguments, which may have a password.

    Raises `OSError` without /proc.
    """
    with open("/proc/self/comm", "w", encoding="ascii") as file:  # noqa: PTH123 - pathlib is slow to import
        file.write(RENEWER)
    with open("/proc/self/stat", "rb") as stat:  # noqa: PTH123
        start, end = map(int, stat.read().rpartition(b")")[2].split()[45:47])  # `arg_start` and `arg_end`
    with open("/proc/self/mem", "r+b", buffering=0) as memory:  # noqa: PTH123
        memory.seek(start)
        memory.write(RENEWER.encode().ljust(end - start, b"\0")[: end - start])


def is_renewer(pid: int) -> bool:
    """Return whether a process is a renewer."""
    try:
        with open(f"/proc/{pid}/comm", "rb") as file:  # noqa: PTH123
            return file.read().strip() == RENEWER.encode()
    except OSError:
        return False
