"""Reduces a pod of the API to an `Attempt`: where the pod arrives, under which ID, and how it has ended. Does no I/O.

A Job may need several pods for one piece of work, so each pod is an *attempt* at that work. A barrier must count only a
real success. A pod that was evicted, deleted or stopped by Konductor may exit with 0 all the same, so an `Attempt` also
records what was stopping the pod.

To *arrive* is to be counted at a barrier or wait group. A pod's *run* is its annotation `konductor.io/run`, such as
tonight's date. A *keyed* barrier has an independent copy for each *key*, which is the run by default. A pod is
*superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of another Job.
"""

import re
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.check.commands import PROGRAM, steps_of
from konductor_core.conditions.evaluate import reference_of
from konductor_core.errors import Failed, InvalidInput, Superseded, WaitTimeout
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.pods.annotations import (
    ACQUIRER,
    ARRIVES,
    KEEPER,
    LEASE_LOST,
    MAX_HOLD_EXCEEDED,
    POOL,
    PREFIX,
    SCHEDULING_GATE,
    STOPPED,
    SUPERSEDED,
    WORK,
)
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import is_sidecar
from konductor_core.values import termination_messages
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import ENDED_PHASES, KubePod, command_of, is_own_container, moment_ms
from konductor_core.values.participants import COPY, VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from konductor_core.check.steps import PodStep

__all__ = [
    "PASSED_DEADLINE",
    "UNKNOWN",
    "ArrivalTarget",
    "Attempt",
    "Exit",
    "called",
    "end_time_ms",
    "exit_of",
    "is_expiring",
    "is_superseded",
    "main_phase",
    "parse_annotations",
]

UNKNOWN: Final = "*"
"""The arrival ID of a koncli command that takes its ID from a variable, or has none."""
_STOP_REQUESTS: Final = frozenset({SUPERSEDED, MAX_HOLD_EXCEEDED})
"""The reasons for which Konductor stops a pod that still has its leases."""
PASSED_DEADLINE: Final = 1
"""The `activeDeadlineSeconds` that stop a pod at once. The API lets a deadline only shrink, and none is shorter."""
MESSAGE_LENGTH: Final = 600
"""The most characters that are kept of a termination message."""
MAX_ERROR_CHARS: Final = 200
"""The most characters of a termination message that a report shows."""
COMMAND_LENGTH: Final = 65_536
"""The longest command, in characters, that is searched for calls of koncli."""


class ArrivalTarget(NamedTuple):
    """A barrier or wait group at which a pod arrives."""

    object: str
    """Such as `barrier/x`."""
    on: str
    """When the pod arrives.

    That is a value of the annotation `arrive-on`, or `command` for a call of koncli, or `gang` for a Job's pod that
    arrives on start and waits at the same barrier.
    """
    arrival: str = ""
    """The arrival ID that the command names, or `UNKNOWN`. Empty if the pod's usual ID counts."""


