"""Errors for code that uses Konductor like `threading`, `asyncio` or redis-py's `Lock`. They say what to use instead.

For example, `mutex.acquire()` raises an `AttributeError` that ends with "use lock()".
"""

from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = [
    "OF_CLIENTS",
    "OF_HANDLES",
    "OF_LEASES",
    "RELEASE_EACH",
    "no_attribute",
    "no_block",
    "no_keyword",
    "refuse_foreign_values",
]

RELEASE_EACH: Final = "release() for each acquire, which returns all permits of that acquire"
_TRY: Final = "timeout=0 to try once, which raises WouldBlock, or no timeout to wait"
_KEYWORDS: Final = {
    "blocking": _TRY,
    "block": _TRY,
    "blocking_timeout": "timeout= for the wait, and ttl= for the life of the lease",
    "timeout": "lock(ttl=...) for the life of the lease, and lock(timeout=...) for the wait",
    "sleep": "no interval, since a release wakes the waiter",
    "token": "holder= to name the owner",
    "n": RELEASE_EACH,
}
"""Each keyword argument of those libraries -> what to use instead."""

# Each table maps a foreign attribute to what to use instead.
_EXTEND: Final = "renew(ttl=lease.expires_in + SECONDS), since renew replaces the time that is left"
_RENEWING: Final = {"extend": _EXTEND, "reacquire": "renew()", "unlock": "release()"}
_PERMITS: Final = {**_RENEWING, "locked": "status().holders", "owned": "expires_in > 0 of the lease that you acquired"}
OF_LEASES: Final = {
    **_RENEWING,
    "acquire": "the lease as it is, since the call that returned it has acquired it",
    "locked": "expires_in > 0",
    "owned": "expires_in > 0",
}
OF_CLIENTS: Final = {"lock": "mutex(name).lock()", "event": "gate(name)"}
OF_HANDLES: Final = {
    Kind.SEMAPHORE: {**_PERMITS, "lock": "acquire()", "locked": "status().available == 0"},
    Kind.LEASE: {**_PERMITS, "lock": "acquire()"},
    Kind.MUTEX: {**_PERMITS, "acquire": "lock()"},
    Kind.RWMUTEX: {
        **_PERMITS,
        "acquire": "read() or write()",
        "lock": "read() or write()",
        "guard": "read_guard() or write_guard()",
    },
    Kind.ONCE: {**_PERMITS, "acquire": "begin()", "lock": "begin()", "unlock": "complete() or fail()"},
    Kind.BARRIER: {
        "abort": "fail(reason)",
        "broken": "status().phase == 'Failed'",
        "n_waiting": "status().waiting",
        "parties": "status().spec.expected",
    },
    Kind.GATE: {"set": "open()", "clear": "close()", "is_set": "status().phase == 'Open'"},
    Kind.WAITGROUP: {"join": "wait()", "task_done": "done()"},
}
_BLOCKS: Final = {
    Kind.RWMUTEX: "read_guard() or write_guard()",
    Kind.ONCE: "begin(), or call run(function)",
    Kind.BARRIER: "arrive_and_wait() without a block",
}
"""What to use in place of a `with` block, for the kinds whose handles are no context managers."""


def no_attribute(owner: object, name: str, spellings: Mapping[str, str]) -> AttributeError:
    """Return Python's error for a missing attribute, with our spelling if there is one."""
    text = f"{type(owner).__name__!r} object has no attribute {name!r}"
    if name in spellings:
        text += f": use {spellings[name]}"
    return AttributeError(text)


def no_keyword(keywords: Mapping[str, object]) -> TypeError:
    """Return the error for the first of some unknown keyword arguments."""
    name = next(iter(keywords))
    text = f"got an unexpected keyword argument {name!r}"
    if name in _KEYWORDS:
        text += f": use {_KEYWORDS[name]}"
    return TypeError(text)


def no_block(kind: Kind) -> TypeError:
    """Return the error for a `with` block on a handle that is no context manager."""
    return TypeError(f"this {kind.key} is no context manager: use {_BLOCKS.get(kind, 'wait() without a block')}")


def refuse_foreign_values(error: InvalidInput, permits: object, ttl: object, timeout: object) -> None:
    """Raise `error` with a hint, if its cause is `acquire(False)` or `acquire(timeout=-1)` as in `threading`."""
    if isinstance(permits, bool) or isinstance(ttl, bool):
        raise InvalidInput(f"{error}; in place of `blocking`, use {_TRY}") from None
    if timeout == -1:
        raise InvalidInput(f"{error}; timeout=None waits without end") from None
