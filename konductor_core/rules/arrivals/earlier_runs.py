"""Words the warning for a new Job whose barrier an earlier run has left open. Does no I/O.

A barrier stays open until it is reset. If the pipeline is applied again, its second stage starts at once, before the
first has run. The webhook and the controller both warn of that.

A *run* is one execution of the pipeline, such as tonight's. A *keyed* barrier has an independent copy for each *key*,
such as the run's name. To *arrive* is to be counted at a barrier.
"""

from math import inf
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.models.failures import command_line
from konductor_core.pods.annotations import Annotation
from konductor_core.rules.schedules import FIRST_CREATED, cron_job_of, work_of
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import moment_ms

if TYPE_CHECKING:
    from konductor_core.models import BarrierSpec
    from konductor_core.rules.arrivals.attempts import Attempt
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.kube_objects import KubeJob
    from konductor_core.values.shapes import Json

__all__ = ["BarrierUse", "barrier_uses", "earlier_run_warning"]


class BarrierUse(NamedTuple):
    """A barrier at which a pod arrives, or whose opening ends the pod's `hold-until` lock."""

    ref: ObjectRef
    """The barrier. Its key may be the pod's run, which a barrier without keys ignores."""
    arrival_id: str = ""
    """Empty unless the pod chooses its own arrival ID."""
    is_gang: bool = False
    """True if the pods of a Job meet at the barrier: they arrive when they start, and wait there."""
    is_hold: bool = False
    """True if the pod does not arrive, and only holds its lock until the barrier opens."""


def barrier_uses(pod: Attempt) -> list[BarrierUse]:
    """Return one use for each barrier that a pod expects to be closed."""
    uses = {}
    # The holder name of a `hold-until` lock says which Job or barrier ends the lock.
    hold_end = HoldEnd.of(pod.hold, pod.namespace)
    if hold_end:
        # A pod that waits for the barrier of its hold is meant to run after that barrier has opened.
        waits_for_barrier = hold_end.ref.id in pod.awaited or hold_end.ref.parent.id in pod.awaited
        if not waits_for_barrier:
            uses[hold_end.ref] = BarrierUse(hold_end.ref, is_hold=True)
    for target in pod.targets:
        named_ref = pod.object_of(target)
        ref = named_ref.in_run(pod.run)
        uses[ref] = BarrierUse(ref, pod.chosen_id(target), is_gang=target.on == "gang")
    return [use for use in uses.values() if use.ref.kind == Kind.BARRIER]


def earlier_run_warning(job: KubeJob, use: BarrierUse, spec: BarrierSpec, status: Json, created_ms: float = inf) -> str:
    """Return the warning for a Job whose barrier an earlier run had opened before `created_ms`, or "".

    `status` is the status of the barrier or of its key, as the custom resource has it.
    """
    # `koncli rerun` continues a run, and so does a JobSet that restarts its gang.
    is_same_run = FIRST_CREATED in job.annotations or (use.is_gang and bool(job.manager))
    was_open = status.get("phase") == "Open" and moment_ms(status.get("openedAt")) < created_ms
    if is_same_run or spec.cyclic or not was_open:
        return ""
    if _may_be_late(use.arrival_id or work_of(job.metadata), spec, status, created_ms):
        return ""
    ref = use.ref if spec.keyed else use.ref.parent  # `parent` is the barrier without a key
    effect = "nothing holds the lock between the steps" if use.is_hold else "its waiters do not wait for this Job"
    command = command_line("koncli", "barrier", "reset", ref.target, "-n", ref.namespace)
    remedy = f"to start over, delete the Jobs, and before you apply them again run: {command}"
    if cron_job_of(job.metadata) and not spec.keyed:
        # A reset before each run is no remedy: a late Job of one run would count for the next.
        remedy = f"use a keyed barrier and {Annotation.RUN}: docs/every-night.md#cronjobs"
    return f"{ref.id} is still open from an earlier run, so {effect}; {remedy}"


def _may_be_late(work: str, spec: BarrierSpec, status: Json, created_ms: float) -> bool:
    """Return whether a Job may be a latecomer of the run whose quorum has opened the barrier.

    That is so if the barrier still expected arrivals at `created_ms`, and had none under `work`, this Job's arrival ID.
    """
    arrivals = status.get("arrivals") or []
    earlier_ids = [arrival["id"] for arrival in arrivals if moment_ms(arrival["at"]) < created_ms]
    arrived_since = len(arrivals) - len(earlier_ids)
    if spec.quorum is None or status.get("arrived", 0) - arrived_since >= spec.expected:
        return False
    # The IDs of an Indexed Job are WORK/INDEX.
    return not any(work in {arrival_id, arrival_id.rpartition("/")[0]} for arrival_id in earlier_ids)
