"""Answers "how does this wait lead to its cause?" with the indented sentences that `koncli explain NAME` prints.

The method is a depth-first walk of the wait graph: from a wait to its object, to that object's holders or missing
arrivals, and on to their own waits. Each holder and object is followed once, so cycles end. Shortened, a chain reads:

    report has waited for mutex/db for 2m
      load has held mutex/db for 5m
        load has waited for barrier/extracted for 4m: 1 of 2 have arrived

A *hold* is a lock that belongs to a whole Job or pipeline run. An *obstacle* keeps a pod from being created or started.
A *cap* is a semaphore's `maxPerNamespace`. A *lease* is any granted lock or permit, and its *actor* is the pod that
holds it, if that is known. The *steps* of a hold are the Jobs or pods of its run.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Literal

from konductor_core.explain.live import sentences
from konductor_core.explain.live.awaited_pods import own_waits, pod_in_the_way
from konductor_core.explain.live.crashing_pods import crashed_holders
from konductor_core.explain.live.participants import counted_as
from konductor_core.explain.live.statuses import outstanding, unmet
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.base import Model, count, moment, text
from konductor_core.models.gate import WORKLOADS, GateStatus
from konductor_core.models.permits import PermitStatus
from konductor_core.models.waitgroup import WaitGroupStatus

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Held, Wait
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["Chain", "Link"]

LinkType = Literal["object", "wait", "ahead", "holder", "condition", "note"]

type _Walk = Iterator[_Walk]
"""A part of the walk. It adds its own links, and yields each further part that must be walked before it goes on."""

LINKS_MOST: Final = 60
"""The most links of a chain. A note replaces the rest."""
HOLDERS_SHOWN: Final = 5
WAITERS_SHOWN: Final = 5
MISSING_FOLLOWED: Final = 2
"""The missing arrivals of a barrier whose own waits are followed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Link(Model):
    """One sentence of the chain. A deeper link is the reason for the one before it."""

    depth: int = field(metadata=count("The depth of its indentation."))
    type: LinkType = field(metadata=text("The type of the link: object, wait, ahead, holder, condition or note."))
    holder: str = field(default="", metadata=text("The holder it is about.", sparse=True))
    object: str = field(default="", metadata=text("The object it is about.", sparse=True))
    namespace: str = field(default="", metadata=text("Its namespace, if shared ones are involved.", sparse=True))
    since_ms: int | None = field(default=None, metadata=moment("The start of the lease or the wait."))
    expires_ms: int | None = field(default=None, metadata=moment("The end of the lease, unless it is renewed."))
    text: str = field(metadata=text("The sentence."))


