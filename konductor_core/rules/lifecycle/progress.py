"""How far a pod has come: its init containers with the leases that cover them, and its app with its result. Pure."""

from typing import NamedTuple

from konductor_core.pods.annotations import ACQUIRER, RELEASER, SCHEDULING_GATE, SUPERSEDED
from konductor_core.pods.grants import RELEASED
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import Custody, Plan, is_sidecar
from konductor_core.rules.arrivals.attempts import Attempt, is_expiring, main_phase
from konductor_core.values.kube_objects import ENDED_PHASES, KubePod, moment_ms
from konductor_core.values.origins import Origin
from konductor_core.values.results import FAILED, STOPPED, SUCCEEDED, Result
from konductor_core.values.shapes import Json

__all__ = ["LeaseUse", "lease_use", "with_progress"]


class LeaseUse(NamedTuple):
    """`init` is the init container whose turn it is, if that runs under the leases.

    A pod that `has_released` is no holder any more. One that `is_acquiring` may have run before its node's reboot.

    A pod with `early-release: ready` `awaits_readiness` from the removal of its gate on. It has released as soon as it
    is ready, so that nothing stops it any more. Its leases stay in Redis until `is_release_recorded` on the pod.
    """

    init: str = ""
    has_released: bool = False
    is_acquiring: bool = False
    awaits_readiness: bool = False
    is_release_recorded: bool = False


def lease_use(pod: KubePod, plan: Plan) -> LeaseUse:
    """Return the state of a pod. It says nothing about a pod whose leases cover no init containers."""
    if not plan.acquire_for:
        return LeaseUse()
    steps = [container["name"] for container in pod.init_containers if not is_sidecar(container)]
    done = steps[: _progress(pod, steps)]
    if RELEASER in done:
        return LeaseUse(has_released=True)
    is_gated = {"name": SCHEDULING_GATE} in (pod.spec.get("schedulingGates") or ())
    if is_gated or (plan.custody is not Custody.BOUND and ACQUIRER not in done):
        return LeaseUse(is_acquiring=True)
    if plan.requested.releases_when_ready:
        if RELEASED in pod.annotations:
            return LeaseUse(has_released=True, is_release_recorded=True)
        # A pod that is stopped before it is ready may be cleaning up, whatever its probes say then.
        if pod.condition("Ready") and not (pod.is_deleting or pod.has_ended or is_expiring(pod)):
            return LeaseUse(has_released=True)
    return LeaseUse(init=steps[len(done)] if done != steps else "", awaits_readiness=plan.requested.releases_when_ready)


def _progress(pod: KubePod, steps: list[str]) -> int:
    """Return how many of these init containers have succeeded.

    After a reboot they all run again, and each shows its earlier success until its turn. So count from the first.
    """
    if any("running" in (status.get("state") or {}) for status in pod.app_statuses):
        return len(steps)
    succeeded = {status["name"] for status in pod.init_statuses if _has_succeeded(status)}
    return next((place for place, name in enumerate(steps) if name not in succeeded), len(steps))


def _has_succeeded(status: Json) -> bool:
    end = (status.get("state") or {}).get("terminated") or {}
    return end.get("exitCode") == 0


def with_progress(origin: Origin, pod: KubePod, requested: ParsedAnnotations, use: LeaseUse) -> Origin:
    """Return the origin of a pod with the times and the result that its status has. Histories outlast the pod."""
    origin = origin._replace(started_ms=_started_ms(pod), awaits_readiness=use.awaits_readiness)
    if use.has_released:
        origin = origin._replace(released_early=tuple(acquire.ref(pod.namespace).id for acquire in requested.acquires))
    if main_phase(pod, requested.main_containers) not in ENDED_PHASES:
        return origin
    attempt = Attempt.from_pod(pod, requested)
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
