"""The facts of a scenario, in their order: what the user did, what the apps recorded, and what the cluster showed."""

import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from tests.e2e.scenarios.steps import Step


class Finding(NamedTuple):
    """A broken rule. `check` names the way in which it is broken."""

    rule: int
    check: str
    text: str

    def __str__(self) -> str:
        return f"rule {self.rule}, {self.check}: {self.text}"


@dataclass(eq=False)
class Submission:
    """A step was created: as a Job, or as a task with all its tries. `id` is the Job's uid or the task's name."""

    step: Step
    id: str
    by_repair: bool = False
    is_copy: bool = False
    """`koncli rerun` has made this Job from an earlier one. The user creates all other work from its manifest."""

    def __str__(self) -> str:
        return f"{self.step.name} is created{' by a repair' if self.by_repair else ''}"


@dataclass
class Admitted:
    """A quota had refused the first pod of a task, and its tool has now created it."""

    submission: Submission

    def __str__(self) -> str:
        return f"the quota admits the first pod of {self.submission.step.name}"


@dataclass(eq=False)
class Attempt:
    """An app has started. `index` is `-` in a Job without indexes."""

    submission: Submission
    pod: str
    index: str = "-"
    slots: tuple[str, ...] = ()
    token: str = ""

    @property
    def step(self) -> Step:
        return self.submission.step

    def __str__(self) -> str:
        return " ".join([f"app {self.pod} starts", *(f"[slot {slot}]" for slot in self.slots)])


@dataclass
class Ready:
    """An app is about to pass its readiness probe, and runs on."""

    attempt: Attempt

    def __str__(self) -> str:
        return f"app {self.attempt.pod} becomes ready"


@dataclass
class Signalled:
    attempt: Attempt

    def __str__(self) -> str:
        return f"app {self.attempt.pod} gets TERM"


@dataclass
class Ended:
    attempt: Attempt
    code: int | None

    def __str__(self) -> str:
        return f"app {self.attempt.pod} " + ("is killed" if self.code is None else f"exits with {self.code}")


@dataclass
class Superseded:
    submission: Submission
    holder: str = ""
    event: str = ""

    def __str__(self) -> str:
        return f"koncli events reports {self.holder} as superseded"


@dataclass
class Interference:
    """The user does something that may stop apps."""

    text: str

    def __str__(self) -> str:
        return f"user {self.text}"


@dataclass
class Deleted:
    submission: Submission

    def __str__(self) -> str:
        return f"user deletes {self.submission.step.name}"


@dataclass
class Suspended:
    submission: Submission

    def __str__(self) -> str:
        return f"user suspends {self.submission.step.name}"


@dataclass
class Revoked:
    pods: set[str]

    def __str__(self) -> str:
        return f"user ends the lease of {sorted(self.pods)}"


@dataclass
class Overdue:
    pods: set[str]

    def __str__(self) -> str:
        return f"user sets a maxHold that {sorted(self.pods)} have exceeded"


@dataclass
class SpecChanged:
    spec: dict

    def __str__(self) -> str:
        return f"user changes the lock: {self.spec}"


@dataclass
class Resumed:
    def __str__(self) -> str:
        return "user ends the pause"


@dataclass
class Reset:
    def __str__(self) -> str:
        return "user has reset the lock, and what the run opens"


@dataclass
class StartTimedOut:
    submission: Submission

    def __str__(self) -> str:
        return f"a pod of {self.submission.step.name} is deleted because others need its permits"


@dataclass
class Rest:
    """Nothing moves until the user or an app acts."""

    opened: set[str] = field(default_factory=set)
    is_paused: bool = False
    paused_slots: set[str] = field(default_factory=set)
    holders: list[str] = field(default_factory=list)
    tokens: set[str] = field(default_factory=set)
    """The fencing tokens of the holders."""
    requesting: set[Submission] = field(default_factory=set)
    """The work whose pods hold or wait for the lock, also in the queue of mutex/schema."""
    queued: list[Submission] = field(default_factory=list)
    counted: dict[Submission, int] = field(default_factory=dict)
    """The pods that each Job's status counts as succeeded."""
    granted: dict[Submission, int] = field(default_factory=dict)
    """The pods that have got past their acquire."""
    over: set[Submission] = field(default_factory=set)
    """Jobs that have ended or are deleted, and tasks of which a try has."""
    refused: set[Submission] = field(default_factory=set)
    """Those with a pod that has exited with 7."""

    def __str__(self) -> str:
        queued = [submission.step.name for submission in self.queued]
        parts = {"holders": self.holders, "queued": queued, "open": sorted(self.opened)}
        return "; ".join(["at rest", *(f"{label}: {', '.join(names)}" for label, names in parts.items() if names)])


class Timeline:
    """A fact that is a string only serves the reader."""

    def __init__(self) -> None:
        self.facts: list[object] = []
        self._lines: list[str] = []
        self._start = time.monotonic()

    def add(self, fact: object) -> None:
        self.facts.append(fact)
        self._lines.append(f"{time.monotonic() - self._start:6.1f}  " + str(fact).replace("\n", "\n          "))

    def of(self, kind: type) -> list:
        return [fact for fact in self.facts if isinstance(fact, kind)]

    def __str__(self) -> str:
        return "\n".join(self._lines)
