"""Decides when Konductor stops a pod or gives its permits back, and when the hold of a Job ends. Does no I/O.

Konductor stops a pod that has lost a lease, that `onConflict: Replace` or `maxHold` asks to stop, or that holds permits
which others need and does not start. A *lease* is any granted lock or permit. A *hold* is a lock that several pods keep
between them, with `hold-until`. A pod's *keeper* is the sidecar that renews its leases. A *bound* pod has no keeper:
its leases have no TTL. A *status* is the state of a lock or semaphore, as read from Redis.

The controller reads the state, and calls these functions. `controller.pods.stopping` carries out a `Stop`.
"""

from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.pods.annotations import LEASE_LOST, MAX_HOLD_EXCEEDED, SUPERSEDED, Annotation
from konductor_core.pods.plan import Custody
from konductor_core.values.durations import SECOND, about, to_text

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from konductor_core.models import Holder, PermitStatus
    from konductor_core.rules.arrivals.jobs import Job
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.values.holds import HoldEnd


class Stop(NamedTuple):
    """The decision to stop a pod."""

    reason: str
    """One word, such as `Superseded`."""
    is_marked: bool
    """True if the pod first gets the reason as its annotation `stopped`.

    The app may exit with 0 on SIGTERM, which its Job takes for a success. The annotation shows that it was none.
    """
    cause: str = ""
    """The rest of a sentence that begins with the pod: `is superseded at mutex/deploy by …`."""
    keeps_pod: bool = False
    """True if the pod is stopped by its `activeDeadlineSeconds` in place of a deletion, so that it counts as failed."""


def stop_after_loss(pod: Pod) -> Stop | None:
    """Decide about a pod that has lost a lease. With None the pod works on, or its sidecar's signal is enough."""
    containers = pod.containers
    # With `early-release: ready`, a bound pod may have become ready since the loss, and then needs no lease.
    if pod.is_bound and pod.lease_use.has_released:
        return None
    # A bound pod that has not begun to run has no work to continue, and would start without permits.
    if pod.is_bound and not containers.has_sandbox:
        return Stop(LEASE_LOST, is_marked=True)

    on_lost = pod.requested.on_lost
    stop = Stop(LEASE_LOST, is_marked=True, keeps_pod=_works_for_job(pod))
    if on_lost == "delete-pod":
        return stop
    if on_lost == "signal":
        # A sidecar that has restarted may know of no lease: the reboot of a node empties its volume.
        is_unsignalled = containers.app_runs and (containers.keeper_has_restarted or not containers.keeper_runs)
        # A signal also does not end the work if the kubelet restarts the app, or if an init container is at work under
        # the leases (`lease_use.init` is its name).
        if is_unsignalled or pod.restarts or pod.lease_use.init:
            return stop
    return None


def stop_if_asked(pod: Pod, status: PermitStatus, spec: Mapping[str, object]) -> Stop | None:
    """Decide about a pod that `onConflict: Replace` or `maxHold` may have asked to stop at the object of `status`.

    Only the leases of annotations count: a program that acquires by itself also stops by itself. In a cluster, `spec`
    must come from the custom resource, because any pod of the namespace can write to Redis.
    """
    if not pod.is_active or pod.lease_use.has_released or status.ref not in pod.acquires:
        return None
    name = status.ref.relative_to(pod.key.namespace)
    for lease in status.holders:
        if not _is_user(pod, lease):
            continue
        if lease.superseded_by and spec.get("onConflict") == "Replace":
            cause = f"is superseded at {name} by {lease.superseded_by}"
            return Stop(SUPERSEDED, is_marked=True, cause=cause, keeps_pod=_works_for_job(pod))
        if lease.overdue_ms and status.max_hold_ms and spec.get("maxHold"):
            cause = f"is past the maxHold of {name}, which is {to_text(status.max_hold_ms)}"
            return Stop(MAX_HOLD_EXCEEDED, is_marked=True, cause=cause, keeps_pod=_works_for_job(pod))
    return None


def _works_for_job(pod: Pod) -> bool:
    """Return whether a pod belongs to a Job, and has worked under its lease.

    Other pods are deleted, because their owners may never replace or remove a failed pod.
    """
    works_in_init = bool(pod.lease_use.init) and pod.containers.has_sandbox
    return bool(pod.job_uid) and (pod.containers.has_begun or works_in_init)


def held_by(pod: Pod, statuses: Iterable[PermitStatus]) -> list[PermitStatus]:
    """Return the statuses of the objects that a pod's annotations acquire, and of which the pod has a lease."""
    if pod.lease_use.has_released:
        return []
    requested = [status for status in statuses if status.ref in pod.acquires]
    return [status for status in requested if any(_is_user(pod, lease) for lease in status.holders)]


def _is_user(pod: Pod, lease: Holder) -> bool:
    """Return whether a pod is among the pods that share a lease."""
    return any(user.uid == pod.uid for user in lease.users)


START_TIMED_OUT: Final = Stop("StartTimedOut", is_marked=False)


class FailedStart(NamedTuple):
    """A pod that fails to start, as it is remembered from one decision to the next."""

    pod: Pod
    container: str
    """The container that fails to start. Empty if the pod still lacks a node or a sandbox."""
    since: float
    """When the failure began, in seconds of any clock."""
    refusals: int | None = None
    """How many requests the pod's objects had refused when the pod was first seen to hold them."""
    has_pulled: bool = False
    """True once an Event has shown that the kubelet pulls one of the pod's images, or has it on the node."""