class Chain:
    """Collects the `links` of a chain, starting from `holder` or `object`."""

    def __init__(self, graph: WaitGraph) -> None:
        self.links: list[Link] = []
        self.shared: list[PermitStatus] = []
        """The objects whose use by namespace is shown."""
        self._graph = graph
        self._followed: set[object] = set()
        """What was described already: names, objects, obstacles, conditions, and tuples for a part of an object."""

    def _add(self, depth: int, kind: LinkType, text: str, **about: Any) -> None:  # noqa: ANN401 - of a Link
        """Append a link. At `LINKS_MOST`, append one note that the chain is longer, and then nothing more."""
        if len(self.links) < LINKS_MOST:
            self.links.append(Link(depth=depth, type=kind, text=text, **about))
        elif len(self.links) == LINKS_MOST:
            more = "the chain is longer than is shown here: explain one of these by its name"
            self.links.append(Link(depth=0, type="note", text=more))

    def _walk(self, start: _Walk) -> None:
        """Walk depth first until the chain is full. A chain may be longer than Python's stack is deep."""
        unfinished_parts = [start]
        while unfinished_parts and len(self.links) <= LINKS_MOST:
            next_part = next(unfinished_parts[-1], None)
            if next_part is None:
                unfinished_parts.pop()
            else:
                unfinished_parts.append(next_part)

    def _first_visit(self, what: object) -> bool:
        """Mark something as followed, and return whether it was not marked before."""
        is_new = what not in self._followed
        self._followed.add(what)
        return is_new

    # ------------------------------------------------------------------- starting points

    def holder(self, name: str) -> None:
        """Follow a holder's waits, and list its leases."""
        if not self._first_visit(name):
            return
        self._walk(self._follow_waits(name, 0))
        pods = {name, *(held.actor for held in self._graph.held_by(name))}
        if not self.obstacles(pods, 0) and not self._graph.waits_of(name):
            self._add(0, "note", f"{name} waits for nothing", holder=name)
        for held in self._graph.held_by(name):
            if (held.holder, held.ref) not in self._followed:
                self._walk(self._lease(held, 1))

    def obstacles(self, names: Iterable[str], depth: int) -> bool:
        """Say why these pods or Jobs cannot start, unless that was said before. Return whether any of them cannot."""
        obstacles = [self._graph.obstacles[name] for name in sorted(names) if name in self._graph.obstacles]
        for obstacle in obstacles[:HOLDERS_SHOWN]:
            if self._first_visit(obstacle):
                self._add(depth, "note", sentences.hindered(obstacle), holder=obstacle.who)
        return bool(obstacles)

    def note(self, text: str, holder: str) -> None:
        """Add a sentence on a name that neither holds nor waits."""
        self._add(0, "note", text, holder=holder)

    def object(self, ref: ObjectRef) -> None:
        """Describe an object, and follow what blocks its waiters."""
        self._add(0, "object", f"{ref.id}: {sentences.standing(self._graph, ref)}", object=ref.id)
        waits = self._graph.waiting_for(ref)
        self._walk(self._reasons(ref, 1, self._graph.conditions_on(ref)))
        for wait in waits[:WAITERS_SHOWN]:
            if self._first_visit(wait.holder):
                self._walk(self._wait(wait, 1, described=ref))
        has_denied_pods = self.obstacles([obstacle.who for obstacle in self._graph.denied_at(ref)], 1)
        if not waits and not has_denied_pods:
            self._add(1, "note", f"nothing waits for {ref.id}", object=ref.id)
        elif self._graph.waiting(ref) > WAITERS_SHOWN:
            more = self._graph.waiting(ref) - WAITERS_SHOWN
            self._add(1, "note", f"{more} more waiting for {ref.id}", object=ref.id)

    # ------------------------------------------------------------------------ a wait

    def _wait(self, wait: Wait, depth: int, described: ObjectRef | None = None) -> _Walk:
        """Describe and follow a wait, and the others of its request.

        `described` is an object whose state the chain has just given. A wait for it that is in no queue does not repeat
        that state as its reason.
        """
        parts = self._graph.together(wait)
        if len(parts) > 1:
            text = f"{wait.shown} asks for {len(parts)} objects at once, all or none: {_object_names(parts)}"
            self._add(depth, "note", text, holder=wait.holder, since_ms=wait.since_ms)
            depth += 1
        for part in parts:
            is_reason_known = part.place is None and part.ref == described
            # All replicas of an app wait for the same condition, so give its state only for the first.
            if part.condition and not self._first_visit(part.condition):
                is_reason_known = True
            text = sentences.waiting(self._graph, part, with_reason=not is_reason_known)
            self._add(depth, "wait", text, holder=part.holder, object=part.ref.id, since_ms=part.since_ms)
            yield self._waiter_ahead(part, depth + 1)
            if self._graph.is_capped(part):
                yield self._holders_at_cap(part, depth + 1)
            else:
                yield self._reasons(part.ref, depth + 1, [part.condition] if part.condition else [])

    def _waiter_ahead(self, wait: Wait, depth: int) -> _Walk:
        """Name the waiter at the head of the queue, if it blocks this one."""
        for first in self._graph.ahead_of(wait):
            # If its namespace's cap keeps this wait back, skip the waiters of other namespaces: they are not the cause.
            if wait.place and (first.namespace == wait.namespace or not self._graph.is_passed(wait)):
                text = sentences.ahead(self._graph, first, wait.place.priority)
                self._add(depth, "ahead", text, holder=first.holder, object=first.ref.id, since_ms=first.since_ms)
                if self._first_visit(first.holder):
                    yield self._follow_waits(first.holder, depth + 1, but=first.request)
                return

    def _holders_at_cap(self, wait: Wait, depth: int) -> _Walk:
        """List the holders of the waiter's own namespace, unless those of the object were listed."""
        if wait.ref not in self._followed and self._first_visit((wait.ref, wait.namespace)):
            held = self._graph.held_in(wait.ref, wait.namespace)
            yield self._holders(wait.ref, depth, held, len(held))

    def _follow_waits(self, holder: str, depth: int, but: str = "") -> _Walk:
        """Follow a holder's own waits, except for one request."""
        requests = {wait.request: wait for wait in self._graph.waits_of(holder) if wait.request != but}
        for wait in requests.values():
            yield self._wait(wait, depth)

    # ----------------------------------------------------------------------- an object

    def _reasons(self, ref: ObjectRef, depth: int, conditions: Iterable[Unmet] = ()) -> _Walk:
        """List what keeps an object from being free, from opening, or from meeting some conditions of `wait-for`."""
        status = self._graph.statuses.get(ref)
        for condition in conditions:
            if status is None and self._first_visit((ref, condition)):
                yield self._behind_condition(ref, condition, depth)
        yield self._work_due_at(ref, depth)
        if status is None or not self._first_visit(ref):
            return
        self.obstacles(self._unable_to_start(status), depth)
        for job in self._graph.suspended_for(ref)[:HOLDERS_SHOWN]:
            self._add(depth, "note", sentences.idle(job), holder=job.name)
        match status:
            case PermitStatus():
                yield self._holders(ref, depth, self._graph.held[ref], status.holders_total)
            case BarrierStatus():
                yield self._missing_arrivals(status, depth)
            case WaitGroupStatus():
                members = {wait.root for wait in self._graph.waits_of_outstanding(status)}
                for member in sorted(members)[:HOLDERS_SHOWN]:
                    yield self._follow(member, depth)
            case GateStatus():
                yield self._conditions(status, depth)

    def _work_due_at(self, ref: ObjectRef, depth: int) -> _Walk:
        """If an object is a key that nothing has used yet, follow the waits of the Jobs that will arrive there."""
        if self._graph.is_unused_key(ref) and self._first_visit((ref, "due")):
            for work in self._graph.work_due_at(ref)[:MISSING_FOLLOWED]:
                yield self._follow_workload(work, depth)

    def _behind_condition(self, ref: ObjectRef, condition: Unmet, depth: int) -> _Walk:
        """Follow the object of a `wait-for` to the refusals and the waits of its own pods."""
        if condition.outlook == "absent":  # a Job of that name, if there is one, belongs to another run
            return
        self.obstacles([obstacle.who for obstacle in self._graph.refused_for(ref, condition)], depth)
        if ref.kind in WORKLOADS:
            # The graph knows a Job or a pod by its bare name, and any other workload as `KIND/NAME`.
            workload = ref.name if ref.kind in {"Job", "Pod"} else ref.id
            for name in condition.jobs or (workload,):
                yield self._follow_workload(name, depth)
        elif pod := pod_in_the_way(self._graph, condition):
            for wait in own_waits(self._graph, condition, pod)[:1]:
                yield self._follow(wait.holder, depth)

    def _follow_workload(self, name: str, depth: int) -> _Walk:
        """Follow the first few pods of a Job or other workload that wait themselves."""
        holders = sorted(self._graph.names().get(name, ()))
        waiting_holders = [holder for holder in holders if self._graph.waits_of(holder)]
        for holder in waiting_holders[:MISSING_FOLLOWED]:
            yield self._follow(holder, depth)

    def _unable_to_start(self, status: Status) -> set[str]:
        """Return the pods and Jobs that an object may be waiting for, and that cannot start."""
        graph = self._graph
        missing = counted_as(status.ref, outstanding(status))
        names = {who for who in graph.obstacles if missing & graph.origins.aliases(who, graph.origins.of(who).work)}
        # If the barrier cannot name all missing arrivals, any refused Job that names no arrival may be one of them.
        if isinstance(status, BarrierStatus) and status.phase == "Waiting" and status.remaining > len(status.missing):
            names |= {
                obstacle.who
                for obstacle in graph.obstacles.values()
                if obstacle.who.startswith("job/") and not obstacle.pending_arrivals
            }
        return names | {obstacle.who for obstacle in graph.refused_for(status.ref)}

    def _holders(self, ref: ObjectRef, depth: int, leases: list[Held], total: int) -> _Walk:
        """Describe and follow the first few leases of an object. `total` also counts those that were not read."""
        status = self._graph.statuses[ref]
        if isinstance(status, PermitStatus) and status.namespaces and self._first_visit((ref,)):
            self.shared.append(status)
            self._add(depth, "note", f"in use by namespace: {sentences.by_namespace(status)}", object=ref.id)
        # Holders that wait themselves come first: they are the reason. The others are in order of expiry.
        leases = sorted(leases, key=lambda held: not self._graph.waits_of(held.shown))
        for held in leases[:HOLDERS_SHOWN]:
            yield self._lease(held, depth)
            yield self._follow(held.actor if held.lease.process else held.shown, depth + 1)
        if total > HOLDERS_SHOWN:
            more = total - HOLDERS_SHOWN
            self._add(depth, "note", f"{more} more {'holds' if more == 1 else 'hold'} {ref.id}", object=ref.id)

    def _lease(self, held: Held, depth: int) -> _Walk:
        """Describe a lease, and what keeps it from ending: its pods' troubles and waits, and a hold's barrier."""
        lease = held.lease
        self._followed.add((held.holder, held.ref))
        self._add(
            depth,
            "holder",
            sentences.holding(self._graph, held),
            holder=held.holder,
            object=held.ref.id,
            since_ms=lease.since_ms,
            expires_ms=lease.expires_ms,
        )
        self.obstacles([held.actor, *held.pods], depth + 1)
        for crashed_pod in crashed_holders(self._graph, held)[:HOLDERS_SHOWN]:
            self._add(depth + 1, "note", sentences.crashed(crashed_pod, self._graph.now_ms), holder=held.holder)
        for finished in self._graph.finished_in(held)[:HOLDERS_SHOWN]:
            self._add(depth + 1, "note", sentences.idle(finished), holder=held.holder)
        self._hold_record(held, depth + 1)
        if shortage := self._graph.shortages.get(held.holder):
            self._add(depth + 1, "note", sentences.without_room(shortage), holder=held.holder)
        if barrier := self._graph.barrier_of(held):
            standing = sentences.standing(self._graph, barrier.ref)
            self._add(depth + 1, "object", f"{barrier.ref.id}: {standing}", object=barrier.ref.id)
            yield self._reasons(barrier.ref, depth + 2)
        waiting_members = [pod for pod in self._graph.members_of(held) if self._graph.waits_of(pod)]
        for pod in waiting_members[:HOLDERS_SHOWN]:
            yield self._follow(pod, depth + 1)

    def _hold_record(self, held: Held, depth: int) -> None:
        """Name the run and the steps of a hold, and the pods that wait to replace others."""
        if not held.lease.hold:
            return
        for hold in self._graph.holds:
            if (hold.holder, hold.lock) != (held.holder, held.ref.id):
                continue
            steps = [step.name for step in hold.steps if step.name]
            if hold.run and steps:
                text = printable(f"the steps of run {hold.run} so far: {sentences.named(steps)}")
                self._add(depth, "note", text, holder=held.holder)
            replacements = [pod for pod in hold.pods if pod.state == "replacing"]
            for pod in replacements[:WAITERS_SHOWN]:
                self._add(depth, "note", sentences.replacing(hold, pod), holder=held.holder)

    def _follow(self, name: str, depth: int) -> _Walk:
        """Follow the waits of a name. If it was followed before, only mention them."""
        if self._first_visit(name):
            yield self._follow_waits(name, depth)
        elif waits := self._graph.waits_of(name):
            self._add(depth, "note", f"{name} itself waits for {_object_names(waits)}, as said above", holder=name)

    def _missing_arrivals(self, status: BarrierStatus, depth: int) -> _Walk:
        """Name the holders and waiters of the namespace that have not arrived: they may be the missing ones."""
        if status.phase != "Waiting":
            return
        others = self._graph.maybe_missing(status)
        waiting = [name for name in others if self._graph.waits_of(name)]
        is_guess = bool(others) and status.remaining > len(status.missing)
        if is_guess:
            self._add(depth, "note", f"the missing may include {sentences.named(others)}", object=status.ref.id)
        for name in waiting[:MISSING_FOLLOWED]:
            yield self._follow(name, depth + 1 if is_guess else depth)

    def _conditions(self, status: GateStatus, depth: int) -> _Walk:
        """Describe and follow each unmet condition of a waiting gate."""
        if status.phase != "Waiting":
            return
        for check in unmet(status):
            what = check.ref.id
            wanted = f"at least {check.value}" if check.value else check.state
            where = "" if check.namespace == status.namespace else f" of namespace {check.namespace}"
            self._add(depth, "condition", f"it needs {what}{where} {wanted}: {check.message}", object=what)
            yield self._reasons(check.ref, depth + 1)


def _object_names(waits: list[Wait]) -> str:
    return sentences.named([wait.ref.id for wait in waits])
