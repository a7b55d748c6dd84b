"""Answers whether each `hold-until` that names a barrier can end as it should.

A *hold* is a lock that several workloads, its *members*, share until a barrier opens. That barrier needs a timeout and
arrivals, and the searches look for both in the manifests. To find a deadlock, they compute how far the workloads get
while the members have the lock (`Search.trial`), and count the barrier's arrivals again.

For example, Job `migrate` holds `mutex/db` until `barrier/released`, where Job `verify` arrives. If `verify` acquires
`mutex/db` without being a member, it queues behind the hold, which waits for `verify`.

A *step* is one thing that a pod does with an object. A *run*, such as tonight's date, is the key of a keyed barrier.
Workloads are identified by their index in `Pipeline.workloads`.
"""

from collections import defaultdict
from itertools import chain
from typing import TYPE_CHECKING

from konductor_core.check.commands import PROGRAM
from konductor_core.check.findings import finding
from konductor_core.check.reach import share
from konductor_core.models import BarrierSpec
from konductor_core.pods.annotations import ARRIVES, Annotation
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.steps import PodStep
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "behind_own_hold",
    "endless_holds",
    "held_across_waits",
    "members_of_holds",
    "orders_in_holds",
    "timeout_in_queue",
    "without_arrivals",
]


def members_of_holds(pipeline: Pipeline) -> dict[ObjectRef, dict[int, tuple[int, PodStep]]]:
    """Map each barrier that ends a hold to its members, and each member to the index of its acquire and that step."""
    members: dict[ObjectRef, dict[int, tuple[int, PodStep]]] = defaultdict(dict)
    for index, workload in enumerate(pipeline.workloads):
        for step_index, step in enumerate(workload.steps):
            if step.until:  # an acquire whose `hold-until` names a barrier
                members[step.until][index] = step_index, step
    return members


def endless_holds(search: Search) -> Iterator[Finding]:
    """Find holds whose barrier is not defined, or might never end them."""
    pipeline = search.pipeline
    for barrier, members in members_of_holds(pipeline).items():
        spec = pipeline.objects.get(barrier.parent)
        flaw = spec.flaw_for_holds(barrier.key) if isinstance(spec, BarrierSpec) else ""
        if barrier.parent not in pipeline.objects:
            flaw = "is defined by no manifest"
        if not flaw:
            continue
        for index in members:
            workload = pipeline.workloads[index]
            text = f"{workload.ref.id} holds until {barrier.parent.id}, which {flaw}"
            yield finding(workload.document, (Annotation.HOLD_UNTIL,), text)


def held_across_waits(search: Search) -> Iterator[Finding]:
    """Find holds whose barrier needs a workload that is no member, and that waits for what they hold."""
    pipeline = search.pipeline
    for hold_end, members in members_of_holds(pipeline).items():
        best_order = search.unhindered
        spec = pipeline.objects.get(hold_end.parent)
        if not isinstance(spec, BarrierSpec):
            continue
        barrier = hold_end if spec.keyed else hold_end.parent
        first_member = next(iter(members))
        held = {ref: permits for _, step in members.values() for ref, permits in step.objects.items()}

        # The number of trials is limited. So make one only if the barrier can open at all, and an arrival depends on a
        # user of the locks that is no member.
        arriving = {index for index, _ in pipeline.sources.get(barrier, ())}
        needed = (node for node in chain(arriving, search.dependencies.affecting(arriving)) if isinstance(node, int))
        outsiders = (pipeline.workloads[index] for index in needed if index not in members)
        needs_outsider = any(ref in held for outsider in outsiders for step in outsider.steps for ref in step.acquired)
        if not needs_outsider or best_order.arrivals(barrier) < spec.needed:
            continue

        while_held = search.trial(taken=(first_member, held), partners=members.keys())
        if while_held.arrivals(barrier) < spec.needed:
            workload = pipeline.workloads[first_member]
            stuck = (
                index
                for index, _ in pipeline.sources[barrier]
                if while_held.progress(index) < best_order.progress(index)
            )
            stuck_workload = pipeline.workloads[next(stuck, first_member)]
            lock_names = " and ".join(workload.name_of(ref) for ref in held)
            text = (
                f"{workload.ref.id} holds {lock_names} until {barrier.id}, where {stuck_workload.ref.id} cannot arrive "
                f"meanwhile: give the same {Annotation.HOLD_UNTIL} to all that need it before"
            )
            yield finding(workload.document, (Annotation.HOLD_UNTIL,), text, certain=False)


