"""Reduces an object to its *observed state*: the few values that conditions of Gates and of `wait-for` ask about.

Kubernetes' objects are read from their API bodies, and Konductor's own kinds from their status in Redis. A *further
kind* is any other kind that an administrator has allowed in conditions, such as Certificate. Work is *superseded* if a
mutex's `onConflict` has skipped or cancelled it in favour of another Job. Does no I/O.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput
from konductor_core.models import BarrierStatus, GateStatus, OnceStatus, PermitStatus, SemaphoreStatus, WaitGroupStatus
from konductor_core.values.kube_objects import KubeJob, KubeObject, KubePod
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.conditions.missing_jobs import ExpectedJobs
    from konductor_core.models import Status

__all__ = [
    "NO_ENDPOINTS",
    "QUOTED",
    "STATE_FROM_BODY",
    "UNUSED_KEY",
    "ObservedState",
    "daemon_set_state",
    "deployment_state",
    "endpoints_state",
    "job_state",
    "pod_state",
    "resource_state",
    "service_state",
    "state_from_status",
    "stateful_set_state",
]


@dataclass(frozen=True, slots=True)
class ObservedState:
    """The state of one object, in the one form that conditions are compared with."""

    summary: str
    """A word or short phrase for messages, such as `Running`."""
    states: frozenset[str] = frozenset()
    """The states of `models.gate.STATES` that the object is in. A condition that wants one of them is met."""
    amount: int = 0
    """The count that a condition's `value` is compared with, such as a Job's completions."""
    unreachable_states: frozenset[str] = frozenset()
    """The states that the object can no longer reach, unless it is created anew."""
    is_final: bool = False
    """True if `amount` can no longer grow. For a Job, this means that the Job has ended."""
    detail: str = ""
    """More text for messages, such as `0/1 completions`. It is shown only within the object's namespace."""
    is_superseded: bool = False
    """True if a mutex's `onConflict` has skipped or cancelled this work, or work that it depends on."""
    remedy: str = ""
    """What to do if the object's kind cannot be read, or if an awaited Job was deleted without a success."""
    conditions: Mapping[str, ObservedState] | None = None
    """Of a further kind: the state of each status condition, by its type in lower case."""
    is_deleting: bool = False
    """True if the object is being deleted. It is never set for a Service, or for one of Konductor's kinds."""
    is_deleted: bool = False
    """True for the remembered state of a deleted Job that does not meet a condition, and only explains the wait."""
    run: str = ""
    """Of a Job: the annotation `konductor.io/run` of its pods."""
    ended_ms: int = 0
    """Of a Job: when it completed or failed, or 0."""
    is_unverified: bool = False
    """True if the state is provisional. It may change without a watch event, so it must be read again later."""
    jobs: Mapping[str, ObservedState] | None = None
    """Of a selector: the Jobs that count, by their names."""
    missing: ExpectedJobs | None = None
    """Of a selector that awaits what CronJobs schedule: the due Jobs that are not among `jobs`."""
    fields: Mapping[str, str] | None = None
    """The scalar fields of the status as text, by paths such as `.status.phase`."""
    is_outdated: bool = False
    """True if the status in `fields` is of an older generation of the object."""

    def about(self, state: str) -> ObservedState:
        """Return the observed state that decides a condition which wants `state`.

        That is `self`, except for a further kind, where `state` names a status condition such as `Ready`. As in
        kubectl, the case of that name does not matter.
        """
        if self.conditions is None:
            return self
        observed_state = self.conditions.get(state.lower())
        if observed_state is None:
            return ObservedState(f"has no condition {state}", detail=self.detail)
        return replace(
            observed_state,
            summary=f"{state} is {observed_state.summary}",
            states=frozenset({state} if observed_state.states else ()),
        )

    def superseded(self) -> ObservedState:
        """Return a copy for work that was superseded, or has ended because of such work. It fulfils no state."""
        return replace(self._without_states(), summary="Superseded", detail="", is_superseded=True)

    def stopped(self) -> ObservedState:
        """Return a copy for work that Konductor has stopped, and that Kubernetes may take for a success."""
        return replace(self._without_states(), summary="Stopped", detail="a pod lost its lease, or exceeded maxHold")

    def unverified(self, why: str) -> ObservedState:
        """Return a copy for work that may have been superseded or stopped. It fulfils no state until that is known."""
        return replace(self, states=frozenset(), amount=0, detail=why, is_unverified=True)

    def _without_states(self) -> ObservedState:
        """Return a copy that fulfils no state. If some states were unreachable, the former states now are too."""
        unreachable_states = self.unreachable_states
        if unreachable_states:
            unreachable_states |= self.states
        return replace(self, states=frozenset(), unreachable_states=unreachable_states)


