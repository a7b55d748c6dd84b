"""Pods as attempts at some work: who they are at which barriers and wait groups, and how they have ended."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.check.commands import PROGRAM, steps_of
from konductor_core.errors import InvalidInput
from konductor_core.gates.facts import is_interrupted
from konductor_core.pods.annotations import ARRIVES, JOB_INDEX, JOB_NAME, JOB_UID, POOL, PREFIX, WORK
from konductor_core.pods.coordination import Coordination
from konductor_core.values.identity import ObjectRef
from konductor_core.values.participants import COPY, VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from konductor_core.check.steps import Step

__all__ = ["UNKNOWN", "Attempt", "Exit", "Goal", "called", "coordination", "exit_of", "moment_ms"]

UNKNOWN: Final = "*"
"""The arrival ID of a command that takes it from a variable, or has none."""
MESSAGE_LENGTH: Final = 600
COMMAND_LENGTH: Final = 65_536
"""The longest command, in characters, that is searched for calls of koncli."""


def moment_ms(text: str | None) -> int:
    """Return the RFC 3339 time of an API object in ms since 1970; 0 for none."""
    return round(datetime.fromisoformat(text).timestamp() * 1000) if text else 0


class Goal(NamedTuple):
    """An object at which a pod arrives, such as `barrier/x`, and the ID if its command names one.

    `on` is a value of the annotation `arrive-on`, `command` for a call of koncli, or `gang` for a Job's pod that waits
    at the barrier at which it arrives on start.
    """

    object: str
    on: str
    arrival: str = ""


class Exit(NamedTuple):
    """The end of a container that has failed. Only Konductor's own containers show their `message`."""

    container: str = ""
    code: int = 0
    reason: str = ""
    message: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """A pod that arrives somewhere.

    `work` and `is_pool` are what the webhook has found; a pod of an earlier release has no `work`. `finished` is true
    once the pod was seen ended with nothing stopping it. `stopped` says what is stopping it, if anything.
    """

    namespace: str
    name: str
    uid: str
    goals: tuple[Goal, ...]
    run: str = ""
    job: str = ""
    job_uid: str = ""
    index: str = ""
    work: str = ""
    is_pool: bool = False
    given: str = ""
    restarts: bool = False
    phase: str = ""
    finished: bool = False
    stopped: str = ""
    exit: Exit = field(default_factory=Exit)
    created_ms: int = 0
    ended_ms: int = 0
    gone: bool = False

    @property
    def key(self) -> ObjectRef:
        """The reference to the pod."""
        return ObjectRef("Pod", self.namespace, self.name)

    @property
    def ended(self) -> bool:
        """True if its containers have stopped for good."""
        return self.phase in {"Succeeded", "Failed"}

    @property
    def is_over(self) -> bool:
        """True if it has ended or was deleted."""
        return self.ended or self.gone

    @property
    def why(self) -> str:
        """The cause of its failure: `container main exited with code 137 (OOMKilled)`. Empty if none is known."""
        container, code, reason, _ = self.exit
        exited = f"container {container} exited with code {code}" + ("" if reason in {"", "Error"} else f" ({reason})")
        return ", ".join(filter(None, (self.stopped and f"the pod was stopped ({self.stopped})", container and exited)))

    def target(self, goal: Goal) -> ObjectRef:
        """Return the object of one of its goals, without the run."""
        return ObjectRef.parse(goal.object, self.namespace)

    def after(self, before: Attempt) -> Attempt:
        """Return what is known of a pod that was seen `before`: no later deletion changes how it has ended."""
        if before.finished or (before.ended and not self.ended):
            return replace(before, gone=self.gone)
        return self if self.exit.code else replace(self, exit=before.exit)

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Attempt | None:
        """Return the attempt that a pod of the API is; None if it arrives nowhere, or has invalid annotations."""
        metadata, spec, status = body["metadata"], body.get("spec") or {}, body.get("status") or {}
        annotations = metadata.get("annotations") or {}
        job = _job_of(metadata)
        try:
            asked = coordination(tuple(each for each in annotations.items() if each[0].startswith(PREFIX)))
        except InvalidInput:
            return None
        goals = _goals(asked, spec, metadata["namespace"], has_job=bool(job))
        if not goals or not asked.inject:
            return None
        stopped, phase = _stopped(body), status.get("phase", "")
        ended = phase in {"Succeeded", "Failed"}
        return cls(
            namespace=metadata["namespace"],
            name=metadata["name"],
            uid=metadata["uid"],
            goals=goals,
            run=asked.run,
            job=job.get("name", ""),
            job_uid=job.get("uid", ""),
            index=annotations.get(JOB_INDEX, ""),
            work=annotations.get(WORK, ""),
            is_pool=POOL in annotations,
            given=asked.arrival_id,
            restarts=spec.get("restartPolicy") == "Always",
            phase=phase,
            finished=ended and not is_interrupted(body),
            stopped=stopped,
            exit=exit_of(body),
            created_ms=moment_ms(metadata.get("creationTimestamp")),
            ended_ms=_ended_ms(status) if ended else 0,
        )


