"""Facts: the states of objects that conditions of gates name, from API objects or snapshots. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from konductor_core.models import BarrierStatus, GateStatus, OnceStatus, SemaphoreStatus, WaitGroupStatus
from konductor_core.values.kube_objects import KubeJob, KubeObject, KubePod

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.models import Status

__all__ = ["FACTS", "Fact", "deployment_fact", "fact_of", "job_fact", "pod_fact"]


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
    if job.status.get("active"):
        return Fact("Running", frozenset({"Running"}), done, detail=counted)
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
    status, wanted = deployment.status, deployment.spec.get("replicas")
    wanted = 1 if wanted is None else int(wanted)
    replicas, updated, available = (
        int(status.get(each) or 0) for each in ("replicas", "updatedReplicas", "availableReplicas")
    )
    is_seen = int(status.get("observedGeneration") or 0) >= int(deployment.metadata.get("generation") or 0)
    counted = f"{available}/{wanted} available"
    if not is_seen or updated < wanted or replicas > updated:
        return Fact("Progressing", amount=available, detail=f"{updated}/{wanted} updated, {counted}")
    if available < wanted:
        return Fact("Unavailable", amount=available, detail=counted)
    return Fact("Available", frozenset({"Available"}), available, detail=counted)


FACTS: Final[Mapping[str, Callable[[Mapping[str, Any]], Fact]]] = {
    "Job": job_fact,
    "Pod": pod_fact,
    "Deployment": deployment_fact,
}
"""Functions that make a fact from an API object, for the types that are not Konductor's."""


# ------------------------------------------------------------------------------------------------ facts of our kinds


def fact_of(status: Status) -> Fact:
    """Return the state of a Konductor object, from its snapshot."""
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