class Exit(NamedTuple):
    """The end of a container that has failed. All fields are empty if none has."""

    container: str = ""
    code: int = 0
    reason: str = ""
    message: str = ""
    """The error in the termination message. Only Konductor's own containers have one here."""

    @property
    def ends_wait(self) -> bool:
        """True if one of Konductor's containers has given up its wait."""
        codes = {WaitTimeout.exit_code, Failed.exit_code, Superseded.exit_code}
        return is_own_container(self.container) and self.code in codes

    @property
    def description(self) -> str:
        """What has happened, for a user; empty if nothing has failed.

        For Konductor's own containers this is the cause, because their exit code would tell a user nothing.
        """
        if not self.container:
            return ""
        reason = "" if self.reason in {"", "Error"} else f" ({self.reason})"
        # `failure_facts` recognises a superseded acquire by this sentence.
        if not is_own_container(self.container) or self.code == Superseded.exit_code:
            return f"container {self.container} exited with code {self.code}{reason}"
        if self.message:  # without its advice, which is out of date once the report is read
            return re.split(r"; | \(", self.message)[0][:MAX_ERROR_CHARS]
        if self.code == WaitTimeout.exit_code:
            return "its wait timed out"
        return f"its wait or acquire did not succeed{reason}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """A pod that arrives somewhere, or that Konductor has ended.

    The field names are a stored format: a *tombstone*, the ConfigMap with a deleted pod's last state, has them as JSON.
    """

    namespace: str
    name: str
    uid: str
    targets: tuple[ArrivalTarget, ...]
    awaited: tuple[str, ...] = ()
    """The *latches* that the pod's annotations wait for: barriers, wait groups, gates and Once resources."""
    called_waits: tuple[str, ...] = ()
    """The objects that the pod's commands wait for with koncli."""
    gated_for: tuple[str, ...] = ()
    """The Jobs, selectors and latches of the pod's namespace in its `wait-for`. Empty once its scheduling gate is
    gone."""
    locks: tuple[str, ...] = field(default=(), compare=False)
    """The objects that the pod's annotations acquire. No arrival depends on them, so comparisons leave them out."""
    hold: str = field(default="", compare=False)
    """The holder name of the pod's `hold-until` lock. No arrival depends on it either."""
    run: str = ""
    job: str = ""
    job_uid: str = ""
    index: str = ""
    """The pod's completion index. Empty unless its Job is Indexed."""
    work: str = ""
    """The name that all attempts at the pod's work share, from the webhook. Empty up to stored format 2."""
    is_pool: bool = False
    """True if the webhook has found that the pod's Job is a *pool*: it has several completions and no indexes."""
    given: str = ""
    """The annotation `arrival-id`."""
    is_last_try: bool = True
    """False if a tool such as Airflow will retry the work after a failure."""
    restarts: bool = False
    """True if the `restartPolicy` is `Always`."""
    stops_on_loss: bool = False
    """True if the sidecar signals the app when it loses a lease, or if Konductor has stopped the pod. Either way, the
    pod's Job may count a success that is none."""
    phase: str = ""
    """The phase that the pod would have with only its main containers."""
    finished: bool = False
    """True once the main containers were seen ended while nothing was stopping the pod."""
    stopped: str = ""
    """What is stopping the pod or has stopped it, such as `Deleted` or `Superseded`. Empty if nothing is."""
    lost_lease: bool = False
    """True if Konductor has stopped the pod, for a lost lease, `onConflict` or `maxHold`."""
    awaits_keeper: bool = False
    """True while the pod's sidecar may yet report that it has signalled the app. It reports that only when it exits."""
    exit: Exit = field(default_factory=Exit)
    created_ms: int = 0
    ended_ms: int = 0
    deleted_ms: int = field(default=0, compare=False)
    """When the pod's deletion was requested, or 0."""
    gone: bool = False
    """True if the API no longer has the pod."""

    @property
    def key(self) -> ObjectRef:
        """The reference to the pod."""
        return ObjectRef("Pod", self.namespace, self.name)

    @property
    def ended(self) -> bool:
        """True if the pod's main containers have stopped for good."""
        return self.phase in ENDED_PHASES

    @property
    def is_over(self) -> bool:
        """True if the pod has ended and its sidecar has no more to report, or if the pod is gone."""
        return (self.ended and not self.awaits_keeper) or self.gone

    @property
    def is_gone_unstarted(self) -> bool:
        """True if the pod was deleted before it started. An unscheduled pod vanishes without a final phase."""
        return self.gone and self.phase == "Pending"

    @property
    def over_ms(self) -> int:
        """When the pod ended, or was deleted before its start. If that deletion has no time, the pod's creation."""
        return (self.deleted_ms or self.created_ms) if self.is_gone_unstarted else self.ended_ms

    @property
    def is_template(self) -> bool:
        """True if this is no real pod, and only stands for the pods that its Job makes."""
        return bool(self.job_uid) and self.uid.startswith(self.job_uid) and self.name == self.job

    @property
    def has_exited_cleanly(self) -> bool:
        """True if the pod has exited with 0, and Konductor has not stopped it."""
        return self.phase == "Succeeded" and not (self.lost_lease or self.awaits_keeper)

    @property
    def has_succeeded(self) -> bool:
        """True if the pod has exited with 0 while nothing was stopping it. A program may exit with 0 on SIGTERM."""
        return self.has_exited_cleanly and self.finished

    @property
    def is_false_success(self) -> bool:
        """True if Konductor has stopped the pod, and its Job may take the exit for a success."""
        return self.lost_lease and self.phase != "Failed"

    @property
    def is_superseded(self) -> bool:
        """True if `onConflict` has ended the acquire of the pod's annotations, or the work after that acquire."""
        return _is_superseded(self.stopped, self.exit)

    @property
    def is_ended_by_konductor(self) -> bool:
        """True if the pod was superseded, or stopped after the loss of a lease. Its Job's status does not show that."""
        return self.lost_lease or self.is_superseded

    @property
    def has_failed_by_itself(self) -> bool:
        """True if the pod has failed or lost a lease, and was neither superseded nor deleted by others."""
        return not self.is_superseded and (self.lost_lease or (self.finished and self.phase == "Failed"))

    @property
    def stop_reason(self) -> str:
        """The reason for which the pod was stopped, such as `MaxHoldExceeded` or `Evicted`. Empty if it was not."""
        return LEASE_LOST if self.lost_lease and self.stopped not in _STOP_REQUESTS else self.stopped

    @property
    def why(self) -> str:
        """The cause of the pod's failure: `container main exited with code 137 (OOMKilled)`. Empty if none is known."""
        is_killed_in_wait = self.stopped and is_own_container(self.exit.container) and not self.exit.ends_wait
        exited = "" if is_killed_in_wait else self.exit.description
        causes = []
        if self.stop_reason:
            causes.append(f"the pod was stopped ({self.stop_reason})")
        if exited:
            causes.append(exited)
        return ", ".join(causes)

    def failed_waits(self, *, is_cut_short: bool = False) -> list[str]:
        """Return the objects that the pod may have been waiting for when it failed, with its run as their default key.

        The caller must still check which of these objects were closed. `is_cut_short` is true if something outside the
        pod has ended the pod, such as its Job's deadline.
        """
        is_own = is_own_container(self.exit.container)
        has_given_up = self.exit.code in {WaitTimeout.exit_code, Failed.exit_code}

        # Konductor's own container names the object in its termination message.
        if has_given_up and is_own:
            named_object = termination_messages.object_in(self.exit.message)
            if named_object:
                return [named_object]

        # Otherwise any wait of the stage at which the pod ended is a candidate.
        waits: tuple[str, ...] = ()
        conditions: tuple[str, ...] = ()
        if is_cut_short or self.stopped in {"DeadlineExceeded", "WaitFailed", "WaitTimedOut"}:
            # If one of the user's containers has failed, the waits of the annotations were over.
            if is_own or not self.exit.container:
                waits = self.awaited
            conditions = self.gated_for
        elif has_given_up:
            waits = self.awaited if is_own else self.called_waits

        refs = [ObjectRef.parse(wait, self.namespace) for wait in waits]
        wait_ids = [ref.in_run(self.run).id for ref in refs]
        return [*wait_ids, *conditions]

    def chosen_id(self, target: ArrivalTarget) -> str:
        """Return the arrival ID that the pod's command or annotation names for a target, or ""."""
        return self.given if target.arrival in {"", UNKNOWN} else target.arrival

    def object_of(self, target: ArrivalTarget) -> ObjectRef:
        """Return the barrier or wait group of a target, without the pod's run as its key."""
        return ObjectRef.parse(target.object, self.namespace)

    def after(self, before: Attempt) -> Attempt:
        """Return this report of a pod, merged with the earlier report `before`.

        A later deletion does not change how the pod has ended.
        """
        # If this report shows no failed container, keep the failure of the earlier report.
        latest = self if self.exit.code else replace(self, exit=before.exit)
        # A container had given up its wait, and was stopped during its restart. The first exit is the cause.
        if self.stopped and before.exit.ends_wait and self.exit.container == before.exit.container:
            latest = replace(self, exit=before.exit, targets=before.targets)
        # An end that was seen stays as it was.
        if before.finished or (before.ended and not self.ended):
            latest = replace(before, gone=self.gone)
        awaits_keeper = self.awaits_keeper and before.awaits_keeper
        return replace(latest, lost_lease=self.lost_lease or before.lost_lease, awaits_keeper=awaits_keeper)

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Attempt | None:
        """Return a pod of the API as an attempt; None unless the pod arrives somewhere or Konductor has ended it."""
        pod = cls.read(body)
        return pod if pod and (pod.targets or pod.is_ended_by_konductor) else None

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Attempt | None:
        """Return any pod of the API as an attempt; None if it has opted out, or has invalid annotations."""
        pod = KubePod(body)
        try:
            own_annotations = tuple((name, text) for name, text in pod.annotations.items() if name.startswith(PREFIX))
            requested = parse_annotations(own_annotations)
        except InvalidInput:
            return None
        # `inject` is false if the pod has opted out, with `konductor.io/inject: "false"`.
        return cls.from_pod(pod, requested) if requested.inject else None

    @classmethod
    def from_pod(cls, pod: KubePod, requested: ParsedAnnotations) -> Attempt:
        """Return a pod as an attempt, given what its annotations ask for."""
        annotations = pod.annotations
        targets = _targets(requested, pod)
        # `arrive-on: completion` also counts a failure, but not that of a pod which was superseded or will be retried.
        if is_superseded(pod) or not requested.is_last_try:
            targets = tuple(_without_completion(target) for target in targets)
        lacks_job_of_hold = requested.hold_until == "job" and not pod.job.uid
        phase = main_phase(pod, requested.main_containers)
        ended = phase in ENDED_PHASES
        return cls(
            namespace=pod.namespace,
            name=pod.name,
            uid=pod.uid,
            targets=targets,
            awaited=tuple(wait.id for wait in requested.waits),
            called_waits=tuple(step.ref.id for step in called(pod.spec, pod.namespace) if step.verb == "wait"),
            gated_for=_gated_for(requested, pod),
            locks=tuple(acquire.ref(pod.namespace).relative_to(pod.namespace) for acquire in requested.acquires),
            hold="" if lacks_job_of_hold else requested.hold_holder(pod.job.name, pod.job.uid),
            run=requested.run,
            job=pod.job.name,
            job_uid=pod.job.uid,
            index=pod.index,
            work=annotations.get(WORK, ""),
            is_pool=POOL in annotations,
            is_last_try=requested.is_last_try,
            given=requested.arrival_id,
            restarts=pod.spec.get("restartPolicy") == "Always",
            stops_on_loss=requested.on_lost == "signal" or STOPPED in annotations,
            phase=phase,
            finished=ended and not pod.is_interrupted and not is_expiring(pod),
            stopped=_stop_reason(pod),
            lost_lease=STOPPED in annotations or _has_signalled(pod),
            awaits_keeper=requested.on_lost == "signal" and not pod.has_ended,
            exit=exit_of(pod),
            created_ms=pod.created_ms,
            ended_ms=end_time_ms(pod, requested.main_containers) if ended else 0,
            deleted_ms=_deleted_ms(pod),
        )


