"""The observed states of objects that conditions of gates name, from API objects or snapshots. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput
from konductor_core.models import BarrierStatus, GateStatus, OnceStatus, PermitStatus, SemaphoreStatus, WaitGroupStatus
from konductor_core.values.kube_objects import KubeJob, KubeObject, KubePod
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.models import Status

__all__ = [
    "NO_ENDPOINTS",
    "QUOTED",
    "STATE_FROM_BODY",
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
    """The state of one object: one word, and the states of `models.gate.STATES` that it fulfils.

    `amount` is what its kind counts. `unreachable_states` are the states that it cannot come to any more, unless it is
    made anew; `is_final` says the same of a greater amount. `detail` is more about it, for its own namespace only.
    """

    summary: str
    states: frozenset[str] = frozenset()
    amount: int = 0
    unreachable_states: frozenset[str] = frozenset()
    is_final: bool = False
    detail: str = ""
    is_superseded: bool = False
    remedy: str = ""
    """What to do if the object's kind cannot be read, or if an awaited Job was deleted without a success."""
    conditions: Mapping[str, ObservedState] | None = None
    """Of a further kind: the state of each status condition, by its type in lower case."""
    is_deleting: bool = False
    is_deleted: bool = False
    """True for the outcome of a deleted Job that does not meet a condition, and only explains the wait."""
    run: str = ""
    """Of a Job: the run of its pods."""
    ended_ms: int = 0
    """Of a Job: the time of its outcome, or 0."""
    is_unverified: bool = False
    """True if time alone may change the state, which no watch would report."""
    jobs: Mapping[str, ObservedState] | None = None
    """Of a selector: the Jobs that count, by their names."""
    fields: Mapping[str, str] | None = None
    """The plain fields of the status, by paths such as `.status.phase`."""
    is_outdated: bool = False
    """True if those are of an older generation."""

    def about(self, state: str) -> ObservedState:
        """Return the state that decides on one state. As in kubectl, the case of a status condition does not matter."""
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
        """Return the state of work that was superseded, or has ended because of such work. It fulfils no state."""
        return replace(self._void(), summary="Superseded", detail="", is_superseded=True)

    def stopped(self) -> ObservedState:
        """Return the state of work that `on-lost` has stopped, and that Kubernetes may take for a success."""
        return replace(self._void(), summary="Stopped", detail="a pod lost its lease, or exceeded maxHold")

    def unverified(self, why: str) -> ObservedState:
        """Return the state of work that may have been superseded or stopped. It fulfils no state, but may come to."""
        return replace(self, states=frozenset(), amount=0, detail=why, is_unverified=True)

    def _void(self) -> ObservedState:
        return replace(
            self,
            states=frozenset(),
            unreachable_states=self.unreachable_states | self.states
            if self.unreachable_states
            else self.unreachable_states,
        )


# ----------------------------------------------------------------------------------- states of Kubernetes' own kinds


def job_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a Job; `body` is the API object."""
    job = KubeJob(body)
    done, wanted = job.succeeded, job.spec.get("completions")
    counted = f"{done} completions" if wanted is None else f"{done}/{wanted} completions"
    if job.outcome:
        detail = f"{job.reason}, {counted}" if job.outcome == "Failed" and job.reason else counted
        unreachable_states = frozenset({"Complete", "Failed", "Running"} - {job.outcome})
        return ObservedState(
            job.outcome, frozenset({job.outcome}), done, unreachable_states, is_final=True, detail=detail
        )
    if job.count("ready"):
        return ObservedState("Running", frozenset({"Running"}), done, detail=counted)
    if job.count("active"):  # this also counts pods that are unscheduled, or wait in an init container
        return ObservedState("Pending", amount=done, detail=f"no pod is ready, {counted}")
    return ObservedState("Suspended" if job.is_suspended else "Pending", amount=done, detail=counted)


def pod_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a Pod. A Pod without an owner that has ended keeps its state."""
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
    wanted, is_seen = deployment.replicas, deployment.is_observed
    replicas, updated, available = map(deployment.count, ("replicas", "updatedReplicas", "availableReplicas"))
    counted = f"{available}/{wanted} available"
    if not is_seen or updated < wanted or replicas > updated:
        return ObservedState(
            "Progressing", amount=available if is_seen else 0, detail=f"{updated}/{wanted} updated, {counted}"
        )
    if available < wanted:
        return ObservedState("Unavailable", amount=available, detail=counted)
    return ObservedState("Available", frozenset({"Available"}), available, detail=counted)


def stateful_set_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a StatefulSet, by the rules of `kubectl rollout status`."""
    workload = KubeObject(body)
    wanted, updated = workload.replicas, workload.count("updatedReplicas")
    rolling = mapping(workload.spec, "updateStrategy").get("rollingUpdate")
    if rolling is None:
        is_updated = workload.status.get("updateRevision") == workload.status.get("currentRevision")
    else:
        is_updated = updated >= wanted - (rolling.get("partition") or 0)
    return _rollout_state(workload, wanted, updated, workload.count("readyReplicas"), is_updated=is_updated)


def daemon_set_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a DaemonSet, by the rules of `kubectl rollout status`."""
    workload = KubeObject(body)
    wanted, updated = workload.count("desiredNumberScheduled"), workload.count("updatedNumberScheduled")
    return _rollout_state(workload, wanted, updated, workload.count("numberAvailable"), is_updated=updated >= wanted)