@lru_cache(maxsize=100)
def coordination(annotations: tuple[tuple[str, str], ...]) -> Coordination:
    """Parse annotations. The pods of a Job have the same ones, and each change of a pod is looked at several times."""
    return Coordination.from_annotations(dict(annotations))


def _job_of(metadata: Mapping[str, Any]) -> Mapping[str, str]:
    """Return name and uid of a pod's Job. A pod that its Job has orphaned stays the same participant."""
    owners, labels = metadata.get("ownerReferences") or (), metadata.get("labels") or {}
    former = {"name": labels[JOB_NAME], "uid": labels[JOB_UID]} if JOB_NAME in labels and JOB_UID in labels else {}
    return next((each for each in owners if each.get("kind") == "Job" and each.get("controller")), former)


def _goals(asked: Coordination, spec: Mapping[str, Any], namespace: str, *, has_job: bool) -> tuple[Goal, ...]:
    found = {}
    variables = (each.get("name") for container in spec.get("containers") or () for each in container.get("env") or ())
    has_id = VARIABLES["attempt"] in variables
    for step in called(spec, namespace):
        if step.verb == "arrive" and step.ref.kind in ARRIVES:
            arrival = step.arrival or ("" if has_id and step.ref.kind == "Barrier" else UNKNOWN)
            found[step.ref.id] = Goal(step.ref.id, "command", arrival)
    for each in asked.arrives:
        found[each.id] = Goal(each.id, "gang" if has_job and asked.meets_at(each) else asked.arrive_on)
    return tuple(found.values())


def called(spec: Mapping[str, Any], namespace: str) -> Iterator[Step]:
    """Yield the waits and arrivals that the commands of a pod make with koncli, where their object is certain."""
    for container in (*(spec.get("initContainers") or ()), *(spec.get("containers") or ())):
        words = tuple(map(str, (*(container.get("command") or ()), *(container.get("args") or ()))))
        is_copy = any(each.get("name") == COPY for each in container.get("env") or ())
        if not is_copy and sum(map(len, words)) <= COMMAND_LENGTH and any(PROGRAM in each for each in words):
            yield from _called(words, namespace)


@lru_cache(maxsize=100)
def _called(words: tuple[str, ...], namespace: str) -> tuple[Step, ...]:
    if any("KONDUCTOR_RUN=" in each for each in words):
        return ()
    try:
        steps = [each for each in steps_of(words, namespace) if each.verb in {"wait", "arrive"}]
    except (RecursionError, ValueError):  # no command of a user may end a watch
        return ()
    return tuple(
        each for each in steps if each.ref.namespace == namespace and not (each.run or {"$", "`"} & set(each.ref.key))
    )


def _stopped(body: Mapping[str, Any]) -> str:
    status = body.get("status") or {}
    if not is_interrupted(body):
        return str(status.get("reason", "")) if status.get("phase") == "Failed" else ""
    causes = (each.get("reason") for each in status.get("conditions") or () if each.get("type") == "DisruptionTarget")
    return str(next(causes, "") or "Deleted")


def exit_of(body: Mapping[str, Any]) -> Exit:
    """Return the last failure of a pod's first container that has one. Sidecars cannot fail a pod."""
    status, spec = body.get("status") or {}, body.get("spec") or {}
    sidecars = {each.get("name") for each in spec.get("initContainers") or () if each.get("restartPolicy") == "Always"}
    for each in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        end = (each.get("state") or {}).get("terminated") or (each.get("lastState") or {}).get("terminated") or {}
        if end.get("exitCode") and (name := each["name"]) not in sidecars:
            _, found, error = f"\n{end.get('message', '')}".rpartition("\nerror: ")
            message = error.strip().replace("\nhint: ", "; ") if found and name.startswith("konductor-") else ""
            return Exit(name, end["exitCode"], end.get("reason", ""), message[:MESSAGE_LENGTH])
    return Exit()


def _ended_ms(status: Mapping[str, Any]) -> int:
    states = [each.get("state") or {} for each in status.get("containerStatuses") or ()]
    ends = [moment_ms(state["terminated"].get("finishedAt")) for state in states if "terminated" in state]
    changes = [moment_ms(each.get("lastTransitionTime")) for each in status.get("conditions") or ()]
    return max(ends, default=0) or max(changes, default=0)
