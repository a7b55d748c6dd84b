"""Undo what Python's start changes in the environment, so that the programs that koncli runs get the caller's."""

import os

_COERCED_LOCALES = ("C.UTF-8", "C.utf8", "UTF-8")
"""What Python writes to LC_CTYPE if it starts in the C locale, or in one that the system lacks (PEP 538)."""


def restore_locale() -> None:
    """Give LC_CTYPE the value with which this process was started. Python's own encodings stay as they are."""
    if os.environ.get("LC_CTYPE") not in _COERCED_LOCALES:
        return
    try:
        with open("/proc/self/environ", "rb") as file:  # noqa: PTH123 - pathlib is slow to import
            entries = file.read().split(b"\0")
    except OSError:  # without the kernel's record, the value may as well be the caller's
        return
    for entry in entries:
        if entry.startswith(b"LC_CTYPE="):
            os.environb[b"LC_CTYPE"] = entry.removeprefix(b"LC_CTYPE=")
            return
    del os.environ["LC_CTYPE"]
