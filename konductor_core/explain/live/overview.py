"""Answers "what waits in this namespace?" for `koncli explain` without an argument.

It makes one line for each deadlock, and one for each other object that is waited for or has failed. Deadlocks come
first, then the waits that cannot end by themselves, then the longest waits. A line begins like
`mutex/db: 2 waiting, longest for 5m: it is locked, by load`.

A *guest* namespace uses the locks of a *host*. *Superseded* work was skipped or cancelled because of a mutex's
`onConflict`. A condition of `wait-for` has the *outlook* `pending` if its object may yet meet it. A *past failure* is a
failed run of a pipeline for which nothing waits, and after which a later run has succeeded.
"""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from konductor_core.explain.live.causes import Cause, Diagnosis
from konductor_core.explain.live.deadlock import find_deadlocks
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.live.past_failures import past_failures
from konductor_core.explain.live.sentences import by_namespace, deadlocked, elsewhere, named, standing
from konductor_core.explain.live.statuses import failures, is_paused, needs_repair, resumes_by_itself
from konductor_core.models.base import Model, count, flag, internal, items, moment, text
from konductor_core.models.gate import GateStatus
from konductor_core.models.permits import NamespaceUse, PermitStatus
from konductor_core.values.durations import about, rfc3339

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.values.identity import ObjectRef

