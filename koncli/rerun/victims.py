"""Answers whether a Job has failed in its wait for an object, and so because of the Jobs that keep it closed.

A rerun starts such a *victim* without being asked to. A Job that may have failed for a reason of its own is left alone,
because it may have done half of its work.

The method uses the best evidence that is left: the controller's report on a deleted Job, else the last failed pods,
else the times at which the Job ran and the object was closed. For example, `load` is a victim of `barrier/extracted` if
Konductor's init container has failed in the wait for that barrier. It is none if its own program has crashed.

The module also tells whether a Job is *superseded*: ended by the `onConflict` of a mutex. An *epoch* of an object
begins when it is created or reset. A *keyed* object has an independent copy for each *key*, such as a date. Does no I/O
of its own.
"""

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.commands import steps_of
from konductor_core.errors import Failed, Superseded, WaitTimeout
from konductor_core.explain.live.reruns import RerunTarget, Verdict, may_run_again
from konductor_core.models import MutexStatus
from konductor_core.pods.annotations import ACQUIRER, INIT_DONE, RELEASER, SCHEDULING_GATE
from konductor_core.rules.arrivals.attempts import called, exit_of, is_superseded
from konductor_core.rules.schedules import scheduled_time
from konductor_core.values import termination_messages
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import KubePod, command_of, is_own_container, moment_ms

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.rerun.jobs import PipelineJob
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

_CREATION_LAG_MS: Final = 5_000
"""An object and a Job that are applied together begin at most this far apart."""
_OPENINGS: Final = frozenset({"opened", "done"})
"""The types of the events with which an object opens."""
_EPOCH_STARTS: Final = frozenset({"created", "replaced", "reset"})


class History(NamedTuple):
    """The past of a closed object. Times are in ms since 1970."""

    epoch_ms: int
    """When the object was created or last reset, rounded down to a second."""
    closed_ms: int
    """Since when it has been closed. No wait that began later has got past it."""
    has_failed: bool
    failed_waiters: frozenset[str]
    """The pods whose waits its failure has ended."""
    was_reopened: bool = False
    """True if it had failed earlier, and was reopened."""

    def explains(self, exit_code: int) -> bool:
        """Return whether a wait for the object can have ended with an exit code. Other programs use these codes too."""
        has_ever_failed = self.has_failed or self.was_reopened
        return exit_code == WaitTimeout.exit_code or (exit_code == Failed.exit_code and has_ever_failed)

    @classmethod
    def of(cls, status: Status, parent: Status, events: Sequence[Event]) -> History:
        """Read the events of an object, oldest first. `parent` is the keyed object of a key, else the object itself.

        The first wait creates a key, so a key that was not reset has been closed for as long as its parent exists.
        """
        starts = [event.type for event in events if event.type in _EPOCH_STARTS]
        was_reset = starts[-1:] == ["reset"]
        closed_ms = status.created_ms if was_reset else parent.created_ms - _CREATION_LAG_MS
        is_open = False
        waiters: set[str] = set()
        for event in events:
            if event.type == "waited":  # a wait has ended
                if not is_open:
                    waiters.add(event.who)
                continue
            if is_open or event.type in _OPENINGS:  # the object was open until this event, or opens with it
                closed_ms = max(closed_ms, event.at_ms)
            is_open = event.type in _OPENINGS
        epoch_ms = status.created_ms // 1000 * 1000  # as exact as the times of Kubernetes
        was_reopened = any(event.type == "reopened" for event in events)
        return cls(epoch_ms, closed_ms, status.phase == "Failed", frozenset(waiters), was_reopened)


def failed_in_wait(job: PipelineJob, wait: ObjectRef, history: History) -> bool:
    """Return whether a failed Job has failed in one of its `waits`, in the present epoch of that object."""
    if job.ended_ms < history.epoch_ms:
        # `wait-for` does not create a key, so the Job may have given up before the key's first use. Times cannot show
        # that, because an earlier key of that name may have opened and expired.
        key_of_run = wait.in_run(job.run)
        has_given_up = wait.id in job.unmet_conditions or key_of_run.id in job.unmet_conditions
        return has_given_up and job.ended_ms >= history.closed_ms
    if job.failure and job.failure.container:  # the Job is deleted, and the controller has noted what failed
        return _reported_in_wait(job, wait, history, job.failure.container, job.failure.exit_code)
    pods = _last_failed_pods(job.pods)
    is_past_deadline = job.reason == "DeadlineExceeded"
    if pods and not is_past_deadline:
        return all(_pod_failed_in_wait(job, pod, wait, history) for pod in pods)
    # The last pods are gone, so judge by the times. A wait in a command needs more evidence than one in an annotation,
    # because the command may have failed before it reached its wait.
    was_waiting = wait in job.annotated_waits or is_past_deadline or history.has_failed
    return was_waiting and (job.created_ms or history.epoch_ms) >= history.closed_ms