# ----------------------------------------------------------------------------------- states of Kubernetes' own kinds


def job_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a Job; `body` is the API object."""
    job = KubeJob(body)
    done = job.succeeded
    wanted = job.spec.get("completions")
    progress = f"{done} completions" if wanted is None else f"{done}/{wanted} completions"
    if job.outcome:
        detail = f"{job.reason}, {progress}" if job.outcome == "Failed" and job.reason else progress
        unreachable_states = frozenset({"Complete", "Failed", "Running"} - {job.outcome})
        return ObservedState(
            job.outcome, frozenset({job.outcome}), done, unreachable_states, is_final=True, detail=detail
        )
    if job.count("ready"):
        return ObservedState("Running", frozenset({"Running"}), done, detail=progress)
    if job.count("active"):  # this also counts pods that are unscheduled, or wait in an init container
        return ObservedState("Pending", amount=done, detail=f"no pod is ready, {progress}")
    return ObservedState("Suspended" if job.is_suspended else "Pending", amount=done, detail=progress)


def pod_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a Pod. The end of a Pod is final only if it has no controller that could replace it."""
    pod = KubePod(body)
    phase = pod.phase or "Pending"
    if phase == "Succeeded" and pod.is_interrupted:
        return ObservedState("Terminating", detail="it was evicted or deleted")
    if pod.has_ended:
        others = frozenset({"Ready", "Running", "Succeeded", "Failed"} - {phase})
        return ObservedState(phase, frozenset({phase}), unreachable_states=frozenset() if pod.controller else others)
    if phase != "Running":
        return ObservedState(phase)
    if pod.condition("Ready") and not pod.is_deleting:
        return ObservedState("Ready", frozenset({"Ready", "Running"}))
    return ObservedState("Running", frozenset({"Running"}), detail="not ready")


def deployment_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a Deployment. It is available once all replicas run its latest template and are available."""
    deployment = KubeObject(body)
    wanted = deployment.replicas
    is_observed = deployment.is_observed  # false while the status is of an older generation
    replicas = deployment.count("replicas")
    updated = deployment.count("updatedReplicas")
    available = deployment.count("availableReplicas")
    progress = f"{available}/{wanted} available"
    has_old_replicas = replicas > updated
    if not is_observed or updated < wanted or has_old_replicas:
        detail = f"{updated}/{wanted} updated, {progress}"
        return ObservedState("Progressing", amount=available if is_observed else 0, detail=detail)
    if available < wanted:
        return ObservedState("Unavailable", amount=available, detail=progress)
    return ObservedState("Available", frozenset({"Available"}), available, detail=progress)


def stateful_set_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a StatefulSet, by the rules of `kubectl rollout status`."""
    workload = KubeObject(body)
    wanted = workload.replicas
    updated = workload.count("updatedReplicas")
    rolling_update = mapping(workload.spec, "updateStrategy").get("rollingUpdate")
    if rolling_update is None:
        is_updated = workload.status.get("updateRevision") == workload.status.get("currentRevision")
    else:
        is_updated = updated >= wanted - (rolling_update.get("partition") or 0)
    return _rollout_state(workload, wanted, updated, workload.count("readyReplicas"), is_updated=is_updated)