@lru_cache(maxsize=100)
def parse_annotations(annotations: tuple[tuple[str, str], ...]) -> ParsedAnnotations:
    """Parse a pod's annotations, with a cache. Raises `InvalidInput`.

    The pods of a Job have the same annotations, and each change of a pod is looked at several times.
    """
    return ParsedAnnotations.from_annotations(dict(annotations))


def _without_completion(target: ArrivalTarget) -> ArrivalTarget:
    """Return a target with `arrive-on: success` in place of `arrive-on: completion`."""
    return target._replace(on="success") if target.on == "completion" else target


def _gated_for(requested: ParsedAnnotations, pod: KubePod) -> tuple[str, ...]:
    """Return the Jobs, selectors and latches of a pod's own namespace that it waits for behind its scheduling gate."""
    if {"name": SCHEDULING_GATE} not in (pod.spec.get("schedulingGates") or ()):
        return ()
    awaited = []
    for condition in requested.conditions:
        ref = reference_of(condition, pod.namespace)
        if ref.namespace != pod.namespace:
            continue
        # A Job's name is enough. A selector or a latch gets the pod's run as its default key.
        if ref.kind == "Job" and not isinstance(condition, JobSelector):
            awaited.append(ref.id)
        elif condition.wanted in {"Open", "Done"} or (ref.kind == "Job" and condition.wanted == "Complete"):
            awaited.append(ref.in_run(requested.run).id)
    return tuple(awaited)