def failed_behind(job: PipelineJob, awaited: PipelineJob) -> bool:
    """Return whether a failed Job has failed in its `wait-for`, which names a Job that has not succeeded."""
    if job.ended_ms < awaited.first_created_ms:
        return False
    pods = _last_failed_pods(job.pods)
    if pods:
        return all(map(is_gated, pods))
    if not awaited.uid and not awaited.failure:  # it is made from its CronJob, and an earlier one may have succeeded
        return bool(job.unmet_conditions)
    # The pods are gone. They may have got past their `wait-for` thanks to an earlier Job of that name, or because they
    # needed only some of its completions. So the awaited Job must be at most a moment newer than this one, and in the
    # second case none of its pods may have succeeded.
    needs_only_some = any(condition.name == awaited.name and condition.value for condition in job.job_conditions)
    if needs_only_some and awaited.succeeded:
        return False
    return bool(job.created_ms) and awaited.created_ms <= job.created_ms + _CREATION_LAG_MS


def is_gated(pod: KubePod) -> bool:
    """Return whether a pod has never got past Konductor's scheduling gate."""
    return {"name": SCHEDULING_GATE} in (pod.spec.get("schedulingGates") or ())


def verdict_on(job: PipelineJob, read: Callable[[ObjectRef], Status | None]) -> Verdict:
    """Return whether and how a Job may run again. `restarts` judges its `hold-until` once the plan has all Jobs."""
    moment = scheduled_time(job.metadata, job.cron_job)
    target = RerunTarget(
        namespace=job.namespace,
        was_superseded=_was_ended_by_on_conflict(job, read),
        is_managed=bool(job.manager) or not job.is_last_try,
        time_ms=0 if isinstance(moment, str) else int(moment.timestamp()) * 1000,
        locks=[read(mutex) for mutex in job.mutexes],
        hold=job.hold.id if job.hold else "",
    )
    return may_run_again(target)


def was_superseded(job: PipelineJob, read: Callable[[ObjectRef], Status | None]) -> bool:
    """Return whether `onConflict` has ended a Job, or would end its rerun."""
    return verdict_on(job, read) == "superseded"


def _was_ended_by_on_conflict(job: PipelineJob, read: Callable[[ObjectRef], Status | None]) -> bool:
    """Return whether `onConflict` has ended a Job, by the controller's report, its last pods or its failure policy."""
    if job.failure:
        return job.failure.is_superseded
    pods = _last_failed_pods(job.pods)
    if any(map(is_superseded, pods)) or re.match(f"Container {ACQUIRER} .* code {Superseded.exit_code} ", job.message):
        return True
    # Any program may exit with that code. It counts only if the container's command locks a mutex that can supersede.
    container_names = {pod_exit.container for pod_exit in map(exit_of, pods) if pod_exit.code == Superseded.exit_code}
    commands = (
        command_of(container) for container in job.template.app_containers if container["name"] in container_names
    )
    steps = (step for words in commands for step in steps_of(words, job.namespace) if step.verb == "acquire")
    mutexes = (read(ref.parent) for step in steps for ref in step.objects if ref.kind == Kind.MUTEX)
    return any(isinstance(status, MutexStatus) and status.spec.on_conflict != "Queue" for status in mutexes)


def _last_failed_pods(pods: Sequence[KubePod]) -> list[KubePod]:
    """Return the failed pod that was created last, of each index."""
    failed = [pod for pod in pods if pod.phase == "Failed"]
    failed.sort(key=lambda pod: pod.created_ms)
    return list({pod.index: pod for pod in failed}.values())


def _pod_failed_in_wait(job: PipelineJob, pod: KubePod, wait: ObjectRef, history: History) -> bool:
    """Return whether a pod has failed in a wait: behind its scheduling gate, or in its first failed container."""
    if is_gated(pod):
        return wait in job.annotated_waits and _is_about(pod.status.get("message") or "", wait)
    containers = {container["name"]: container for container in (*pod.init_containers, *pod.app_containers)}
    for state in (*pod.init_statuses, *pod.app_statuses):
        container = containers[state["name"]]
        end = state["state"].get("terminated", {})
        if not end.get("exitCode") or container.get("restartPolicy") == "Always":  # a sidecar fails no pod
            continue
        if is_own_container(container["name"]):
            return wait.id in container["args"] and _is_about(end.get("message") or "", wait)
        if not _calls_wait(container, wait):
            return False
        was_closed = moment_ms(end.get("startedAt")) >= history.closed_ms
        return pod.name in history.failed_waiters or (was_closed and history.explains(end["exitCode"]))
    return False


def _reported_in_wait(job: PipelineJob, wait: ObjectRef, history: History, container: str, exit_code: int) -> bool:
    """Return whether a deleted Job has failed in a wait, by the container and exit code in the controller's report."""
    if container.startswith(("konductor-wait-", "konductor-acquire")):
        return wait in job.annotated_waits
    # These containers of Konductor do not wait. They report a lost lock with the exit code of a failed wait.
    if container in {RELEASER, INIT_DONE}:
        return False
    # The Job's own container has failed. Only a wait in its command can be the cause: those of annotations come before.
    return wait not in job.annotated_waits and history.explains(exit_code)


def _calls_wait(container: Json, wait: ObjectRef) -> bool:
    """Return whether a container's command has a call of koncli that waits for the object `wait`."""
    steps = called({"containers": [container]}, wait.namespace)
    return any(step.verb == "wait" and step.ref == wait for step in steps)


def _is_about(message: str, wait: ObjectRef) -> bool:
    """Return whether an error message may be about `wait`: it names that object, or none.

    The container alone does not tell, because one container does several waits, and may acquire locks after them.
    """
    named = termination_messages.object_in(termination_messages.last_error(message) or message)
    return not named or f"{named}/".startswith(f"{wait.parent.id}/")