__all__ = ["Overview", "Stuck", "overview", "overview_of"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Stuck(Model):
    """One deadlock, or one object with its waiters."""

    object: str = field(metadata=text("The object that is waited for; the first one of a deadlock."))
    namespace: str = field(default="", metadata=text("The namespace of the object, if it is a host.", sparse=True))
    deadlock: bool = field(default=False, metadata=flag("True for a deadlock."))
    certain: bool = field(default=False, metadata=flag("False for a deadlock that is only likely."))
    failed: bool = field(default=False, metadata=flag("True if it, or a participant, has failed.", sparse=True))
    waiting: int = field(metadata=count("The number of waiters."))
    since_ms: int = field(metadata=moment("The start of the longest wait."))
    namespaces: tuple[NamespaceUse, ...] = field(
        default=(), metadata=items("Use and waits by namespace.", NamespaceUse, sparse=True)
    )
    text: str = field(metadata=text("The reason in a sentence."))
    guests: frozenset[str] = field(default=frozenset(), metadata=internal())
    """The guests that are part of a deadlock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Overview:
    """The waits of a namespace."""

    namespace: str
    """The namespace that was asked about."""
    stuck: tuple[Stuck, ...]
    """The objects that are waited for."""
    causes: tuple[Cause, ...]
    """The root causes of the waits."""
    pods: frozenset[str]
    """The pods that wait."""
    now_ms: int
    """The server's time, in milliseconds since 1970."""
    unread: int = 0
    """The number of objects that were beyond the limit, and were not read."""
    superseded: tuple[str, ...] = ()
    """The objects that superseded work has left behind. They need no action."""
    past_failures: tuple[str, ...] = ()
    """The failed runs for which nothing waits, and after which a later run has succeeded."""
    omitted_causes: int = 0
    """The number of causes that were beyond the limit, and are not in `causes`."""

    def to_dict(self) -> dict[str, Any]:
        """Return the JSON of `koncli explain` without an argument."""
        return {
            "namespace": self.namespace,
            "causes": [cause.to_dict() for cause in self.causes],
            **({"omittedCauses": self.omitted_causes} if self.omitted_causes else {}),
            "stuck": [line.to_dict() for line in self.stuck],
            "superseded": [*self.superseded],
            "pastFailures": [*self.past_failures],
            "unread": self.unread,
            "observedAt": rfc3339(self.now_ms),
        }


def overview(snapshot: NamespaceSnapshot) -> Overview:
    """Return everything that waits in a namespace."""
    return overview_of(WaitGraph(snapshot))


def overview_of(graph: WaitGraph) -> Overview:
    """Return the overview of a wait graph, including the objects of its hosts that the namespace uses."""
    namespace = graph.namespace
    stuck = _lines(graph)
    for host in graph.hosts:
        stuck += _lines_for_guest(host, namespace)
    # `actor` is the pod's name, with a prefix if it is a guest's: `@team-a/load`. A waiter without a pod adds "".
    pods = {wait.actor if wait.pod else "" for wait in graph.waits()}
    for host in graph.hosts:
        pods |= {wait.pod for wait in host.waits() if wait.namespace == namespace}
    pods |= {obstacle.who for obstacle in graph.denied_pods}
    diagnosis = Diagnosis(graph)
    return Overview(
        namespace=namespace,
        stuck=tuple(sorted(stuck, key=lambda line: not line.deadlock)),
        causes=diagnosis.causes(),
        omitted_causes=diagnosis.omitted(),
        pods=frozenset(pods),
        superseded=tuple(ref.id for ref in graph.superseded),
        past_failures=tuple(ref.id for ref in past_failures(graph)),
        now_ms=graph.now_ms,
        unread=sum(part.unread for part in (graph, *graph.hosts)),
    )


def _lines_for_guest(host: WaitGraph, guest: str) -> Iterator[Stuck]:
    """Yield the lines of a host's overview on the objects that a guest holds or waits for."""
    waiting: dict[str, list[str]] = {held.ref.id: [] for held in host.leases() if held.lease.namespace == guest}
    for wait in host.waits():
        if wait.namespace == guest:
            waiting.setdefault(wait.ref.id, []).append(wait.pod or wait.shown)
    for line in _lines(host):
        pods = waiting.get(line.object)  # an empty list if the guest only holds the object
        if pods is not None or guest in line.guests:
            who = f"; waiting from {guest}: {named(pods)}" if pods else ""
            yield replace(line, namespace=host.namespace, text=elsewhere(host.namespace, line.text + who))


def _lines(graph: WaitGraph) -> list[Stuck]:
    """Return the lines of one namespace in their order. An object whose waits are all in deadlocks gets no line."""
    deadlock_lines = []
    deadlocked_waits: set[object] = set()
    for deadlock in find_deadlocks(graph):
        waits = [step.wait for step in deadlock.steps]
        deadlocked_waits |= {*waits}
        deadlock_lines.append(
            Stuck(
                object=waits[0].ref.id,
                deadlock=True,
                certain=deadlock.certain,
                waiting=len(waits),
                since_ms=min(wait.since_ms for wait in waits),
                text=deadlocked(deadlock),
                guests=frozenset(wait.namespace for wait in waits),
            )
        )
    others = [ref for ref in graph.awaited if not deadlocked_waits.issuperset(graph.waiting_for(ref))]
    # `crashed_runners` has each Once whose last run failed in a pod that now cannot start. Its phase is not Failed.
    failed_without_waiters = {*graph.failed, *graph.crashed_runners} - graph.awaited
    others += failed_without_waiters - {*graph.superseded, *past_failures(graph)}
    rows = sorted((not _is_endless(graph, ref), _oldest_wait_ms(graph, ref), ref) for ref in others)
    return deadlock_lines + [_line_of_object(graph, ref) for *_, ref in rows]


def _oldest_wait_ms(graph: WaitGraph, ref: ObjectRef) -> int:
    """Return when the longest wait for an object began, or the present time if nothing waits."""
    return min((wait.since_ms for wait in graph.waiting_for(ref)), default=graph.now_ms)


def _is_endless(graph: WaitGraph, ref: ObjectRef) -> bool:
    """Return whether a wait only ends if a user changes something."""
    match graph.statuses.get(ref):
        case None if conditions := graph.conditions_on(ref):
            return any(condition.outlook != "pending" for condition in conditions)
        case None:  # the object, or its key, does not exist
            return True
        case PermitStatus() as status if is_paused(status):
            return not resumes_by_itself(status)
        case GateStatus() as gate:
            # `total` counts its conditions, and `unattended` means that no controller evaluates them.
            return gate.phase != "Waiting" or not gate.total or gate.unattended
        case status:
            return bool(failures(status))


def _line_of_object(graph: WaitGraph, ref: ObjectRef) -> Stuck:
    """Return the line of one object: `mutex/db: 2 waiting, longest for 5m: it is locked, by load`."""
    waiter_count = graph.waiting(ref)
    since_ms = _oldest_wait_ms(graph, ref)
    status = graph.statuses.get(ref)
    reason = standing(graph, ref)
    if isinstance(status, PermitStatus) and status.holders_total:
        leases = graph.held[ref]
        holders = named([held.shown for held in leases], status.holders_total)
        reason += f"; held by {holders}" if is_paused(status) else f", by {holders}"
        never_expiring = [held.shown for held in leases if held.is_of_unknown_pod and not held.lease.expires_ms]
        if never_expiring:
            reason += f"; no TTL and no known pod of this cluster: {named(never_expiring)}"
    namespaces = status.namespaces if isinstance(status, PermitStatus) else ()
    if isinstance(status, PermitStatus) and namespaces:
        reason += f"; in use by namespace: {by_namespace(status)}"
    line = f"{ref.id}: {reason}"
    if waiter_count:
        longest = ", longest" if waiter_count > 1 else ""
        age = about(max(0, graph.now_ms - since_ms))
        line = f"{ref.id}: {waiter_count} waiting{longest} for {age}: {reason}"
    return Stuck(
        object=ref.id,
        failed=needs_repair(status),
        waiting=waiter_count,
        since_ms=since_ms,
        namespaces=namespaces,
        text=line,
    )
