"""What the rules of safety.py and conflicts.py know of a timeline."""

from typing import TYPE_CHECKING

from tests.e2e.scenarios.timeline import (
    Attempt,
    Ended,
    Overdue,
    Ready,
    Reset,
    Rest,
    Revoked,
    SpecChanged,
    Submission,
    Superseded,
)

if TYPE_CHECKING:
    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.steps import Step


class State:
    """What all rules know after a fact."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.spec = scenario.traits.lock_spec
        self.working: list[Attempt] = []
        self.ready: set[str] = set()
        self.revoked: set[str] = set()
        self.overdue: set[str] = set()
        self.opened: set[str] = set()
        self.superseded: set[Submission] = set()
        self.competitor: dict[Submission, Submission] = {}
        """Work competes as the first step of its hold, else for itself."""
        self._first_of_hold: dict[str, Submission] = {}

    def note(self, fact: object) -> None:  # noqa: C901 - one flat case for each kind of fact
        match fact:
            case Submission(step):
                is_held = self.has_run_hold(step)
                self.competitor[fact] = self._first_of_hold.setdefault(step.run, fact) if is_held else fact
            case Attempt():
                self.working.append(fact)
            case Ready(attempt):
                self.ready.add(attempt.pod)
            case Ended(attempt):
                self.working.remove(attempt)
            case Revoked(pods):
                self.revoked |= pods
            case Overdue(pods):
                self.overdue |= pods
            case SpecChanged(spec):
                self.spec = spec
            case Superseded(submission):
                self.superseded.add(self.competitor[submission])
            case Rest(opened):
                self.opened = opened
            case Reset():
                self._first_of_hold.clear()

    @property
    def limit(self) -> int:
        return self.scenario.limit(self.spec)

    @property
    def holding(self) -> list[Attempt]:
        # Guarantee "Limitations": "A pod that loses its lock does not stop immediately"
        # Guarantee "A pod that has been ready holds no lock": "holds its locks like any pod without a sidecar, until a
        # controller sees it ready for the first time"
        return [attempt for attempt in self.working if attempt.pod not in self.revoked | self.ready]

    def has_run_hold(self, step: Step) -> bool:
        return self.scenario.hold_of(step) == "barrier" and step.ends_with not in self.opened

    def is_superseded(self, submission: Submission) -> bool:
        return self.competitor[submission] in self.superseded