def _targets(requested: ParsedAnnotations, pod: KubePod) -> tuple[ArrivalTarget, ...]:
    """Return where a pod arrives. If a command and an annotation name the same object, the annotation counts."""
    targets = {}
    # At a barrier, koncli uses the pod's usual ID only if the webhook has put that ID into the environment.
    has_injected_id = any(_has_variable(container, VARIABLES["attempt"]) for container in pod.app_containers)
    for step in called(pod.spec, pod.namespace):
        if step.verb == "arrive" and step.ref.kind in ARRIVES:
            default_id = "" if has_injected_id and step.ref.kind == "Barrier" else UNKNOWN
            targets[step.ref.id] = ArrivalTarget(step.ref.id, "command", step.arrival or default_id)
    for latch in requested.arrives:
        is_gang = pod.job.uid and requested.meets_at(latch)
        targets[latch.id] = ArrivalTarget(latch.id, "gang" if is_gang else requested.arrive_on)
    return tuple(targets.values())


def _has_variable(container: Mapping[str, Any], name: str) -> bool:
    return any(variable.get("name") == name for variable in container.get("env") or ())


def called(spec: Mapping[str, Any], namespace: str) -> Iterator[PodStep]:
    """Yield the waits and arrivals that a pod's commands make with koncli, if their object is known beforehand.

    A container that the webhook has marked as part of a copied pod is left out, because a copy does not count at
    barriers.
    """
    for container in (*(spec.get("initContainers") or ()), *(spec.get("containers") or ())):
        words = command_of(container)
        if _has_variable(container, COPY) or sum(map(len, words)) > COMMAND_LENGTH:
            continue
        if any(PROGRAM in word for word in words):
            yield from _called(words, namespace)


