"""Waits for what Helm or Argo CD creates only after the waiter, or never.

These are warnings, because the manifests do not say which tool applies them.
"""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from konductor_core.check.deployers import HELM, deployers_of
from konductor_core.check.latches import VERBS, missing_graph
from konductor_core.check.warnings import CheckWarning
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from konductor_core.check.deployers import ApplyPhase, Deployer
    from konductor_core.check.findings import Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["created_too_late"]


def created_too_late(search: Search) -> None:
    """Warn once of each workload that cannot start with what exists at its turn."""
    told: set[int] = set()
    for deployer in deployers_of(document for _, document in search.pipeline.definitions):
        for operation in deployer.operations:
            for at, warning in _stuck(search, deployer, operation):
                if at not in told:
                    told.add(at)
                    search.pipeline.warnings.append(warning)


def _stuck(search: Search, deployer: Deployer, operation: str) -> Iterator[tuple[int, CheckWarning]]:
    """Yield each workload that is stuck during an operation, and the warning."""
    pipeline = search.pipeline
    phases = _phases(pipeline, deployer, operation)
    for absent, waiters in _stages(pipeline, deployer, operation).items():
        reach = search.trial(absent=absent)
        stuck = [at for at in waiters if reach.done[at] < search.unhindered.done[at]]
        needs = missing_graph(pipeline, reach) if stuck else {}
        for at in stuck:
            waiter = pipeline.workloads[at]
            step = waiter.steps[reach.done[at]]
            if found := _first_absent([*step.objects], needs, absent):
                named, late = found
                text = f"{waiter.ref.id} {VERBS[step.verb]} {waiter.name_of(named)}"
                if late != named.parent:
                    text += f", which needs {waiter.name_of(late)}"
                text += f", {_reason(deployer, operation, waiter, late, phases.get(late))}"
                # The waiters of one phase have one remedy, whether they name the late resource or need it indirectly.
                own = deployer.phase(waiter.document, operation)
                yield (
                    at,
                    CheckWarning(waiter.document, step.anchors_for(named)[0], text, cause=(late, own and own.hook)),
                )


def _phases(pipeline: Pipeline, deployer: Deployer, operation: str) -> dict[ObjectRef, ApplyPhase]:
    """Return the first turn of all that an operation creates. Two hooks may have one name."""
    phases: dict[ObjectRef, ApplyPhase] = {}
    for ref, document in pipeline.definitions:
        if phase := deployer.phase(document, operation):
            phases[ref] = min(phase, phases.get(ref, phase))
    return phases


def _stages(pipeline: Pipeline, deployer: Deployer, operation: str) -> dict[frozenset[ObjectRef], list[int]]:
    """Return the workloads that wait in an operation, by what they have to do without."""
    phases = _phases(pipeline, deployer, operation)
    earlier: dict[ObjectRef, ApplyPhase] = {}
    for before in deployer.operations[: deployer.operations.index(operation)]:
        earlier |= _phases(pipeline, deployer, before)
    defined = {step.ref for workload in pipeline.workloads for step in workload.steps if step.verb == "define"}
    never = {ref for ref, _ in pipeline.definitions} - phases.keys() - earlier.keys()
    groups: dict[tuple[ApplyPhase, bool], list[int]] = defaultdict(list)
    for at, workload in enumerate(pipeline.workloads):
        if (phase := deployer.phase(workload.document, operation)) and any(
            step.is_unconditional for step in workload.steps
        ):
            groups[phase, deployer.phase(workload.document, deployer.operations[0]) is None].append(at)
    stages: dict[frozenset[ObjectRef], list[int]] = defaultdict(list)
    for (phase, relies_on_release), waiters in groups.items():
        later = {ref for ref, other in phases.items() if phase.blocks and other.rank > phase.rank}
        # An earlier release has left its resources. Its hooks count only for a hook that no installation runs.
        later -= {ref for ref, other in earlier.items() if relies_on_release or not other.hook}
        deleted = _deleted(pipeline, deployer) - phases.keys() if phase.follows_deletion else set()
        if absent := (never | later | deleted) - defined:
            stages[frozenset(absent)] += waiters
    return stages


def _deleted(pipeline: Pipeline, deployer: Deployer) -> set[ObjectRef]:
    """Return the ordinary resources that a tool deletes with its release."""
    annotation, value = deployer.keeping
    phases = (
        (ref, document, deployer.phase(document, deployer.operations[0])) for ref, document in pipeline.definitions
    )
    return {
        ref for ref, document, phase in phases if phase and not phase.hook and value not in document.listed(annotation)
    }


def _first_absent(
    named: Sequence[ObjectRef], needs: Mapping[ObjectRef, Sequence[ObjectRef]], absent: frozenset[ObjectRef]
) -> tuple[ObjectRef, ObjectRef] | None:
    """Return one of the objects of a step, and the nearest absent thing that this object needs."""
    paths, seen = [(ref, ref) for ref in named], set(named)
    for start, ref in paths:
        if ref.parent in absent:
            return start, ref.parent
        more = [each for each in needs.get(ref, ()) if each not in seen]
        seen.update(more)
        paths += ((start, each) for each in more)
    return None


def _reason(deployer: Deployer, operation: str, waiter: Workload, late: ObjectRef, other: ApplyPhase | None) -> str:
    """Return why `late`, whose turn is `other`, is absent at the waiter's turn; and the remedy."""
    name, first, own = waiter.name_of(late), waiter.ref.id, deployer.phase(waiter.document, operation)
    if own and own.follows_deletion and other is None:
        remedy = f"make that a pre-delete hook, or give {name} the annotation {': '.join(deployer.keeping)}"
        return f"which {deployer.name} deletes before {first} starts: {remedy}"
    if own is None or other is None:
        return f"a hook that {deployer.name} does not create during {operation}: take its hook annotation off"
    after = f"only after {first} {'is ready' if waiter.endless else 'has ended'}"
    if own.rank[0] == other.rank[0]:
        return f"which {deployer.name} creates {after}: give {name} a lower {deployer.level} than {first}"
    if not own.hook:
        by, remedy = deployer.name, "take its hook annotation off"
        if deployer is HELM:
            by, remedy = f"{by} with --wait", f"leave out --wait, or {remedy}"
        return f"which is a {other.hook} hook, so {by} may create it {after}: {remedy}"
    remedy = f"take the hook annotation off {first}"
    if late.kind in {*Kind, "Job"}:  # a server that is a hook would no longer be upgraded or deleted
        remedy += f", or make {name} a {own.hook} hook with a lower {deployer.level}"
    return f"which {deployer.name} creates {after}, because that is a {own.hook} hook: {remedy}"
