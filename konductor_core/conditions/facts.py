"""Facts: the states of objects that conditions of gates name, from API objects or snapshots. Pure."""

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
    "FACTS",
    "NO_ENDPOINTS",
    "QUOTED",
    "Fact",
    "daemon_set_fact",
    "deployment_fact",
    "endpoints_fact",
    "fact_of",
    "job_fact",
    "pod_fact",
    "resource_fact",
    "service_fact",
    "stateful_set_fact",
]


@dataclass(frozen=True, slots=True)
class Fact:
    """The state of one object: one word, and the states of `models.gate.STATES` that it fulfils.

    `amount` is what its kind counts. `never` are the states that it cannot come to any more, unless it is made anew;
    `spent` says the same of a greater amount. `detail` is more about it, for its own namespace only.
    """

    word: str
    states: frozenset[str] = frozenset()
    amount: int = 0
    never: frozenset[str] = frozenset()
    spent: bool = False
    detail: str = ""
    is_superseded: bool = False
    remedy: str = ""
    """What to do if the object's kind cannot be read, or if an awaited Job was deleted without a success."""
    conditions: Mapping[str, Fact] | None = None
    """Of a further kind: the state of each status condition, by its type in lower case."""
    is_deleting: bool = False
    is_deleted: bool = False
    """True for the outcome of a deleted Job that does not meet a condition, and only explains the wait."""
    run: str = ""
    """Of a Job: the run of its pods."""
    ended_ms: int = 0
    """Of a Job: the time of its outcome, or 0."""
    is_unverified: bool = False
    """True if time alone may change the fact, which no watch would report."""
    jobs: Mapping[str, Fact] | None = None
    """Of a selector: the Jobs that count, by their names."""
    fields: Mapping[str, str] | None = None
    """The plain fields of the status, by paths such as `.status.phase`."""
    is_outdated: bool = False
    """True if those are of an older generation."""

    def about(self, state: str) -> Fact:
        """Return the fact that decides on one state. As in kubectl, the case of a status condition does not matter."""
        if self.conditions is None:
            return self
        fact = self.conditions.get(state.lower())
        if fact is None:
            return Fact(f"has no condition {state}", detail=self.detail)
        return replace(fact, word=f"{state} is {fact.word}", states=frozenset({state} if fact.states else ()))

    def superseded(self) -> Fact:
        """Return the fact of work that was superseded, or has ended because of such work. It fulfils no state."""
        return replace(self._void(), word="Superseded", detail="", is_superseded=True)

    def stopped(self) -> Fact:
        """Return the fact of work that `on-lost` has stopped, and that Kubernetes may take for a success."""
        return replace(self._void(), word="Stopped", detail="a pod lost its lease, or exceeded maxHold")

    def unverified(self, why: str) -> Fact:
        """Return the fact of work that may have been superseded or stopped. It fulfils no state, but may come to."""
        return replace(self, states=frozenset(), amount=0, detail=why, is_unverified=True)

    def _void(self) -> Fact:
        return replace(self, states=frozenset(), never=self.never | self.states if self.never else self.never)


# ------------------------------------------------------------------------------------ facts of Kubernetes' own kinds


def job_fact(body: Mapping[str, Any]) -> Fact:
    """Return the state of a Job; `body` is the API object."""
    job = KubeJob(body)
    done, wanted = job.succeeded, job.spec.get("completions")
    counted = f"{done} completions" if wanted is None else f"{done}/{wanted} completions"
    if job.outcome:
        detail = f"{job.reason}, {counted}" if job.outcome == "Failed" and job.reason else counted
        never = frozenset({"Complete", "Failed", "Running"} - {job.outcome})
        return Fact(job.outcome, frozenset({job.outcome}), done, never, spent=True, detail=detail)
    if job.count("ready"):
        return Fact("Running", frozenset({"Running"}), done, detail=counted)
    if job.count("active"):  # this also counts pods that are unscheduled, or wait in an init container
        return Fact("Pending", amount=done, detail=f"no pod is ready, {counted}")
    return Fact("Suspended" if job.is_suspended else "Pending", amount=done, detail=counted)