@lru_cache(maxsize=100)
def _called(words: tuple[str, ...], namespace: str) -> tuple[PodStep, ...]:
    """Return the waits and arrivals of one command, if their object is in this namespace and known beforehand."""
    if any("KONDUCTOR_RUN=" in word for word in words):  # the command chooses another run, and so another key
        return ()
    try:
        steps = [step for step in steps_of(words, namespace) if step.verb in {"wait", "arrive"}]
    except RecursionError, ValueError:  # an odd command of a user must not end the controller's watch of pods
        return ()
    return tuple(step for step in steps if step.ref.namespace == namespace and _has_certain_key(step))


def _has_certain_key(step: PodStep) -> bool:
    """Return whether a call neither names a run of its own, nor has a key that the shell computes."""
    return not step.run and "$" not in step.ref.key and "`" not in step.ref.key


def main_phase(pod: KubePod, names: Sequence[str]) -> str:
    """Return the phase that a pod would have with only the containers `names`.

    That is the pod's own phase if it lacks one of them, or if one of them may still run.
    """
    containers = [container for container in pod.app_containers if container.get("name") in names]
    if not names or len(containers) < len(set(names)):
        return pod.phase
    if pod.phase == "Failed" and pod.status.get("reason"):  # the whole pod was failed, as by an eviction
        return pod.phase

    states = {status["name"]: status.get("state") or {} for status in pod.app_statuses}
    codes = [(states.get(container["name"], {}).get("terminated") or {}).get("exitCode") for container in containers]
    for container, code in zip(containers, codes, strict=True):
        policy = container.get("restartPolicy") or pod.spec.get("restartPolicy")
        is_final_exit = policy == "Never" or (policy == "OnFailure" and code == 0)
        may_restart = container.get("restartPolicyRules") or not is_final_exit
        if code is None or (may_restart and not pod.has_ended):
            return pod.phase
    return "Failed" if any(codes) else "Succeeded"