def daemon_set_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a DaemonSet, by the rules of `kubectl rollout status`."""
    workload = KubeObject(body)
    wanted = workload.count("desiredNumberScheduled")
    updated = workload.count("updatedNumberScheduled")
    return _rollout_state(workload, wanted, updated, workload.count("numberAvailable"), is_updated=updated >= wanted)


def _rollout_state(workload: KubeObject, wanted: int, updated: int, ready: int, *, is_updated: bool) -> ObservedState:
    """Return the state of a StatefulSet or DaemonSet from its numbers of wanted, updated and ready pods."""
    if workload.is_deleting:
        return ObservedState("Terminating")
    if not workload.is_observed:
        return ObservedState("Progressing", detail="its status is of an older generation")
    progress = f"{ready}/{wanted} ready"
    # kubectl refuses to judge OnDelete, where nothing replaces the old pods.
    if not is_updated and mapping(workload.spec, "updateStrategy").get("type") != "OnDelete":
        return ObservedState("Progressing", amount=ready, detail=f"{updated}/{wanted} updated, {progress}")
    if ready < wanted:
        return ObservedState("NotReady", amount=ready, detail=progress)
    return ObservedState("Ready", frozenset({"Ready"}), ready, detail=progress)


NO_ENDPOINTS: Final = ObservedState("NotReady", detail="no ready endpoint")


def service_state(body: Mapping[str, Any]) -> ObservedState:
    """Return what a Service's own body shows. The result is `NO_ENDPOINTS` if its endpoints must be counted."""
    service = KubeObject(body)
    if service.is_deleting:
        return ObservedState("Terminating")
    if service.spec.get("type") == "ExternalName":
        return ObservedState("NotReady", detail="an ExternalName never has endpoints")
    return NO_ENDPOINTS


def endpoints_state(ready: int) -> ObservedState:
    """Return the state of a Service with this number of ready endpoints."""
    if not ready:
        return NO_ENDPOINTS
    return ObservedState(
        "Ready", frozenset({"Ready"}), ready, detail=f"{ready} ready endpoint{'s' if ready > 1 else ''}"
    )


QUOTED: Final = 100
"""The most characters that a message quotes from an object's status, which anyone may have written."""


def resource_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of an object of a further kind. As in `kubectl wait`, no outdated status condition counts."""
    try:
        resource = KubeObject({**body, "spec": None})  # a CRD may give the spec any type
    except InvalidInput:
        return ObservedState("has no list of conditions in its status")
    if resource.is_deleting:
        return ObservedState("Terminating")
    conditions = {}
    for condition in resource.conditions:
        condition_status = str(condition.get("status")).capitalize()
        observed_generation = condition.get("observedGeneration", resource.status.get("observedGeneration"))
        if resource.is_outdated(observed_generation):
            observed_state = ObservedState("of an older generation")
        elif condition_status == "True":
            observed_state = ObservedState(condition_status, frozenset({condition_status}))
        else:
            summary = "False" if condition_status == "False" else "Unknown"
            reason = str(condition.get("reason") or "")
            observed_state = ObservedState(summary, detail=reason[:QUOTED])
        conditions[str(condition.get("type")).lower()] = observed_state
    types = ", ".join(str(condition.get("type")) for condition in resource.conditions)
    return ObservedState("exists", detail=f"only {types[:QUOTED]}" if types else "", conditions=conditions)


STATE_FROM_BODY: Final[Mapping[str, Callable[[Mapping[str, Any]], ObservedState]]] = {
    "Job": job_state,
    "Pod": pod_state,
    "Deployment": deployment_state,
    "StatefulSet": stateful_set_state,
    "DaemonSet": daemon_set_state,
    "Service": service_state,
}
"""For each built-in kind of Kubernetes that conditions can name, the function that reads its state."""


# ----------------------------------------------------------------------------------------------- states of our kinds


UNUSED_KEY: Final = ObservedState("nothing has used this key yet")
"""The state of a missing key of a keyed barrier, wait group, gate or Once.

