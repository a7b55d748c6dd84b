"""Reads the termination message of a container that the webhook has added to a pod.

That message is the end of what the container has printed, such as `error: barrier/extract has failed`. It stays in the
pod's status, and is the only record of why the container has failed.
"""

import re
from typing import Final

__all__ = ["LEASE_LOST", "last_error", "object_in"]

LEASE_LOST: Final = "LeaseLost"
"""Begins the termination message of a sidecar that has sent SIGTERM. It is also the value of a pod's annotation
`stopped` for `on-lost`."""


def last_error(termination_message: str) -> str:
    """Return the last error that one of Konductor's containers has printed, with its hint, or ""."""
    _, marker, error = f"\n{termination_message}".rpartition("\nerror: ")
    return error.strip().replace("\nhint: ", "; ") if marker else ""


def object_in(error: str) -> str:
    """Return the object that a container's error is about, with its key: `barrier/extract/2026-12-17`. Else ""."""
    kinds = "barrier|waitgroup|gate|once|semaphore|lease|mutex|rwmutex"
    match = re.search(rf"\b(?:{kinds})/[-.a-z0-9]*[a-z0-9](?:/[^\s,;]*[^\s,;:.])?", error)
    return match[0] if match else ""