def _rollout_state(workload: KubeObject, wanted: int, updated: int, ready: int, *, is_updated: bool) -> ObservedState:
    if workload.is_deleting:
        return ObservedState("Terminating")
    if not workload.is_observed:
        return ObservedState("Progressing", detail="its status is of an older generation")
    counted = f"{ready}/{wanted} ready"
    # kubectl refuses to judge OnDelete, where nothing replaces the old pods.
    if not is_updated and mapping(workload.spec, "updateStrategy").get("type") != "OnDelete":
        return ObservedState("Progressing", amount=ready, detail=f"{updated}/{wanted} updated, {counted}")
    if ready < wanted:
        return ObservedState("NotReady", amount=ready, detail=counted)
    return ObservedState("Ready", frozenset({"Ready"}), ready, detail=counted)


NO_ENDPOINTS: Final = ObservedState("NotReady", detail="no ready endpoint")


def service_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of a Service before its endpoints are counted: `NO_ENDPOINTS` if they decide."""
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
"""The most characters that a state takes from a status that anyone may have written."""


def resource_state(body: Mapping[str, Any]) -> ObservedState:
    """Return the state of an object of a further kind. As in `kubectl wait`, no outdated condition counts."""
    try:
        subject = KubeObject({**body, "spec": None})  # a CRD may give the spec any type
    except InvalidInput:
        return ObservedState("has no list of conditions in its status")
    if subject.is_deleting:
        return ObservedState("Terminating")
    conditions = {}
    for condition in subject.conditions:
        truth = str(condition.get("status")).capitalize()
        if subject.is_outdated(condition.get("observedGeneration", subject.status.get("observedGeneration"))):
            observed_state = ObservedState("of an older generation")
        elif truth == "True":
            observed_state = ObservedState(truth, frozenset({truth}))
        else:
            observed_state = ObservedState(
                truth if truth == "False" else "Unknown", detail=str(condition.get("reason") or "")[:QUOTED]
            )
        conditions[str(condition.get("type")).lower()] = observed_state
    types = ", ".join(str(condition.get("type")) for condition in subject.conditions)
    return ObservedState("exists", detail=f"only {types[:QUOTED]}" if types else "", conditions=conditions)


STATE_FROM_BODY: Final[Mapping[str, Callable[[Mapping[str, Any]], ObservedState]]] = {
    "Job": job_state,
    "Pod": pod_state,
    "Deployment": deployment_state,
    "StatefulSet": stateful_set_state,
    "DaemonSet": daemon_set_state,
    "Service": service_state,
}
"""Functions that make a state from an API object, for the types that are not Konductor's."""


# ----------------------------------------------------------------------------------------------- states of our kinds


def state_from_status(status: Status) -> ObservedState:
    """Return the state of a Konductor object, from its snapshot."""
    observed_state = _phase_state(status)
    if isinstance(status, PermitStatus) and status.pauses and "Paused" in observed_state.states:
        return _paused_state(status, observed_state)
    if isinstance(status, BarrierStatus | WaitGroupStatus | GateStatus) and status.is_superseded:
        return observed_state.superseded() if status.phase == "Failed" else replace(observed_state, is_superseded=True)
    return observed_state


def _phase_state(status: Status) -> ObservedState:
    if status.spec.keyed and not status.key:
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
    """A pause does not hide whether an object is held. Only a semaphore's `Ready` promises a grant."""
    phase = replace(status, pauses=()).phase
    if phase in {"Ready", "Paused"}:
        return observed_state
    return replace(observed_state, summary=f"{phase} and paused", states=observed_state.states | {phase})


def _barrier_state(status: BarrierStatus) -> ObservedState:
    """A cyclic barrier counts as open once a cycle has opened, and keeps waiting."""
    has_opened = {"Open"} if status.last_opened_cycle else set()
    unreachable_states = {"Open": frozenset({"Waiting", "Failed"}), "Failed": frozenset({"Open", "Waiting"})}
    return ObservedState(
        status.phase,
        frozenset({status.phase, *has_opened}),
        status.arrived,
        unreachable_states.get(status.phase, frozenset()),
        is_final=status.phase == "Failed",
        detail=f"{status.arrived}/{status.spec.expected} arrived",
    )


def _gate_state(status: GateStatus) -> ObservedState:
    """A manual override can be undone; a verdict is final."""
    unreachable_states = {"Open": frozenset({"Waiting", "Failed"}), "Failed": frozenset({"Open", "Waiting"})}
    final = unreachable_states.get(status.verdict, frozenset()) if status.phase == status.verdict else frozenset[str]()
    return ObservedState(
        status.phase, frozenset({status.phase}), unreachable_states=final, detail=f"{status.met}/{status.total} met"
    )
