"""Which lease the end of a `with` block releases, where several blocks have entered one handle or guard.

Python does not tell `__exit__` which block ends, and a generator's block may end in another thread or task than it
began in. The block is known if the caller of `__exit__` is the `with` statement, the `ExitStack` or the context manager
that has called `__enter__`. Otherwise its lease is released late.
"""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Final, Generic, NamedTuple, TypeVar

if TYPE_CHECKING:
    from types import FrameType

__all__ = ["Blocks"]

H = TypeVar("H")

_METHODS_OF_MANAGERS: Final = frozenset(
    {"__enter__", "__exit__", "__aenter__", "__aexit__", "enter_context", "enter_async_context"}
)


class _Caller(NamedTuple):
    """What calls `__enter__` or `__exit__`: another context manager, or else an instruction in a `line` of a frame.

    The frame itself is not kept, because that would keep its variables alive.
    """

    manager: object = None
    line: tuple[object, ...] = ()
    instruction: int = 0

    @classmethod
    def of(cls, frame: FrameType | None) -> _Caller:
        """Return the caller that runs in a frame."""
        if frame is None:
            return cls()
        code = frame.f_code
        if code.co_name in _METHODS_OF_MANAGERS and code.co_argcount:
            return cls(manager=frame.f_locals.get(code.co_varnames[0]))
        return cls(line=(id(frame), code, frame.f_lineno), instruction=frame.f_lasti)


class Blocks(Generic[H]):
    """The leases of the open blocks of one handle or guard.

    An unknown end may be that of any open block. Their leases are released when each of those blocks has ended.
    """

    def __init__(self) -> None:
        self._open: dict[H, _Caller] = {}
        self._doubted: set[H] = set()
        self._unknown_ends = 0
        self._lock = threading.RLock()

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return Blocks, ()  # a copy has no open blocks

    def enter(self, lease: H, frame: FrameType | None) -> H:
        """Note the lease of a block that a frame begins, and return it."""
        self._open[lease] = _Caller.of(frame)
        return lease

    def ending(self, frame: FrameType | None) -> H | None:
        """Return the lease of the block that a frame ends, or None if that is not certain."""
        blocks = self._open.copy()
        if len(blocks) == 1:
            return next(iter(blocks))
        caller = _Caller.of(frame)
        if caller.manager is not None:
            own = [lease for lease, began in blocks.items() if began.manager is caller.manager]
            return own[0] if len(own) == 1 else None
        for lease, began in reversed(blocks.items()):
            # A worker thread or an event loop makes all of its calls by the same instruction. A `with` never does.
            if began.line == caller.line and began.instruction != caller.instruction:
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
