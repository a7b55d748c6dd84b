"""Finds the lease to release at the end of a `with` block, when several blocks have entered one handle or guard.

Two threads may both be inside `with mutex:` on the same handle, each with its own lease. Python does not tell
`__exit__` which block ends, and a generator's block may end in another thread or task than it began in.

So a block is identified by what calls `__enter__` and `__exit__`: the same `with` statement, `ExitStack` or context
manager. If an end cannot be identified, the lease is released late.
"""

import threading
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from types import FrameType

__all__ = ["Blocks"]


_METHODS_OF_MANAGERS: Final = frozenset(
    {"__enter__", "__exit__", "__aenter__", "__aexit__", "enter_context", "enter_async_context"}
)


class _CallSite(NamedTuple):
    """What calls `__enter__` or `__exit__`: another context manager, or else an instruction in a frame.

    The frame itself is not kept, because that would keep its variables alive.
    """

    manager: object = None
    """The context manager or `ExitStack` whose method makes the call, or None."""
    line: tuple[object, ...] = ()
    """The frame's ID, its code and the line number. Both calls of a `with` statement have the same."""
    instruction: int = 0
    """The offset of the calling instruction in the bytecode."""

    @classmethod
    def of(cls, frame: FrameType | None) -> _CallSite:
        """Return the call site at which `frame` is now."""
        if frame is None:
            return cls()
        code = frame.f_code
        if code.co_name in _METHODS_OF_MANAGERS and code.co_argcount:
            return cls(manager=frame.f_locals.get(code.co_varnames[0]))
        return cls(line=(id(frame), code, frame.f_lineno), instruction=frame.f_lasti)


class Blocks[H]:
    """The leases of the open blocks of one handle or guard.

    An end that cannot be identified may be that of any block that is open then. The leases of all those blocks are kept
    until each has ended.
    """

    def __init__(self) -> None:
        self._open: dict[H, _CallSite] = {}
        self._maybe_ended: set[H] = set()
        """The leases whose blocks were open at an unidentified end."""
        self._unknown_ends = 0
        """The number of unidentified ends whose leases are not released yet."""
        self._lock = threading.RLock()

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return Blocks, ()  # a copy has no open blocks

    def enter(self, lease: H, frame: FrameType | None) -> H:
        """Note the lease of a block that a frame begins, and return it."""
        self._open[lease] = _CallSite.of(frame)
        return lease

    def ending(self, frame: FrameType | None) -> H | None:
        """Return the lease of the block that a frame ends, or None if that is not certain."""
        blocks = self._open.copy()
        if len(blocks) == 1:
            return next(iter(blocks))
        exit_site = _CallSite.of(frame)
        if exit_site.manager is not None:
            managers_leases = [lease for lease, enter_site in blocks.items() if enter_site.manager is exit_site.manager]
            return managers_leases[0] if len(managers_leases) == 1 else None
        for lease, enter_site in reversed(blocks.items()):
            # A worker thread or an event loop makes all of its calls by the same instruction. A `with` never does.
            if enter_site.line == exit_site.line and enter_site.instruction != exit_site.instruction:
                return lease
        return None

    def end(self, lease: H | None) -> list[H]:
        """Record the end of a block. `lease` is what `ending` has returned. Return further leases to release now."""
        if lease is not None:
            self._open.pop(lease, None)
            if not self._unknown_ends:
                return []
        with self._lock:
            if lease is None:
                if not self._open:
                    raise RuntimeError("a block has ended that was not entered")
                self._maybe_ended.update(self._open.copy())
                self._unknown_ends += 1
            candidates = [candidate for candidate in self._maybe_ended if candidate in self._open]
            if len(candidates) > self._unknown_ends:  # one of these blocks still runs
                return []
            self._maybe_ended, self._unknown_ends = set(), 0
            return [candidate for candidate in candidates if self._open.pop(candidate, None) is not None]
