"""Reads from a pod's status how far the pod has come. Does no I/O.

`lease_use` tells whether the pod has yet to acquire, works under its leases, or has released them. `with_progress` adds
the times and the result of its app to what the history shows of the pod.

A *lease* is a granted lock or permit. Konductor's init container `ACQUIRER` takes a pod's leases, and `RELEASER`
releases them early, before the app starts.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.pods.annotations import ACQUIRER, RELEASER, SCHEDULING_GATE, SUPERSEDED
from konductor_core.pods.grants import RELEASED
from konductor_core.pods.plan import Custody, Plan, is_sidecar
from konductor_core.rules.arrivals.attempts import Attempt, exit_of, is_expiring, main_phase
from konductor_core.rules.lifecycle.crashes import restarted_crash
from konductor_core.values.kube_objects import ENDED_PHASES, KubePod, moment_ms
from konductor_core.values.results import FAILED, STOPPED, SUCCEEDED, Result

if TYPE_CHECKING:
    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.origins import Origin
    from konductor_core.values.shapes import Json

__all__ = ["LeaseUse", "lease_use", "with_progress"]


class LeaseUse(NamedTuple):
    """Where a pod stands between the acquire and the release of the leases in its annotations."""

    init: str = ""
    """The init container whose turn it is, if that container runs under the leases."""
    has_released: bool = False
    """True if the pod has released early, and is no holder any more.

    With `early-release: ready` that is true as soon as the pod is ready, so that nothing stops the pod any more.
    """
    is_acquiring: bool = False
    """True if the pod has yet to acquire. It may have run before, if its node has rebooted."""
    awaits_readiness: bool = False
    """True for a pod with `early-release: ready`, from the removal of its scheduling gate until it is ready."""
    is_release_recorded: bool = False
    """True once an annotation of the pod records that it was ready. Until then its leases stay in Redis."""


def lease_use(pod: KubePod, plan: Plan) -> LeaseUse:
    """Return where a pod stands. The result is empty for a pod whose leases cover no init containers."""
    if not plan.acquire_for:
        return LeaseUse()
    init_names = [container["name"] for container in pod.init_containers if not is_sidecar(container)]
    succeeded = init_names[: _count_succeeded(pod, init_names)]
    if RELEASER in succeeded:
        return LeaseUse(has_released=True)
    is_gated = {"name": SCHEDULING_GATE} in (pod.spec.get("schedulingGates") or ())
    # A `BOUND` pod has no `ACQUIRER`: it has its leases once its scheduling gate is gone.
    if is_gated or (plan.custody is not Custody.BOUND and ACQUIRER not in succeeded):
        return LeaseUse(is_acquiring=True)
    if plan.requested.releases_when_ready:
        if RELEASED in pod.annotations:
            return LeaseUse(has_released=True, is_release_recorded=True)
        # A pod that is stopped before it is ready may be cleaning up, whatever its probes say then.
        is_stopping = pod.is_deleting or pod.has_ended or is_expiring(pod)
        if pod.condition("Ready") and not is_stopping:
            return LeaseUse(has_released=True)
    pending = init_names[len(succeeded) :]
    return LeaseUse(init=pending[0] if pending else "", awaits_readiness=plan.requested.releases_when_ready)


def _count_succeeded(pod: KubePod, init_names: list[str]) -> int:
    """Return how many of these init containers have succeeded, counted from the first without a gap.

    After a reboot they all run again, and each shows its earlier success until its turn. So a success behind an
    unfinished container does not count.
    """
    if any("running" in (status.get("state") or {}) for status in pod.app_statuses):
        return len(init_names)
    succeeded = {status["name"] for status in pod.init_statuses if _has_succeeded(status)}
    for position, name in enumerate(init_names):
        if name not in succeeded:
            return position
    return len(init_names)


def _has_succeeded(status: Json) -> bool:
    end = (status.get("state") or {}).get("terminated") or {}
    return end.get("exitCode") == 0


def with_progress(origin: Origin, pod: KubePod, requested: ParsedAnnotations, use: LeaseUse) -> Origin:
    """Return the origin of a pod with the times and the result that the pod's status shows.

    An *origin* is the note in Redis on where a pod comes from. Histories read it, because they outlast the pod.
    """
    origin = origin._replace(started_ms=_started_ms(pod), awaits_readiness=use.awaits_readiness)
    if use.has_released:
        origin = origin._replace(released_early=tuple(acquire.ref(pod.namespace).id for acquire in requested.acquires))
    origin = origin._replace(
        failed_container=exit_of(pod).container, crash=restarted_crash(pod, requested.main_containers)
    )
    has_ended = main_phase(pod, requested.main_containers) in ENDED_PHASES
    is_before_waits_end = bool(requested.waits) and not origin.started_ms
    if not has_ended and not is_before_waits_end:
        return origin

    # A pod that is deleted while it waits may vanish without a last status, so its waits are noted from the start.
    attempt = Attempt.from_pod(pod, requested)
    waits = attempt.failed_waits(is_cut_short=is_before_waits_end and not attempt.has_failed_by_itself)
    origin = origin._replace(unfinished_waits=tuple(wait for wait in waits if wait not in attempt.gated_for))
    if not attempt.is_over:  # it has not ended, or its sidecar may yet report that it has stopped the app
        return origin
    return origin._replace(ended_ms=attempt.ended_ms, result=_result(attempt))


def _result(attempt: Attempt) -> Result:
    """Return the result that the history shows for a pod that has ended."""
    if attempt.has_succeeded:
        return Result(SUCCEEDED)
    code = attempt.exit.code or None
    if attempt.is_superseded:
        return Result(STOPPED, code, SUPERSEDED)
    if attempt.stop_reason:
        return Result(STOPPED, code, attempt.stop_reason)
    return Result(FAILED, code, "" if attempt.exit.reason == "Error" else attempt.exit.reason)


def _started_ms(pod: KubePod) -> int:
    """Return when the first container of a pod's app started, or 0 if none has."""
    starts = []
    for container in pod.app_statuses:
        for state in (container.get("state") or {}, container.get("lastState") or {}):
            execution = state.get("running") or state.get("terminated") or {}
            started_ms = moment_ms(execution.get("startedAt"))
            if started_ms > 0:  # a container that the runtime could not start has the year 1970
                starts.append(started_ms)
    return min(starts, default=0)
