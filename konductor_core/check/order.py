"""Answers whether a workload waits for something that Helm or Argo CD creates only after that workload, or never.

For example, a `pre-install` hook has `wait-for: service/db`, and `db` is an ordinary resource of the chart. Helm
creates `db` only when the hook has ended, so the installation hangs.

The method takes each *operation* of the tool, such as `install`, and each *phase* in which the tool creates workloads.
It lists what is still absent then, and computes how far the workloads get without that (`Search.trial`). A workload
that gets less far than otherwise is stuck. A *waiter* is a workload that waits, and workloads are identified by their
index in `Pipeline.workloads`.

A phase's *stage* is before, among or after the ordinary resources, which are those that are no hooks.

The results are warnings, because the manifests do not say which tool applies them.
"""

from bisect import bisect_right
from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, cast

from konductor_core.check.deployers import HELM, deployers_of
from konductor_core.check.latches import VERBS, missing_graph
from konductor_core.check.warnings import CheckWarning
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping, Sequence

    from konductor_core.check.deployers import ApplyPhase, Deployer
    from konductor_core.check.findings import Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["created_too_late"]


@dataclass(frozen=True, slots=True)
class _Absent:
    """The resources that are absent in one phase. Within one operation, equal values have the same resources.

    No set is built, because each hook of Helm is a phase of its own, in which all later hooks are absent.
    """

    missing: frozenset[ObjectRef]
    """Those that the operation never creates, or has deleted."""
    later_count: int
    """How many of the operation's last resources are absent."""
    skips_earlier_hooks: bool
    """True if these differ from the last resources for a waiter that cannot count on hooks of earlier operations."""
    places: Mapping[ObjectRef, int] = field(compare=False)
    """The place of each resource that the operation creates anew, counted from the last one, which has 0."""

    def __contains__(self, ref: object) -> bool:
        return ref in self.missing or self.places.get(cast("ObjectRef", ref), self.later_count) < self.later_count


def created_too_late(search: Search) -> None:
    """Warn once of each workload that cannot start with what exists in its phase."""
    warned: set[int] = set()
    for deployer in deployers_of(document for _, document in search.pipeline.definitions):
        for operation in deployer.operations:
            for index, warning in _stuck(search, deployer, operation):
                if index not in warned:
                    warned.add(index)
                    search.pipeline.warnings.append(warning)


def _stuck(search: Search, deployer: Deployer, operation: str) -> Iterator[tuple[int, CheckWarning]]:
    """Yield the index of each workload that is stuck during an operation, and the warning."""
    pipeline = search.pipeline
    phases = _phases(pipeline, deployer, operation)
    for absent, waiters in _waiters_by_absent(pipeline, deployer, operation).items():
        # `unhindered` says how far the workloads get if nothing is absent.
        reach = search.trial(absent=absent)
        stuck = [index for index in waiters if reach.progress(index) < search.unhindered.progress(index)]
        needs = missing_graph(pipeline, reach) if stuck else {}
        for index in stuck:
            waiter = pipeline.workloads[index]
            step = reach.stuck_at(index)
            named_and_late = _first_absent([*step.objects], needs, absent)
            if not named_and_late:  # the step leads to no absent resource that a warning could name
                continue
            named, late = named_and_late
            text = f"{waiter.ref.id} {VERBS[step.verb]} {waiter.name_of(named)}"
            if late != named.parent:  # `parent` drops a key: `barrier/b/monday` is a copy of the resource `barrier/b`
                text += f", which needs {waiter.name_of(late)}"
            text += f", {_reason(deployer, operation, waiter, late, phases.get(late))}"
            # Warnings with an equal `cause` are printed once. The waiters of one phase share one, because the remedy is
            # the same whether they name the late resource or need it indirectly.
            waiter_phase = deployer.phase(waiter.document, operation)
            cause = late, waiter_phase.hook if waiter_phase else None
            line_anchor, _name = step.anchors_for(named)  # the text by which the warning finds its line
            yield index, CheckWarning(waiter.document, line_anchor, text, cause=cause)


def _phases(pipeline: Pipeline, deployer: Deployer, operation: str) -> dict[ObjectRef, ApplyPhase]:
    """Return the first phase of each resource that an operation creates. Two hooks may have one name."""
    phases: dict[ObjectRef, ApplyPhase] = {}
    for ref, document in pipeline.definitions:
        if phase := deployer.phase(document, operation):
            phases[ref] = min(phase, phases.get(ref, phase))
    return phases


def _waiters_by_absent(pipeline: Pipeline, deployer: Deployer, operation: str) -> dict[_Absent, list[int]]:
    """Group the workloads of an operation by the resources that are absent while the tool waits for them."""
    phases = _phases(pipeline, deployer, operation)
    earlier_phases: dict[ObjectRef, ApplyPhase] = {}
    for earlier_operation in deployer.operations[: deployer.operations.index(operation)]:
        earlier_phases |= _phases(pipeline, deployer, earlier_operation)
    steps = (step for workload in pipeline.workloads for step in workload.steps)
    created_by_commands = {step.ref for step in steps if step.verb == "define"}
    defined = {ref for ref, _ in pipeline.definitions} - created_by_commands
    never_created = frozenset(defined - phases.keys() - earlier_phases.keys())
    after_deletion = never_created | (_deleted(pipeline, deployer) - phases.keys() - created_by_commands)

    # What the operation creates anew, in its order: for a waiter that relies on an installed release, and for another.
    in_order = sorted(phases.keys() - created_by_commands, key=lambda ref: phases[ref].rank)
    created: dict[bool, list[ObjectRef]] = {}
    for relies_on_release in (False, True):
        existing = _existing_already(earlier_phases, relies_on_release=relies_on_release)
        created[relies_on_release] = [ref for ref in in_order if ref not in existing]
    places = {relies: {ref: place for place, ref in enumerate(reversed(refs))} for relies, refs in created.items()}
    common_count = sum(places[False][ref] == place for ref, place in places[True].items())

    waiters_by_absent: dict[_Absent, list[int]] = defaultdict(list)
    for (phase, relies_on_release), waiters in _waiters_by_phase(pipeline, deployer, operation).items():
        refs = created[relies_on_release]
        later_count = len(refs) - bisect_right(refs, phase.rank, key=lambda ref: phases[ref].rank)
        if not phase.blocks:
            later_count = 0
        missing = after_deletion if phase.follows_deletion else never_created
        if missing or later_count:
            skips_earlier_hooks = relies_on_release and later_count > common_count
            waiters_by_absent[_Absent(missing, later_count, skips_earlier_hooks, places[relies_on_release])] += waiters
    return waiters_by_absent