def _has_signalled(pod: KubePod) -> bool:
    """Return whether the termination message of the pod's sidecar says that it has signalled the app."""
    for status in pod.init_statuses:
        if status["name"] != KEEPER:
            continue
        for state in ("state", "lastState"):
            end = (status.get(state) or {}).get("terminated") or {}
            if end.get("message", "").startswith(LEASE_LOST):
                return True
    return False


def is_expiring(pod: KubePod) -> bool:
    """Return whether Konductor has stopped a pod by its deadline, and the kubelet has yet to report its end."""
    return STOPPED in pod.annotations and pod.spec.get("activeDeadlineSeconds") == PASSED_DEADLINE and not pod.has_ended


def _stop_reason(pod: KubePod) -> str:
    """Return the reason for which a pod is being stopped or was stopped, or ""."""
    # The kubelet's `DeadlineExceeded` says only how Konductor has stopped a pod.
    has_our_deadline = STOPPED in pod.annotations and pod.spec.get("activeDeadlineSeconds") == PASSED_DEADLINE
    if has_our_deadline or pod.annotations.get(STOPPED) in _STOP_REQUESTS:
        return str(pod.annotations[STOPPED])
    if pod.status.get("reason") == SUPERSEDED:  # it was failed behind its gate, which no later deletion changes
        return SUPERSEDED
    if pod.is_interrupted:
        return str(pod.condition("DisruptionTarget").get("reason") or "Deleted")
    return str(pod.status.get("reason", "")) if pod.phase == "Failed" else ""


def exit_of(pod: KubePod) -> Exit:
    """Return the last failure of a pod's first container that has one. Native sidecars cannot fail a pod."""
    sidecars = {container.get("name") for container in pod.init_containers if is_sidecar(container)}
    for status in (*pod.init_statuses, *pod.app_statuses):
        present_end = (status.get("state") or {}).get("terminated")
        end = present_end or (status.get("lastState") or {}).get("terminated") or {}
        if end.get("exitCode") and status["name"] not in sidecars:
            name = status["name"]
            message = termination_messages.last_error(end.get("message", "")) if is_own_container(name) else ""
            return Exit(name, end["exitCode"], end.get("reason", ""), message[:MESSAGE_LENGTH])
    return Exit()


def is_superseded(pod: KubePod) -> bool:
    """Return whether `onConflict` has ended the acquire of a pod's annotations, or the work after that acquire."""
    return _is_superseded(_stop_reason(pod), exit_of(pod))


def _is_superseded(stopped: str, end: Exit) -> bool:
    has_lost_in_acquire = end.container == ACQUIRER and end.code == Superseded.exit_code
    return stopped == SUPERSEDED or has_lost_in_acquire


def _deleted_ms(pod: KubePod) -> int:
    """Return when the deletion of a pod was requested, or 0. The `deletionTimestamp` is the end of the grace period."""
    grace_ms = int(pod.metadata.get("deletionGracePeriodSeconds") or 0) * 1000
    return max(0, moment_ms(pod.metadata.get("deletionTimestamp")) - grace_ms)


def end_time_ms(pod: KubePod, names: Sequence[str]) -> int:
    """Return when the last of the containers `names` ended, or else when the pod last changed."""
    ends = _ends_ms(status for status in pod.app_statuses if not names or status["name"] in names)
    changes = [moment_ms(condition.get("lastTransitionTime")) for condition in pod.conditions]
    # The failure of an init container need not change a condition: the pod was not ready before it either.
    return max(ends, default=0) or max([*changes, *_ends_ms(pod.init_statuses)], default=0)


def _ends_ms(statuses: Iterable[Mapping[str, Any]]) -> list[int]:
    states = [status.get("state") or {} for status in statuses]
    return [moment_ms(state["terminated"].get("finishedAt")) for state in states if "terminated" in state]