class StartVerdict(NamedTuple):
    """What to do with a pod that has permits and does not start."""

    action: Literal["keep", "give back", "delete"]
    """`give back` releases the permits, and lets the pod live to ask again."""
    cause: str = ""
    """The rest of a sentence that begins with the pod: `was not scheduled within 1m`."""
    left: float | None = None
    """Seconds until the pod's timeout. None if no timeout runs."""


def follow_start(known: FailedStart | None, pod: Pod, now: float) -> FailedStart | None:
    """Return a pod's failed start after a change of the pod, or None if it has none. `known` is the last result.

    When another container gets stuck, the time begins anew: each container has the whole `start-timeout`.
    """
    if not pod.is_active or pod.containers.has_started:
        return None
    container = pod.containers.stuck
    # While the kubelet makes another attempt, no container is stuck. That must not restart the clock.
    if known and known.pod.uid == pod.uid and container in {"", known.container}:
        return known._replace(pod=pod)
    return FailedStart(pod, container, now) if container else None


def judge_start(
    start: FailedStart, held: Sequence[PermitStatus], now: float, *, is_node_ready: bool = True
) -> tuple[FailedStart, StartVerdict]:
    """Decide about a pod that holds the objects `held` and does not start. Also return `start` for the next decision.

    The kubelet starts a container as soon as it can, whatever has become of the lease. So the permits can go to others
    only if the init container `konductor-acquire` would still hold the pod back. Otherwise the pod must be deleted
    first.
    """
    pod = start.pod
    start, is_needed = _note_demand(start, held)
    # `PARKED`: the controller acquires before the pod is scheduled, and `konductor-acquire` takes the permits over.
    can_give_back = pod.plan.custody is Custody.PARKED and not start.container
    if can_give_back and not is_node_ready:
        return start, StartVerdict("give back", f"is on node {pod.node}, which is not ready")
    if _makes_progress(start):
        return start, StartVerdict("keep")

    is_scheduled = bool(pod.node or start.container)
    timeout_ms = pod.requested.start_timeout_ms if is_scheduled else pod.requested.schedule_timeout_ms
    left = max(0.0, timeout_ms / SECOND - (now - start.since))
    if left:
        return start, StartVerdict("keep", left=left)

    # The timeout has passed. Give the permits back if possible. Else delete the pod, but only if others need them.
    if can_give_back:
        return start, StartVerdict("give back", _cause(start, about(timeout_ms)), left)
    if is_needed:
        return start, StartVerdict("delete", _cause(start, about(timeout_ms)), left)
    return start, StartVerdict("keep", left=left)


def _makes_progress(start: FailedStart) -> bool:
    """Return whether the kubelet or a container is at work for a pod's start, so that no timeout applies now."""
    if start.pod.containers.works_towards_readiness:  # a migration that is cut off can leave half a schema
        return True
    if start.container:
        return not start.pod.containers.stuck  # the kubelet is making another attempt
    # No container fails. A scheduled pod is on its way once it has a sandbox, or the kubelet has pulled an image.
    return bool(start.pod.node) and (start.pod.containers.has_sandbox or start.has_pulled)


def _cause(start: FailedStart, timeout: str) -> str:
    """Return the `cause` of the verdict on a pod that has exceeded its `timeout`."""
    if start.container:
        return f"has not started within {timeout} ({Annotation.START_TIMEOUT})"
    if start.pod.node:
        cause = f"has no container on node {start.pod.node} after {timeout} ({Annotation.START_TIMEOUT})"
        return cause if start.pod.is_bound else f"{cause}, perhaps for want of a volume or a network"
    cause = f"was not scheduled within {timeout}"
    return f"{cause} ({Annotation.SCHEDULE_TIMEOUT})" if start.pod.is_bound else cause


def _note_demand(start: FailedStart, held: Sequence[PermitStatus]) -> tuple[FailedStart, bool]:
    """Return `start` for the next call, and whether others wait for the objects `held` or were refused them since."""
    if not held:
        return start, False
    # An object counts its refused requests. Only those since the first call for this pod show a present demand.
    refusals = sum(status.counters.get("refusals", 0) for status in held)
    refusals_before = refusals if start.refusals is None else start.refusals
    is_needed = refusals > refusals_before or any(status.waiting for status in held)
    return start._replace(refusals=refusals_before), is_needed


def has_never_run(pod: Pod) -> bool:
    """Return whether a pod of a hold fails to start, and has run no container of its app."""
    return bool(pod.hold and pod.containers.stuck and not pod.containers.has_begun)


def goes_with(stopped: Pod, other: Pod) -> bool:
    """Return whether the pod `other` is deleted when the pod `stopped` is deleted for its `start-timeout`.

    The pods of a hold that cannot start go together. If they went one at a time, each would leave the hold to the next.
    """
    is_same_hold = (other.key.namespace, other.hold) == (stopped.key.namespace, stopped.hold)
    return other.uid == stopped.uid or (is_same_hold and has_never_run(stopped) and has_never_run(other))


def keeps_hold(job: Job | None, end: HoldEnd) -> bool:
    """Return whether `job` is the Job that ends a hold, and may still make pods.

    `flows.holds.judge_barrier` judges the holds that a barrier ends.
    """
    if job is None or not job.uid.startswith(end.uid):  # the holder's name has only the start of the Job's uid
        return False
    return job.is_active and not job.is_suspended and not job.has_deletion_timestamp