def pod_fact(body: Mapping[str, Any]) -> Fact:
    """Return the state of a Pod. A Pod without an owner that has ended keeps its state."""
    pod = KubePod(body)
    phase = pod.phase or "Pending"
    if phase == "Succeeded" and pod.is_interrupted:
        return Fact("Terminating", detail="it was evicted or deleted")
    if pod.has_ended:
        others = frozenset({"Ready", "Running", "Succeeded", "Failed"} - {phase})
        return Fact(phase, frozenset({phase}), never=frozenset() if pod.controller else others)
    if phase != "Running":
        return Fact(phase)
    if pod.condition("Ready") and not pod.is_deleting:
        return Fact("Ready", frozenset({"Ready", "Running"}))
    return Fact("Running", frozenset({"Running"}), detail="not ready")


def deployment_fact(body: Mapping[str, Any]) -> Fact:
    """Return the state of a Deployment. It is available once all replicas run its latest template and are available."""
    deployment = KubeObject(body)
    wanted, is_seen = deployment.replicas, deployment.is_observed
    replicas, updated, available = map(deployment.count, ("replicas", "updatedReplicas", "availableReplicas"))
    counted = f"{available}/{wanted} available"
    if not is_seen or updated < wanted or replicas > updated:
        return Fact("Progressing", amount=available if is_seen else 0, detail=f"{updated}/{wanted} updated, {counted}")
    if available < wanted:
        return Fact("Unavailable", amount=available, detail=counted)
    return Fact("Available", frozenset({"Available"}), available, detail=counted)


def stateful_set_fact(body: Mapping[str, Any]) -> Fact:
    """Return the state of a StatefulSet, by the rules of `kubectl rollout status`."""
    workload = KubeObject(body)
    wanted, updated = workload.replicas, workload.count("updatedReplicas")
    rolling = mapping(workload.spec, "updateStrategy").get("rollingUpdate")
    if rolling is None:
        is_updated = workload.status.get("updateRevision") == workload.status.get("currentRevision")
    else:
        is_updated = updated >= wanted - (rolling.get("partition") or 0)
    return _rollout_fact(workload, wanted, updated, workload.count("readyReplicas"), is_updated=is_updated)


def daemon_set_fact(body: Mapping[str, Any]) -> Fact:
    """Return the state of a DaemonSet, by the rules of `kubectl rollout status`."""
    workload = KubeObject(body)
    wanted, updated = workload.count("desiredNumberScheduled"), workload.count("updatedNumberScheduled")
    return _rollout_fact(workload, wanted, updated, workload.count("numberAvailable"), is_updated=updated >= wanted)


def _rollout_fact(workload: KubeObject, wanted: int, updated: int, ready: int, *, is_updated: bool) -> Fact:
    if workload.is_deleting:
        return Fact("Terminating")
    if not workload.is_observed:
        return Fact("Progressing", detail="its status is of an older generation")
    counted = f"{ready}/{wanted} ready"
    # kubectl refuses to judge OnDelete, where nothing replaces the old pods.
    if not is_updated and mapping(workload.spec, "updateStrategy").get("type") != "OnDelete":
        return Fact("Progressing", amount=ready, detail=f"{updated}/{wanted} updated, {counted}")
    if ready < wanted:
        return Fact("NotReady", amount=ready, detail=counted)
    return Fact("Ready", frozenset({"Ready"}), ready, detail=counted)


NO_ENDPOINTS: Final = Fact("NotReady", detail="no ready endpoint")


def service_fact(body: Mapping[str, Any]) -> Fact:
    """Return the state of a Service before its endpoints are counted: `NO_ENDPOINTS` if they decide."""
    service = KubeObject(body)
    if service.is_deleting:
        return Fact("Terminating")
    if service.spec.get("type") == "ExternalName":
        return Fact("NotReady", detail="an ExternalName never has endpoints")
    return NO_ENDPOINTS


def endpoints_fact(ready: int) -> Fact:
    """Return the state of a Service with this number of ready endpoints."""
    if not ready:
        return NO_ENDPOINTS
    return Fact("Ready", frozenset({"Ready"}), ready, detail=f"{ready} ready endpoint{'s' if ready > 1 else ''}")


QUOTED: Final = 100
"""The most characters that a fact takes from a status that anyone may have written."""


