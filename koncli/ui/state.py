"""The state of a namespace at one moment, from which the content of all pages is computed. Does no I/O."""

from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING

from koncli.ui.hosts import HostRequest, host_requests, host_statuses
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
    """All objects of a namespace, as last read, and what is derived from them."""

    snapshot: NamespaceSnapshot
    read_ms: int
    """The time on Redis' clock up to which durations count. During an outage, the time when that was noticed."""
    outage: str = ""
    """Why Redis cannot be reached. Empty while it can."""
    partial: bool = False
    """True until every object was read once."""
    unreadable: Mapping[ObjectRef, Unreadable] = field(default_factory=dict)
    """The error of each object whose content in Redis was not written by Konductor."""
    histories: Mapping[ObjectRef, Sequence[Event]] = field(default_factory=dict)
    """The events of the objects that the page needs, oldest first."""
    named: ObjectRef | None = None
    """The object or key that the page's address names. The links to holders pass it on."""

    @classmethod
    def at(cls, now_ms: int, snapshot: NamespaceSnapshot) -> State:
        """Return the state as it is at `now_ms` on the server's clock, so that durations count to that moment."""
        statuses = tuple(_advanced_to(status, now_ms) for status in snapshot.statuses)
        return cls(replace(snapshot, statuses=statuses, notes=replace(snapshot.notes, now_ms=now_ms)), now_ms)

    @property
    def namespace(self) -> str:
        """The namespace."""
        return self.snapshot.namespace

    @property
    def object_count(self) -> int:
        """The number of objects and keys, with the objects and keys in use that were not read."""
        return len(self.snapshot.statuses) + self.snapshot.unread

    @cached_property
    def graph(self) -> WaitGraph:
        """The graph of who waits for which object, and who holds it."""
        return WaitGraph(self.snapshot)

    @cached_property
    def _causes_and_omitted(self) -> tuple[tuple[Cause, ...], int]:
        diagnosis = Diagnosis(self.graph)  # not cached: its calls change it, and several threads share a `State`
        return diagnosis.causes(), diagnosis.omitted()

    @property
    def causes(self) -> tuple[Cause, ...]:
        """The causes of all waits and failures."""
        causes, _ = self._causes_and_omitted
        return causes

    @property
    def omitted_causes(self) -> int:
        """The number of causes that were beyond the limit, and are not in `causes`."""
        _, omitted = self._causes_and_omitted
        return omitted

    @cached_property
    def past(self) -> History:
        """The waits, leases and arrivals of pods, as reconstructed from the histories."""
        return history(self.histories, self.graph)

    @cached_property
    def names(self) -> frozenset[str]:
        """All names that have a page: objects, holders, pods, members, and arrivals, also missing ones."""
        past_names = self.past.names() if self.histories else ()
        participants = (self.graph.shown(part.who.shown) for part in self.graph.parts())
        actors_in_hosts = (request.actor for request in self.host_requests)
        return frozenset({*self.objects, *self.graph.names(), *past_names, *participants, *actors_in_hosts})

    @cached_property
    def host_requests(self) -> list[HostRequest]:
        """The waits and leases in the *hosts*: the namespaces that share their locks with this one."""
        return host_requests(self.graph)

    @cached_property
    def objects(self) -> frozenset[str]:
        """The names of all objects, also those of hosts, and those that are waited for and do not exist."""
        own_names = (ref.id for ref in (*self.graph.statuses, *self.graph.absent, *self.histories))
        return frozenset({*own_names, *host_statuses(self.graph)})

    @property
    def linked(self) -> Callable[..., Markup]:
        """A function that turns a sentence into HTML, in which names are links."""
        return Linker(self.namespace, self.names, self.objects, self.named).linked


def _advanced_to(status: Status, now_ms: int) -> Status:
    """Return a status as of a later moment.

    Most objects are idle locks and semaphores. They show no durations, so they are not copied.
    """
    elapsed_ms = now_ms - status.now_ms
    next_change_ms = status.next_change_ms
    will_change = next_change_ms >= 0  # by itself, as when a lease expires
    # A Once is a `PermitStatus` too, but never counts as idle: it is the one among them whose `kind.opens`.
    is_idle = isinstance(status, PermitStatus) and not will_change and not (status.waiting or status.kind.opens)
    if elapsed_ms <= 0 or is_idle:
        return status
    if will_change:
        next_change_ms = max(0, next_change_ms - elapsed_ms)
    return replace(status, now_ms=now_ms, next_change_ms=next_change_ms)