def _waiters_by_phase(
    pipeline: Pipeline, deployer: Deployer, operation: str
) -> dict[tuple[ApplyPhase, bool], list[int]]:
    """Group the waiters of an operation by their phase, and by whether they rely on an installed release.

    A waiter relies on one if the installation does not run it, as is the case for a `pre-upgrade` hook.
    """
    groups: dict[tuple[ApplyPhase, bool], list[int]] = defaultdict(list)
    for index, workload in enumerate(pipeline.workloads):
        phase = deployer.phase(workload.document, operation)
        if phase and any(step.is_unconditional for step in workload.steps):
            relies_on_release = deployer.phase(workload.document, deployer.install_operation) is None
            groups[phase, relies_on_release].append(index)
    return groups


def _existing_already(earlier_phases: Mapping[ObjectRef, ApplyPhase], *, relies_on_release: bool) -> set[ObjectRef]:
    """Return the resources of earlier operations that a waiter can count on, such as those of `install` in `upgrade`.

    Every waiter can count on their ordinary resources. Their hooks are assumed to exist only for a waiter that the
    installation does not run (`relies_on_release`), such as a `pre-upgrade` hook.
    """
    return {ref for ref, phase in earlier_phases.items() if relies_on_release or not phase.hook}


def _deleted(pipeline: Pipeline, deployer: Deployer) -> set[ObjectRef]:
    """Return the ordinary resources that a tool deletes with its release."""
    keep_annotation, keep_value = deployer.keeping
    deleted = set()
    for ref, document in pipeline.definitions:
        install_phase = deployer.phase(document, deployer.install_operation)
        if install_phase and not install_phase.hook and keep_value not in document.listed(keep_annotation):
            deleted.add(ref)
    return deleted


def _first_absent(
    named: Sequence[ObjectRef], needs: Mapping[ObjectRef, Sequence[ObjectRef]], absent: Container[ObjectRef]
) -> tuple[ObjectRef, ObjectRef] | None:
    """Return one of the `named` objects, and the nearest absent resource that it needs, which may be itself.

    This is a breadth-first search through `needs`, so the loop appends to the list that it reads.
    """
    paths, seen = [(ref, ref) for ref in named], set(named)
    for start, ref in paths:
        if ref.parent in absent:
            return start, ref.parent
        unseen = [needed for needed in needs.get(ref, ()) if needed not in seen]
        seen.update(unseen)
        paths += ((start, needed) for needed in unseen)
    return None


def _reason(
    deployer: Deployer, operation: str, waiter: Workload, late: ObjectRef, late_phase: ApplyPhase | None
) -> str:
    """Return the end of a warning: why the resource `late` is absent in the waiter's phase, and the remedy.

    `late_phase` is None if the operation does not create `late`. In this warning, the result begins at "which":

        job/report waits for service/db, which Helm creates only after job/report has ended, because that is a
        pre-install hook: take the hook annotation off job/report

    In the remedies, "that" is the waiter and "its" means `late`. `deployer.level` is the word `weight` or `wave`, and
    `deployer.keeping` is the annotation, with its value, that exempts a resource from deletion.
    """
    name, waiter_id = waiter.name_of(late), waiter.ref.id
    waiter_phase = deployer.phase(waiter.document, operation)
    if waiter_phase and waiter_phase.follows_deletion and late_phase is None:
        remedy = f"make that a pre-delete hook, or give {name} the annotation {': '.join(deployer.keeping)}"
        return f"which {deployer.name} deletes before {waiter_id} starts: {remedy}"
    if waiter_phase is None or late_phase is None:
        return f"a hook that {deployer.name} does not create during {operation}: take its hook annotation off"
    awaited_state = "is ready" if waiter.endless else "has ended"
    after = f"only after {waiter_id} {awaited_state}"
    if waiter_phase.stage == late_phase.stage:  # only their weights, waves or names set the order
        return f"which {deployer.name} creates {after}: give {name} a lower {deployer.level} than {waiter_id}"
    if not waiter_phase.hook:  # the waiter is an ordinary resource, and `late` is a hook that follows those
        creator, remedy = deployer.name, "take its hook annotation off"
        if deployer is HELM:
            creator, remedy = f"{creator} with --wait", f"leave out --wait, or {remedy}"
        return f"which is a {late_phase.hook} hook, so {creator} may create it {after}: {remedy}"
    # The waiter is a hook, and `late` belongs to a later stage.
    remedy = f"take the hook annotation off {waiter_id}"
    # Do not suggest making a hook of anything else, such as a Deployment: it would no longer be upgraded or deleted.
    if late.kind in {*Kind, "Job"}:
        remedy += f", or make {name} a {waiter_phase.hook} hook with a lower {deployer.level}"
    return f"which {deployer.name} creates {after}, because that is a {waiter_phase.hook} hook: {remedy}"