def resource_fact(body: Mapping[str, Any]) -> Fact:
    """Return the state of an object of a further kind. As in `kubectl wait`, no outdated condition counts."""
    try:
        subject = KubeObject({**body, "spec": None})  # a CRD may give the spec any type
    except InvalidInput:
        return Fact("has no list of conditions in its status")
    if subject.is_deleting:
        return Fact("Terminating")
    conditions = {}
    for condition in subject.conditions:
        truth = str(condition.get("status")).capitalize()
        if subject.is_outdated(condition.get("observedGeneration", subject.status.get("observedGeneration"))):
            fact = Fact("of an older generation")
        elif truth == "True":
            fact = Fact(truth, frozenset({truth}))
        else:
            fact = Fact(truth if truth == "False" else "Unknown", detail=str(condition.get("reason") or "")[:QUOTED])
        conditions[str(condition.get("type")).lower()] = fact
    types = ", ".join(str(condition.get("type")) for condition in subject.conditions)
    return Fact("exists", detail=f"only {types[:QUOTED]}" if types else "", conditions=conditions)


FACTS: Final[Mapping[str, Callable[[Mapping[str, Any]], Fact]]] = {
    "Job": job_fact,
    "Pod": pod_fact,
    "Deployment": deployment_fact,
    "StatefulSet": stateful_set_fact,
    "DaemonSet": daemon_set_fact,
    "Service": service_fact,
}
"""Functions that make a fact from an API object, for the types that are not Konductor's."""


# ------------------------------------------------------------------------------------------------ facts of our kinds


def fact_of(status: Status) -> Fact:
    """Return the state of a Konductor object, from its snapshot."""
    fact = _phase_fact(status)
    if isinstance(status, PermitStatus) and status.pauses and "Paused" in fact.states:
        return _paused_fact(status, fact)
    if isinstance(status, BarrierStatus | WaitGroupStatus | GateStatus) and status.is_superseded:
        return fact.superseded() if status.phase == "Failed" else replace(fact, is_superseded=True)
    return fact


def _phase_fact(status: Status) -> Fact:
    if status.spec.keyed and not status.key:
        return Fact("keyed, and the condition names no key")
    match status:
        case BarrierStatus():
            return _barrier_fact(status)
        case GateStatus():
            return _gate_fact(status)
        case SemaphoreStatus():
            free = f"{status.available} of {status.spec.permits} permits free"
            return Fact(status.phase, frozenset({status.phase}), status.available, detail=free)
        case WaitGroupStatus():
            never = frozenset({"Done", "Waiting", "Idle"} if status.phase == "Failed" else ())
            return Fact(status.phase, frozenset({status.phase}), never=never, detail=f"{status.counter} left")
        case OnceStatus():
            never = frozenset({"Running", "Pending"} if status.phase == "Done" else ())
            return Fact(status.phase, frozenset({status.phase}), never=never)
        case _:
            return Fact(status.phase, frozenset({status.phase}))


def _paused_fact(status: PermitStatus, fact: Fact) -> Fact:
    """A pause does not hide whether an object is held. Only a semaphore's `Ready` promises a grant."""
    phase = replace(status, pauses=()).phase
    if phase in {"Ready", "Paused"}:
        return fact
    return replace(fact, word=f"{phase} and paused", states=fact.states | {phase})


def _barrier_fact(status: BarrierStatus) -> Fact:
    """A cyclic barrier counts as open once a cycle has opened, and keeps waiting."""
    has_opened = {"Open"} if status.last_opened_cycle else set()
    never = {"Open": frozenset({"Waiting", "Failed"}), "Failed": frozenset({"Open", "Waiting"})}
    return Fact(
        status.phase,
        frozenset({status.phase, *has_opened}),
        status.arrived,
        never.get(status.phase, frozenset()),
        spent=status.phase == "Failed",
        detail=f"{status.arrived}/{status.spec.expected} arrived",
    )


def _gate_fact(status: GateStatus) -> Fact:
    """A manual override can be undone; a verdict is final."""
    never = {"Open": frozenset({"Waiting", "Failed"}), "Failed": frozenset({"Open", "Waiting"})}
    final = never.get(status.verdict, frozenset()) if status.phase == status.verdict else frozenset[str]()
    return Fact(status.phase, frozenset({status.phase}), never=final, detail=f"{status.met}/{status.total} met")
