"""Decides when Konductor stops a pod or gives its permits back, and when the hold of a Job ends. Pure.

The controller and the local runner gather the facts, and ask here. `controller.pods.stopping` carries out a
`Stop` in a cluster, and `koncli.local.pods.pod.Pod.evict` in a local run.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.pods.annotations import LEASE_LOST, MAX_HOLD_EXCEEDED, SUPERSEDED, Annotation
from konductor_core.pods.plan import Custody
from konductor_core.values.durations import SECOND, about, to_text

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from konductor_core.models import PermitStatus
    from konductor_core.rules.arrivals.jobs import Job
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.values.holds import HoldEnd


class Stop(NamedTuple):
    """The decision to stop a pod.

    A pod that `is_marked` first gets the reason as its annotation `stopped`. Its app may exit with 0 on SIGTERM, and
    its Job would take that for a success. A `cause` continues a sentence that begins with the pod.

    A stop that `keeps_pod` uses the pod's deadline in place of a deletion, so that the log stays.
    """

    reason: str
    is_marked: bool
    cause: str = ""
    keeps_pod: bool = False


def stop_after_loss(pod: Pod) -> Stop | None:
    """Decide about a pod that has lost a lease. With None it works on, or a signal is enough, as `on-lost` asks."""
    on_lost, containers = pod.requested.on_lost, pod.containers
    if pod.is_bound and pod.lease_use.has_released:  # it has become ready since, and needs no lease
        return None
    if pod.is_bound and not containers.has_sandbox:  # it has no work to continue, and would start without permits
        return Stop(LEASE_LOST, is_marked=True)
    # A keeper that has restarted may know of no lease: the reboot of a node empties its volume.
    is_unsignalled = containers.app_runs and (containers.keeper_has_restarted or not containers.keeper_runs)
    if on_lost == "delete-pod" or (on_lost == "signal" and (pod.restarts or is_unsignalled or pod.lease_use.init)):
        return Stop(LEASE_LOST, is_marked=True)
    return None


def stop_if_asked(pod: Pod, status: PermitStatus, spec: Mapping[str, object]) -> Stop | None:
    """Decide about a pod that `Replace` or `maxHold` may have asked to stop. A program that acquires stops by itself.

    In a cluster, `spec` must be that of the custom resource: any pod of the namespace can write to Redis.
    """
    if not pod.is_active or pod.lease_use.has_released or status.ref not in pod.acquires:
        return None
    name = status.ref.relative_to(pod.key.namespace)
    for lease in status.holders:
        if not any(user.uid == pod.uid for user in lease.users):
            continue
        if lease.superseded_by and spec.get("onConflict") == "Replace":
            return Stop(SUPERSEDED, is_marked=True, cause=f"is superseded at {name} by {lease.superseded_by}")
        if lease.overdue_ms and status.max_hold_ms and spec.get("maxHold"):
            cause = f"is past the maxHold of {name}, which is {to_text(status.max_hold_ms)}"
            return Stop(MAX_HOLD_EXCEEDED, is_marked=True, cause=cause, keeps_pod=_has_log_to_keep(pod))
    return None


def _has_log_to_keep(pod: Pod) -> bool:
    """Tell if a Job's pod has worked under its lease. Other owners may never replace or remove a failed pod."""
    works_in_init = bool(pod.lease_use.init) and pod.containers.has_sandbox
    return bool(pod.job_uid) and (pod.containers.has_begun or works_in_init)


def held_by(pod: Pod, statuses: Iterable[PermitStatus]) -> list[PermitStatus]:
    """Return the objects that a pod's annotations acquire, and of which the pod has a lease."""
    if pod.lease_use.has_released:
        return []
    named = [status for status in statuses if status.ref in pod.acquires]
    return [status for status in named if any(user.uid == pod.uid for lease in status.holders for user in lease.users)]


START_TIMED_OUT: Final = Stop("StartTimedOut", is_marked=False)


class FailedStart(NamedTuple):
    """Since when a `container` fails to start, in seconds of any clock. Without one, the pod lacks a node or a sandbox.

    `refusals` is the number of requests that the pod's objects had refused when it was first seen to hold them.
    `has_pulled` is true once an Event has shown a pull of one of its images.
    """

    pod: Pod
    container: str
    since: float
    refusals: int | None = None
    has_pulled: bool = False


