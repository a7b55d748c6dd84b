"""Answers whether the workloads of some manifests can finish: `never`, `fine` or `unknown`.

It calls every search for a *finding*, which is a reason why something can or may never finish. If there is none, it
tries to prove that every workload finishes in any order of events.

For example, take a Job that waits for a barrier with `expected: 2`. If only one pod arrives there, the answer is
`never`. If two Jobs arrive by annotations, it is `fine`. If they do so in shell scripts, which may skip the call, it is
`unknown`.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Literal

from konductor_core.check import (
    conditions,
    conflicts,
    early_starts,
    holds,
    latches,
    lifetimes,
    locks,
    order,
    priorities,
    runs,
    schedules,
    sharing,
    start_in_turn,
    success_policy,
    surplus_pods,
    wait_for,
)
from konductor_core.check.documents import Document
from konductor_core.check.findings import TRIALS, Search
from konductor_core.check.reader import read_pipeline
from konductor_core.check.warnings import once_per_cause
from konductor_core.values.durations import MINUTE

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.check.findings import Finding
    from konductor_core.check.pipeline import Pipeline

__all__ = ["CheckReport", "check", "check_alone"]

_FINDING_SEARCHES: Final = (
    latches.refused,
    sharing.misspelled,
    sharing.uninvited,
    sharing.spanning,
    latches.undefined,
    conditions.keys_of_unkeyed,
    conditions.impossible,
    wait_for.scaled_to_zero,
    wait_for.of_other_run,
    wait_for.too_few_jobs,
    schedules.unknown_times,
    lifetimes.of_awaited_jobs,
    holds.endless_holds,
    locks.too_few_permits,
    locks.never_resumed,
    latches.too_few_arrivals,
    holds.without_arrivals,
    latches.unopened,
    latches.cycles,
    locks.held_forever,
    locks.held_while_waiting,
    holds.held_across_waits,
    locks.held_in_other_orders,
    start_in_turn.locks_of_awaited_apps,
    locks.cut_short,
    early_starts.barriers_between_cron_jobs,
    surplus_pods.too_many_pods,
)
"""The searches for findings. Simple causes come first, because later searches leave out the objects that earlier ones
have reported."""

_WARNING_SEARCHES: Final = (
    conditions.doubtful,
    conditions.contradictory,
    runs.unkeyed,
    runs.without_key,
    runs.opens_early,
    schedules.mismatched_runs,
    holds.timeout_in_queue,
    holds.behind_own_hold,
    locks.unfinished_rollouts,
    locks.unlimited_starts,
    priorities.with_default_max_bypass,
    conflicts.replaced_forever,
    conflicts.skipped_arrivals,
    success_policy.missing_arrivals,
    wait_for.selected_without_run,
    order.created_too_late,
    wait_for.forgotten_failures,
    wait_for.running_jobs,
    wait_for.short_histories,
)
"""The searches for likely mistakes in manifests that can work. They add to the pipeline's warnings."""

_SHORT_TIMEOUT_MS: Final = MINUTE
"""A shorter timeout may pass before the pods of a pipeline have started."""


@dataclass(frozen=True, slots=True)
class CheckReport:
    """The result of `koncli check`."""

    findings: tuple[Finding, ...]
    """Sorted by file and line."""
    fine: bool = False
    """True if there are no findings, and every workload surely finishes."""
    warnings: tuple[str, ...] = ()

    @property
    def answer(self) -> Literal["never", "unknown", "fine"]:
        """`never` if something can never finish, `fine` if all of it finishes, else `unknown`."""
        if any(finding.certain for finding in self.findings):
            return "never"
        return "fine" if self.fine else "unknown"

    def to_dict(self) -> dict[str, Any]:
        """Return the JSON of `koncli check`."""
        warnings = {"warnings": [*self.warnings]} if self.warnings else {}
        return {"answer": self.answer, "findings": [finding.to_dict() for finding in self.findings], **warnings}


def check(pipeline: Pipeline) -> CheckReport:
    """Check workloads that start at the same time. Programs are assumed to succeed."""
    search = Search(pipeline)
    findings: set[Finding] = set()
    for find in _FINDING_SEARCHES:
        findings.update(find(search))
    for add_warnings in _WARNING_SEARCHES:
        add_warnings(search)
    warnings = once_per_cause(pipeline.warnings)
    untried_orders = search.trials - TRIALS
    if untried_orders > 0:
        warnings.append(
            f"warning: the limit of {TRIALS} orders of events was reached, so {untried_orders} more were not tried, "
            "and deadlocks over locks may be missing: correct what was found, or check fewer workloads together"
        )
    is_fine = not findings and untried_orders <= 0 and _surely_finishes(search)
    return CheckReport(tuple(sorted(findings)), fine=is_fine, warnings=tuple(warnings))


def check_alone(body: Mapping[str, Any], known: Iterable[Mapping[str, Any]] = ()) -> list[str]:
    """Return what can never finish in one workload, or in an update of it, such as two replicas with one mutex.

    `known` has manifests of objects that the workload uses. Those of a shared namespace must name that namespace. Every
    other object is assumed to exist, with any spec.
    """
    pipeline = read_pipeline([Document(manifest, "", 1) for manifest in (body, *known)])
    steps = (step for workload in pipeline.workloads for step in workload.steps)
    pipeline.assume(ref for step in steps for ref in step.objects)
    warnings = [text for *_, text in (*conflicts.competing_replicas(pipeline), *locks.standby_replicas(pipeline))]
    return [*(finding.text for finding in locks.held_forever(Search(pipeline))), *warnings]


def _surely_finishes(search: Search) -> bool:
    """Return whether every workload finishes in any order of events, unless a long timeout passes."""
    pipeline, workloads = search.pipeline, search.pipeline.workloads
    steps = [step for workload in workloads for step in workload.steps]
    # Nothing is sure that depends on values, objects or namespaces which the manifests do not show.
    if pipeline.has_unread_conditions:
        return False
    if pipeline.unseen or any(workload.hosts and not workload.placed for workload in workloads):
        return False
    # The proof below does not cover work that `onConflict` skips or stops, paused locks, or waits that time out.
    if any(getattr(spec, "on_conflict", "Queue") != "Queue" for spec in pipeline.objects.values()):
        return False
    if any(step.verb == "pause" for step in steps):
        return False
    # Nor does it cover a Job that completes without some of its pods.
    if any(success_policy.endangered_barriers(search)):
        return False
    timeouts_ms = [step.timeout_ms for step in steps if step.blocks]
    timeouts_ms += [workload.deadline_ms for workload in workloads]
    timeouts_ms += [getattr(spec, "timeout_ms", None) for spec in pipeline.objects.values()]
    if any(timeout_ms is not None and timeout_ms < _SHORT_TIMEOUT_MS for timeout_ms in timeouts_ms):
        return False
    worst_order = search.reach(certain=True)
    return all(worst_order.is_up(index) for index in range(len(workloads)))
