"""The state of a namespace at one moment, from which all views are made."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING

from koncli.ui.links import Linker
from konductor_core.explain.live.causes import Cause, Diagnosis
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.past.history import history
from konductor_core.models import PermitStatus

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from markupsafe import Markup

    from konductor_core.errors import Unreadable
    from konductor_core.explain.past.history import History
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["State"]


@dataclass(frozen=True)
class State:
    """All objects of a namespace, as last read.

    While Redis is away, `outage` says why, and `read_ms` is the server's time when that was noticed. `partial` is true
    until every object was read once. `unreadable` has the objects whose content Konductor did not write.
    `histories` has the events of the objects that a view needs, oldest first.
    """

    snapshot: NamespaceSnapshot
    read_ms: int
    outage: str = ""
    partial: bool = False
    unreadable: Mapping[ObjectRef, Unreadable] = field(default_factory=dict)
    histories: Mapping[ObjectRef, Sequence[Event]] = field(default_factory=dict)

    @classmethod
    def at(cls, now_ms: int, snapshot: NamespaceSnapshot) -> State:
        """Return the state as it is at `now_ms` on the server's clock, so that durations count to that moment."""
        moved = tuple(_moved(status, now_ms) for status in snapshot.statuses)
        return cls(replace(snapshot, statuses=moved, notes=replace(snapshot.notes, now_ms=now_ms)), now_ms)

    @property
    def namespace(self) -> str:
        """The namespace."""
        return self.snapshot.namespace

    @cached_property
    def graph(self) -> WaitGraph:
        """The wait graph."""
        return WaitGraph(self.snapshot)

    @cached_property
    def _diagnosed(self) -> tuple[tuple[Cause, ...], int]:
        diagnosis = Diagnosis(self.graph)  # not kept: it changes as it answers, and threads share a state
        return diagnosis.causes(), diagnosis.omitted()

    @property
    def causes(self) -> tuple[Cause, ...]:
        """The causes of all waits and failures."""
        causes, _ = self._diagnosed
        return causes

    @property
    def omitted_causes(self) -> int:
        """The number of causes that were beyond the limit, and are not in `causes`."""
        _, omitted = self._diagnosed
        return omitted

    @cached_property
    def past(self) -> History:
        """The activities of pods that the histories tell."""
        return history(self.histories, self.graph)

    @cached_property
    def names(self) -> frozenset[str]:
        """All names that have a page: objects, holders, pods, members, and arrivals, also missing ones."""
        past = self.past.names() if self.histories else ()
        return frozenset({*self.objects, *self.graph.names(), *past, *(each.who.shown for each in self.graph.parts())})

    @cached_property
    def objects(self) -> frozenset[str]:
        """The names of all objects, also of those that are waited for and do not exist."""
        return frozenset(ref.id for ref in (*self.graph.statuses, *self.graph.absent, *self.histories))

    @cached_property
    def keys(self) -> Counter[ObjectRef]:
        """The number of keys in use of each keyed object."""
        return Counter(status.ref.parent for status in self.snapshot.statuses if status.key)

    @property
    def linked(self) -> Callable[..., Markup]:
        """Turns sentences into HTML, in which names are links."""
        return Linker(self.namespace, self.names, self.objects).linked


def _moved(status: Status, now_ms: int) -> Status:
    """Return a snapshot as of a later moment. Idle locks and semaphores, which are most, show no durations."""
    passed, next_ms = now_ms - status.now_ms, status.next_change_ms
    is_idle = isinstance(status, PermitStatus) and next_ms < 0 and not (status.waiting or status.kind.opens)
    if passed <= 0 or is_idle:
        return status
    return replace(status, now_ms=now_ms, next_change_ms=next_ms if next_ms < 0 else max(0, next_ms - passed))
