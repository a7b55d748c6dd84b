"""When a pod's app has run, and with which result. Histories show that after the pod is gone. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.values.kube_objects import ENDED_PHASES, KubePod, moment_ms
from konductor_core.values.results import FAILED, STOPPED, SUCCEEDED, Result
from konductor_core.work.arrivals.attempts import Attempt, main_phase

if TYPE_CHECKING:
    from konductor_core.pods.coordination import Coordination
    from konductor_core.values.origins import Origin
    from konductor_core.work.lifecycle.lease_use import LeaseUse

__all__ = ["with_progress"]


def with_progress(origin: Origin, pod: KubePod, wanted: Coordination, use: LeaseUse) -> Origin:
    """Return the origin of a pod with the times and the result that its status has."""
    origin = origin._replace(started_ms=_started_ms(pod))
    if use.has_released:
        origin = origin._replace(released_early=tuple(acquire.ref(pod.namespace).id for acquire in wanted.acquires))
    if main_phase(pod, wanted.main_containers) not in ENDED_PHASES:
        return origin
    attempt = Attempt.from_pod(pod, wanted)
    if not attempt.is_over:  # its keeper may yet report that it has stopped the app
        return origin
    return origin._replace(ended_ms=attempt.ended_ms, result=_result(attempt))


def _result(attempt: Attempt) -> Result:
    if attempt.has_succeeded:
        return Result(SUCCEEDED)
    code = attempt.exit.code or None
    if attempt.is_superseded:
        return Result(STOPPED, code, SUPERSEDED)
    if attempt.stop_reason:
        return Result(STOPPED, code, attempt.stop_reason)
    return Result(FAILED, code, "" if attempt.exit.reason == "Error" else attempt.exit.reason)


def _started_ms(pod: KubePod) -> int:
    starts = []
    for container in pod.app_statuses:
        for state in (container.get("state") or {}, container.get("lastState") or {}):
            run = state.get("running") or state.get("terminated") or {}
            # A container that the runtime could not start has the year 1970.
            if (started_ms := moment_ms(run.get("startedAt"))) > 0:
                starts.append(started_ms)
    return min(starts, default=0)
