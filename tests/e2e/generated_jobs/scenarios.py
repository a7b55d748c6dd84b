"""Generates the scenarios. Each depends only on the seed and its number, so that it can be repeated alone."""

import random
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from tests.e2e.generated_jobs.jobs import INDEX

if TYPE_CHECKING:
    from tests.e2e.cluster import Document

FATAL, IGNORED, TERMINATED = 42, 75, 143
"""Exit codes: two that a `podFailurePolicy` may name, and that of a program that ends on SIGTERM."""


class Shape(StrEnum):
    ONE_POD = "one pod"
    INDEXED = "Indexed"
    FIXED_COUNT = "several completions without an index"
    WORK_QUEUE = "parallel pods without completions"


class Arrival(StrEnum):
    SUCCESS = "success"
    COMPLETION = "completion"
    START = "start"
    KONCLI = "koncli"


class Action(StrEnum):
    SUCCEED = "succeed"
    SUCCEED_AND_VANISH = "succeed, and be deleted at once"
    FAIL = "fail"
    EVICT = "evict"
    DELETE_POD = "delete the pod"
    FORCE_DELETE_POD = "delete the pod by force"
    SUSPEND = "suspend the Job"
    EXCEED_DEADLINE = "exceed the Job's deadline"
    DELETE_JOB = "delete the Job in the background"
    DELETE_JOB_IN_FOREGROUND = "delete the Job in the foreground"


class Shutdown(StrEnum):
    """When a terminating pod's container exits."""

    PROMPT = "before the Job controller reacts"
    LATE = "after the Job controller has reacted"
    LAST = "when no other pod runs"


_WEIGHTS: Final = {
    Action.SUCCEED: 5,
    Action.SUCCEED_AND_VANISH: 2,
    Action.FAIL: 12,
    Action.EVICT: 4,
    Action.DELETE_POD: 2,
    Action.FORCE_DELETE_POD: 2,
    Action.SUSPEND: 1,
    Action.EXCEED_DEADLINE: 1,
    Action.DELETE_JOB: 1,
    Action.DELETE_JOB_IN_FOREGROUND: 1,
}
JOB_ACTIONS: Final = {Action.SUSPEND, Action.EXCEED_DEADLINE, Action.DELETE_JOB, Action.DELETE_JOB_IN_FOREGROUND}


@dataclass(frozen=True)
class Event:
    action: Action
    pod: int
    """Chooses among the running pods, modulo their number."""
    exit_code: int
    """Of a pod that fails."""
    after_call: bool
    """The pod's program has passed its koncli call, if it has one."""
    with_next: bool
    """The next event follows before the Job controller has reacted."""

    def __str__(self) -> str:
        if self.action in JOB_ACTIONS:
            return self.action
        code = f" with {self.exit_code}" if self.action is Action.FAIL else ""
        notes = ", after its koncli call" * self.after_call + ", together with the next" * self.with_next
        return f"running pod {self.pod}: {self.action}{code}{notes}"


@dataclass(frozen=True)
class Scenario:
    """A Job, the barrier or wait group at which it arrives, and what happens to it. Then its other pods succeed."""

    seed: int
    number: int
    shape: Shape
    arrival: Arrival
    kind: str
    on_failure: str
    participants: int
    expected: int
    """The participants, or one more who never arrives: only then does an arrival too many show."""
    spec: Document
    script: tuple[Event, ...]
    shutdown: Shutdown
    exit_code_on_term: int
    backs_off: bool
    """After its first failed pod, the Job waits for ten seconds without a replacement."""

    @property
    def name(self) -> str:
        return _name(self.number)

    @property
    def job(self) -> Document:
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": self.name}, "spec": self.spec}

    @property
    def target(self) -> Document:
        spec = {"onFailure": self.on_failure} | ({"expected": self.expected} if self.kind == "Barrier" else {})
        return {"apiVersion": "konductor.io/v1", "kind": self.kind, "metadata": {"name": self.name}, "spec": spec}


def generate(seed: int, number: int) -> Scenario:
    rng = random.Random(f"{seed}/{number}")
    (shape,) = rng.choices(list(Shape), (3, 5, 3, 1))
    (arrival,) = rng.choices(list(Arrival), (4, 3, 3, int(shape in {Shape.ONE_POD, Shape.INDEXED})))
    kind = rng.choice(("Barrier", "Barrier", "WaitGroup"))
    spec = _size(rng, shape)
    participants = 1 if shape is Shape.ONE_POD else spec.get("completions") or spec["parallelism"]
    restart_policy = rng.choice(("Never", "Never", "Never", "OnFailure"))
    spec |= _policies(rng, spec, restart_policy)
    spec["template"] = _template(rng, _name(number), shape, arrival, kind)
    spec["template"]["spec"]["restartPolicy"] = restart_policy
    if rng.random() < 0.25:
        labels = {"app": _name(number)}
        spec |= {"manualSelector": True, "selector": {"matchLabels": labels}}
        spec["template"]["metadata"]["labels"] = dict(labels)
    return Scenario(
        seed=seed,
        number=number,
        shape=shape,
        arrival=arrival,
        kind=kind,
        on_failure="Wait" if arrival is Arrival.START else rng.choice(("Wait", "Fail")),
        participants=participants,
        expected=participants + (rng.random() < (0.7 if arrival in {Arrival.KONCLI, Arrival.START} else 0.25)),
        spec=spec,
        script=tuple(_event(rng, arrival) for _ in range(rng.randint(1, 5))),
        shutdown=rng.choice(list(Shutdown)),
        exit_code_on_term=rng.choice((0, 0, TERMINATED)),
        backs_off=rng.random() < 0.15,
    )