class StartVerdict(NamedTuple):
    """A `cause` continues a sentence that begins with the pod. `left` is the time to its timeout, in seconds."""

    action: Literal["keep", "give back", "delete"]
    cause: str = ""
    left: float | None = None


def follow_start(known: FailedStart | None, pod: Pod, now: float) -> FailedStart | None:
    """Return what is known after a change of a pod. Each container has the whole `start-timeout`."""
    if not pod.is_active or pod.containers.has_started:
        return None
    container = pod.containers.stuck
    if known and known.pod.uid == pod.uid and container in {"", known.container}:  # none is stuck during an attempt
        return known._replace(pod=pod)
    return FailedStart(pod, container, now) if container else None


def judge_start(
    start: FailedStart, held: Sequence[PermitStatus], now: float, *, is_node_ready: bool = True
) -> tuple[FailedStart, StartVerdict]:
    """Decide about a pod that has the `held` objects. Also return `start` for the next decision.

    The kubelet starts a container as soon as it can, whatever has become of the lease. So permits can go to others
    only if an acquire container would still hold the pod back. Otherwise the pod must end first.
    """
    pod, (start, is_needed) = start.pod, _note_demand(start, held)
    can_give_back = pod.plan.custody is Custody.PARKED and not start.container
    if can_give_back and not is_node_ready:
        return start, StartVerdict("give back", f"is on node {pod.node}, which is not ready")
    if _makes_progress(start):
        return start, StartVerdict("keep")
    timeout_ms = pod.requested.start_timeout_ms if pod.node or start.container else pod.requested.schedule_timeout_ms
    left = max(0.0, timeout_ms / SECOND - (now - start.since))
    if left or not (can_give_back or is_needed):
        return start, StartVerdict("keep", left=left)
    return start, StartVerdict("give back" if can_give_back else "delete", _cause(start, about(timeout_ms)), left)


def _makes_progress(start: FailedStart) -> bool:
    if start.pod.containers.works_towards_readiness:  # a migration that is cut off can leave half a schema
        return True
    if start.container:
        return not start.pod.containers.stuck  # the kubelet is making another attempt
    return bool(start.pod.node) and (start.pod.containers.has_sandbox or start.has_pulled)


def _cause(start: FailedStart, timeout: str) -> str:
    if start.container:
        return f"has not started within {timeout} ({Annotation.START_TIMEOUT})"
    if start.pod.node:
        cause = f"has no container on node {start.pod.node} after {timeout} ({Annotation.START_TIMEOUT})"
        return cause if start.pod.is_bound else f"{cause}, perhaps for want of a volume or a network"
    cause = f"was not scheduled within {timeout}"
    return f"{cause} ({Annotation.SCHEDULE_TIMEOUT})" if start.pod.is_bound else cause


def _note_demand(start: FailedStart, held: Sequence[PermitStatus]) -> tuple[FailedStart, bool]:
    """Tell if others wait for the `held` objects, or were refused them. Also return `start` for the next call."""
    if not held:
        return start, False
    refusals = sum(status.counters.get("refusals", 0) for status in held)
    refusals_before = refusals if start.refusals is None else start.refusals
    is_needed = refusals > refusals_before or any(status.waiting for status in held)
    return start._replace(refusals=refusals_before), is_needed


def has_never_run(pod: Pod) -> bool:
    """Tell if a pod of a hold fails to start, and has run no container of its app."""
    return bool(pod.hold and pod.containers.stuck and not pod.containers.has_begun)


def goes_with(stopped: Pod, other: Pod) -> bool:
    """Tell if a pod is deleted when one is `stopped` for its `start-timeout`.

    The pods of a hold that cannot start go together. One at a time, each would leave the hold to the next.
    """
    is_partner = (other.key.namespace, other.hold) == (stopped.key.namespace, stopped.hold)
    return other.uid == stopped.uid or (is_partner and has_never_run(stopped) and has_never_run(other))


def keeps_hold(job: Job | None, end: HoldEnd) -> bool:
    """Tell if a Job is that of a hold, and may still make pods. `flows.holds.judge_barrier` judges other holds."""
    if job is None or not job.uid.startswith(end.uid):
        return False
    return job.is_active and not job.is_suspended and not job.has_deletion_timestamp
