"""Which lease the end of a `with` block releases.

`__exit__` is not told which block ends. The thread or task does not tell it either: a generator's block may end in
another one than it began in, as the dependencies of FastAPI do. The frame that runs the block stays the same.
"""

from __future__ import annotations

import inspect
import opcode
import os
import sys
import threading
from typing import TYPE_CHECKING, Final, Generic, TypeAlias, TypeVar

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType

    from konductor_core.flows.permits import Hold

__all__ = ["Blocks", "is_for_block", "is_last_block", "note_block"]

H = TypeVar("H")
_Frame: TypeAlias = "tuple[int, CodeType]"
"""Not the frame itself: that would keep its variables alive, and with them a generator that was abandoned."""

_GENERATOR: Final = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_SCHEDULERS: Final = ("anyio.", "asyncio.", "concurrent.futures.", "threading", "trio.")
"""Modules whose frames run the code of many blocks."""
_HANDLES: Final = "konductor_core.handles._sync"
_WITH: Final = bytes(
    opcode.opmap[name] for name in (("BEFORE_WITH",) if "BEFORE_WITH" in opcode.opmap else ("COPY", "LOAD_SPECIAL"))
)
"""The instructions with which a `with` statement begins."""


def is_for_block() -> bool:
    """Return whether the lease that is being acquired goes to a `with` statement, a guard, `lead` or a once's `run`.

    These refer to the lease for as long as they need it. If nothing refers to it, an exception has therefore come
    between the acquire and the block. A program that acquires a lease by itself may drop it, and still rely on it.
    """
    frame = sys._getframe(1)  # noqa: SLF001 - documented
    while frame.f_back and frame.f_globals.get("__package__") == _HANDLES:
        if frame.f_code.co_name in {"_lease_for_block", "lead", "run"}:
            return True
        frame = frame.f_back
    if frame.f_globals.get("__name__") == "konductor_core.handles.lease":  # a guard
        return True
    next_instructions = frame.f_code.co_code[frame.f_lasti + 2 : frame.f_lasti + 42 : 2]
    return next_instructions.lstrip(b"\0").startswith(_WITH)  # the zeros are inline caches


def _callers() -> Iterator[_Frame]:
    """Yield the callers, the nearest first, up to a generator or the start of a thread or task."""
    frame = inspect.currentframe()
    while frame and (frame := frame.f_back):
        module = frame.f_globals.get("__name__", "")
        if module.startswith(_SCHEDULERS):
            return
        if module != "contextlib" and not module.startswith("konductor_core.handles."):
            yield id(frame), frame.f_code
            if frame.f_code.co_flags & _GENERATOR:
                return


class Blocks(Generic[H]):
    """The leases of a guard's open blocks.

    An end that has no frame in common with a block may be that of any open one. Their leases are released when each of
    those blocks has ended.
    """

    def __init__(self) -> None:
        self._open: dict[H, frozenset[_Frame]] = {}
        self._doubted: set[H] = set()
        self._unknown_ends = 0
        self._lock = threading.RLock()

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return Blocks, ()  # a copy has no open blocks

    def enter(self, lease: H) -> H:
        """Note the lease of a new block, and return it."""
        self._open[lease] = frozenset(_callers())
        return lease

    def ending(self) -> H | None:
        """Return the lease of the block that the caller ends, or None if no frame tells."""
        blocks = self._open.copy()
        if len(blocks) == 1:
            return next(iter(blocks))
        for frame in _callers():
            for lease in reversed(blocks):
                if frame in blocks[lease]:
                    return lease
        return None

    def end(self, lease: H | None) -> list[H]:
        """Note the end of the block that `ending` has named. Return the other leases that no block needs now."""
        if lease is not None:
            self._open.pop(lease, None)
            if not self._unknown_ends:
                return []
        with self._lock:
            if lease is None:
                if not self._open:
                    raise RuntimeError("a block has ended that was not entered")
                self._doubted.update(self._open.copy())
                self._unknown_ends += 1
            doubted = [each for each in self._doubted if each in self._open]
            if len(doubted) > self._unknown_ends:
                return []
            self._doubted, self._unknown_ends = set(), 0
            return [each for each in doubted if self._open.pop(each, None) is not None]


_SHARED: Final[dict[tuple[object, ...], set[object]]] = {}
"""The open blocks of each grant. Requests of one client under a named holder are one member of the same grant."""


def _grant(hold: Hold) -> tuple[object, ...]:
    return os.getpid(), hold.keys.meta, hold.holder, hold.token, hold.member


def note_block(hold: Hold) -> None:
    """Note that a block relies on a hold's grant."""
    _SHARED.setdefault(_grant(hold), set()).add(hold)


def is_last_block(hold: Hold) -> bool:
    """Note the end of a hold's block. Return False if another block of this process relies on the same grant."""
    grant = _grant(hold)
    others = _SHARED.get(grant, set())
    others.discard(hold)
    if not others:
        _SHARED.pop(grant, None)
    return not others