def _name(number: int) -> str:
    return f"job-{number}"


def _size(rng: random.Random, shape: Shape) -> Document:
    if shape is Shape.ONE_POD:
        sizes = ({}, {"parallelism": 1}, {"parallelism": 1}, {"completions": 1}, {"completions": 1, "parallelism": 2})
        return dict(rng.choice(sizes))
    if shape is Shape.WORK_QUEUE:
        return {"parallelism": rng.randint(2, 3)}
    completions = rng.choice((1, 2, 3, 3, 4) if shape is Shape.INDEXED else (2, 2, 3))
    size: Document = {"completions": completions, "parallelism": rng.randint(1 + (completions > 3), completions + 1)}
    return size | ({"completionMode": "Indexed"} if shape is Shape.INDEXED else {})


def _policies(rng: random.Random, size: Document, restart_policy: str) -> Document:
    """Choose among the combinations that the API server accepts."""
    policies: Document = {}
    is_indexed = "completionMode" in size
    has_limit_per_index = is_indexed and restart_policy == "Never" and rng.random() < 0.5
    if has_limit_per_index:
        policies["backoffLimitPerIndex"] = rng.randint(0, 1)
        if rng.random() < 0.3:
            policies["maxFailedIndexes"] = rng.randint(0, 1)
    if rng.random() < (0.2 if has_limit_per_index else 0.85):
        policies["backoffLimit"] = rng.choice((0, 1, 1, 2))
    if restart_policy == "Never" and rng.random() < 0.4:
        fatal = rng.choice(("FailJob", "FailIndex")) if has_limit_per_index else "FailJob"
        disrupted = rng.choice(("Ignore", "Ignore", "Count", "FailJob"))
        rules = [
            {"action": fatal, "onExitCodes": {"operator": "In", "values": [FATAL]}},
            {"action": "Ignore", "onExitCodes": {"operator": "In", "values": [IGNORED]}},
            {"action": disrupted, "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
        ]
        policies["podFailurePolicy"] = {"rules": rng.sample(rules, rng.randint(1, 3))}
    elif rng.random() < 0.5:
        policies["podReplacementPolicy"] = rng.choice(("Failed", "Failed", "TerminatingOrFailed"))
    if is_indexed and size["completions"] > 1 and rng.random() < 0.35:
        last = size["completions"] - 1
        rules = [
            {"succeededIndexes": str(rng.randint(0, last))},
            {"succeededCount": rng.randint(1, last)},
            {"succeededIndexes": f"0-{last}", "succeededCount": 1},
        ]
        policies["successPolicy"] = {"rules": [rng.choice(rules)]}
    if rng.random() < 0.15:
        policies["ttlSecondsAfterFinished"] = 0
    return policies


def _template(rng: random.Random, name: str, shape: Shape, arrival: Arrival, kind: str) -> Document:
    script = "work"
    if arrival is Arrival.KONCLI:
        annotations = {"connect": "*"}
        # Without a name, every `done` counts.
        call = f"barrier arrive {name}" if kind == "Barrier" else f'waitgroup done {name} "$KONDUCTOR_ARRIVAL_ID"'
        script = f"work; koncli {call}; clean-up"
    else:
        annotations = {"arrive-barrier" if kind == "Barrier" else "done-waitgroup": name}
        if arrival is not Arrival.SUCCESS or rng.random() < 0.2:
            annotations["arrive-on"] = arrival.value
    # An ID of one's own is clear where it names the same work as the default. An index without a pod would have none.
    if rng.random() < 0.2:
        if shape is Shape.ONE_POD:
            annotations["arrival-id"] = "etl/load"
        elif shape is Shape.INDEXED and arrival is not Arrival.COMPLETION:
            annotations["arrival-id"] = f"shard-$(label:{INDEX})"
    return {
        "metadata": {"annotations": {f"konductor.io/{key}": value for key, value in annotations.items()}},
        "spec": {
            "containers": [{"name": "main", "image": "registry.example/work:1", "command": ["sh", "-ec", script]}],
        },
    }


def _event(rng: random.Random, arrival: Arrival) -> Event:
    (action,) = rng.choices(list(_WEIGHTS), list(_WEIGHTS.values()))
    return Event(
        action=action,
        pod=rng.randrange(4),
        exit_code=rng.choice((1, 1, 137, FATAL, IGNORED)),
        after_call=arrival is Arrival.KONCLI and rng.random() < 0.6,
        with_next=rng.random() < 0.25,
    )