def orders_in_holds(search: Search) -> Iterator[tuple[int, PodStep, dict[ObjectRef, int]]]:
    """Yield the order in which the members of a hold take different locks.

    Each item is a member that can acquire only after another member has, its acquire, and the permits of that other
    member.
    """
    for members in members_of_holds(search.pipeline).values():
        if len({frozenset(step.objects) for _, step in members.values()}) == 1:  # all take the same locks at once
            continue
        for first, (step_index, step) in members.items():
            without_first = search.trial(passing={first: (step_index, 0)})
            for index, (own_index, own_step) in members.items():
                if index != first and without_first.done[index] < own_index:
                    yield index, own_step, dict(step.objects)


def without_arrivals(search: Search) -> Iterator[Finding]:
    """Find holds that only the timeout ends, because no workload arrives at their barrier."""
    pipeline = search.pipeline
    for barrier, members in _valid_holds(pipeline):
        # A program with unknown steps may arrive there if it is given the barrier's name.
        may_get_arrivals = pipeline.sources.get(barrier) or pipeline.names(barrier)
        if may_get_arrivals or barrier in search.explained:
            continue
        workload = pipeline.workloads[next(iter(members))]
        text = (
            f"{workload.ref.id} holds until {barrier.id}, and none of these manifests arrives there, so only the "
            f"timeout ends the hold: give its last step {ARRIVES[Kind.BARRIER]}: {barrier.name}"
        )
        yield finding(workload.document, (Annotation.HOLD_UNTIL,), text, certain=False)


def timeout_in_queue(search: Search) -> None:
    """Warn if the timeout of a hold's barrier can begin before the lock is granted.

    The timeout of a key begins with the first wait or arrival, which creates the key.
    """
    pipeline = search.pipeline
    users: dict[ObjectRef, list[tuple[Workload, int]]] = defaultdict(list)
    for workload in pipeline.workloads:
        for step_index, step in enumerate(workload.steps):
            if step.verb in {"wait", "arrive"} and not step.condition:
                users[step.ref].append((workload, step_index))
    for barrier, members in _valid_holds(pipeline):
        effect = "so time in the lock's queue shortens the hold"
        if not barrier.key:
            remedy = f"set keyed: true, and give the pods a {Annotation.RUN}"
            text = f"the timeout of {barrier.id} begins at its creation or reset, {effect}: {remedy}"
            pipeline.warn(pipeline.documents[barrier], "timeout", [text])
            continue
        # Only a use that follows none of the hold's own acquires needs a search of the graph.
        uses = [
            (workload, step_index)
            for workload, step_index in users[barrier]
            if all(step.until != barrier for step in workload.steps[:step_index])
        ]
        after_grant = search.dependencies.affected_by(members) if uses else set()
        for workload, step_index in uses:
            if any(step.verb == "wait" and step.awaited in after_grant for step in workload.steps[:step_index]):
                continue
            remedy = "let it first wait for a step of the hold"
            text = f"{workload.ref.id} can start the timeout of {barrier.id} before the grant, {effect}: {remedy}"
            pipeline.warn(workload.document, workload.steps[step_index].anchor, [text])


def behind_own_hold(search: Search) -> None:
    """Warn of a call of koncli that asks for more permits than the hold of its pod leaves.

    The call is another holder than the hold, and so queues behind it.
    """
    pipeline = search.pipeline
    for workload in pipeline.workloads:
        held: Mapping[ObjectRef, int] = {}
        for step in workload.steps:
            for ref, permits in step.acquired.items():
                if ref in held and held[ref] + permits > share(pipeline, ref):
                    text = (
                        f"a command of {workload.ref.id} asks for {workload.name_of(ref)}, which its own hold has: "
                        "leave that call out"
                    )
                    pipeline.warn(workload.document, PROGRAM, [text])
            if step.is_hold:
                held = step.objects


def _valid_holds(pipeline: Pipeline) -> Iterator[tuple[ObjectRef, Collection[int]]]:
    """Yield the barrier or key of each hold that `endless_holds` accepts, with the workloads of the hold."""
    for hold_end, members in members_of_holds(pipeline).items():
        spec = pipeline.objects.get(hold_end.parent)
        if isinstance(spec, BarrierSpec) and not spec.flaw_for_holds(hold_end.key):
            barrier = hold_end if spec.keyed else hold_end.parent
            yield barrier, members.keys()