It meets no condition. But nothing is wrong with it, because the first arrival or wait of a run creates the key.
"""


def state_from_status(status: Status) -> ObservedState:
    """Return the state of an object of one of Konductor's kinds, from its status in Redis."""
    observed_state = _phase_state(status)
    if isinstance(status, PermitStatus) and status.pauses and "Paused" in observed_state.states:
        return _paused_state(status, observed_state)
    if isinstance(status, BarrierStatus | WaitGroupStatus | GateStatus) and status.is_superseded:
        return observed_state.superseded() if status.phase == "Failed" else replace(observed_state, is_superseded=True)
    return observed_state


def _phase_state(status: Status) -> ObservedState:
    """Return the state that follows from an object's phase, before pauses and superseded work are considered."""
    if status.spec.keyed and not status.key:  # a keyed object has a copy for each key, and only the copies have states
        return ObservedState("keyed, and the condition names no key")
    match status:
        case BarrierStatus():
            return _barrier_state(status)
        case GateStatus():
            return _gate_state(status)
        case SemaphoreStatus():
            free = f"{status.available} of {status.spec.permits} permits free"
            return ObservedState(status.phase, frozenset({status.phase}), status.available, detail=free)
        case WaitGroupStatus():
            unreachable_states = frozenset({"Done", "Waiting", "Idle"} if status.phase == "Failed" else ())
            return ObservedState(
                status.phase,
                frozenset({status.phase}),
                unreachable_states=unreachable_states,
                detail=f"{status.counter} left",
            )
        case OnceStatus():
            unreachable_states = frozenset({"Running", "Pending"} if status.phase == "Done" else ())
            return ObservedState(status.phase, frozenset({status.phase}), unreachable_states=unreachable_states)
        case _:
            return ObservedState(status.phase, frozenset({status.phase}))


def _paused_state(status: PermitStatus, observed_state: ObservedState) -> ObservedState:
    """Return the state of a paused lock, which also fulfils the state that it would have without the pause.

    A pause does not hide whether a lock is held. The exception is a semaphore's `Ready`, which promises a grant.
    """
    unpaused_phase = replace(status, pauses=()).phase
    if unpaused_phase in {"Ready", "Paused"}:
        return observed_state
    return replace(
        observed_state, summary=f"{unpaused_phase} and paused", states=observed_state.states | {unpaused_phase}
    )


def _barrier_state(status: BarrierStatus) -> ObservedState:
    """Return a barrier's state. Once a cycle has opened, a cyclic barrier is both `Open` and `Waiting`."""
    open_states = {"Open"} if status.last_opened_cycle else set()
    unreachable_by_phase = {"Open": frozenset({"Waiting", "Failed"}), "Failed": frozenset({"Open", "Waiting"})}
    return ObservedState(
        status.phase,
        frozenset({status.phase, *open_states}),
        status.arrived,
        unreachable_by_phase.get(status.phase, frozenset()),
        is_final=status.phase == "Failed",
        detail=f"{status.arrived}/{status.spec.expected} arrived",
    )


def _gate_state(status: GateStatus) -> ObservedState:
    """Return a gate's state.

    The `verdict` is what the conditions gave, and is final once it is Open or Failed. A `phase` that differs comes from
    a manual override, which can be undone and so rules out no state.
    """
    unreachable_by_verdict = {"Open": frozenset({"Waiting", "Failed"}), "Failed": frozenset({"Open", "Waiting"})}
    unreachable_states: frozenset[str] = frozenset()
    if status.phase == status.verdict:
        unreachable_states = unreachable_by_verdict.get(status.verdict, frozenset())
    progress = f"{status.met}/{status.total} met"
    return ObservedState(
        status.phase, frozenset({status.phase}), unreachable_states=unreachable_states, detail=progress
    )
