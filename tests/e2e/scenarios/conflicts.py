"""The part of rule 3 that concerns `onConflict`: which work is newer, and which work must lose."""

from itertools import count
from typing import TYPE_CHECKING

from tests.e2e.scenarios.timeline import (
    Admitted,
    Attempt,
    Ended,
    Finding,
    Reset,
    Rest,
    Signalled,
    Submission,
    Superseded,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.e2e.scenarios.state import State
    from tests.e2e.scenarios.steps import Step


class Ages:
    """Dates each competitor by the table "What competes" of docs/newest-wins.md. A greater date is newer."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._clock = count(1)
        self._dates: dict[Submission, int] = {}
        self._latest: dict[Step, Submission] = {}
        self._first_to_ask: dict[Step, Submission] = {}

    def note(self, fact: object) -> None:
        match fact:
            case Reset():
                self._dates.clear()
                self._first_to_ask.clear()
            case Submission(step):
                self._date(fact)
                self._latest[step] = fact
            case Admitted(submission):  # a task is as new as its first pod, which the quota has delayed
                self._date(submission)
            case Attempt(submission) | Superseded(submission):
                self._first_to_ask.setdefault(submission.step, submission)
            case Rest():
                for submission in fact.requesting:
                    self._first_to_ask.setdefault(submission.step, submission)

    def newer_than(self, competitor: Submission) -> set[Submission]:
        return {other for other, date in self._dates.items() if date > self._date_of(competitor)}

    def _date(self, submission: Submission) -> None:
        if self._state.competitor[submission] is not submission:
            return  # it has the date of its hold
        if earlier_try := self._earlier_try(submission):
            self._dates[submission] = self._date_of(earlier_try)
        else:
            self._dates[submission] = next(self._clock)

    def _earlier_try(self, submission: Submission) -> Submission | None:
        """Return the try whose date a repeat keeps."""
        if submission.is_copy:
            return self._latest[submission.step]
        if self._state.scenario["work"] == "tool":
            return self._first_to_ask.get(submission.step)
        # Guarantee "Older work never displaces newer": "A Job that you create again from its manifest is new work."
        return None

    def _date_of(self, submission: Submission) -> int:
        """Work from before a reset has the date 0."""
        return self._dates.get(self._state.competitor[submission], 0)


class Conflicts:
    """Rule 3: superseded work never runs later, and the newest is not dropped."""

    def __init__(self, state: State, ages: Ages) -> None:
        self._state, self._ages = state, ages
        self._started: set[Submission] = set()
        self._skipped: set[Submission] = set()

    def check(self, fact: object) -> Iterator[Finding]:
        state = self._state
        match fact:
            case Rest() if state.scenario.on_conflict == "Skip":
                holders = {state.competitor[attempt.submission] for attempt in state.holding}
                if holders:
                    self._skipped |= {state.competitor[submission] for submission in fact.queued} - holders
            case Superseded(submission) if not self._may_lose(state.competitor[submission]):
                yield Finding(3, "newest-dropped", f"{submission.step.name} is superseded, and nothing is newer")
            case Attempt() if fact in state.holding:
                yield from self._judge_start(fact)

    def _judge_start(self, attempt: Attempt) -> Iterator[Finding]:
        state = self._state
        competitor = state.competitor[attempt.submission]
        self._started.add(competitor)
        if competitor in state.superseded:
            yield Finding(3, "superseded-runs", f"{attempt.pod} starts after it was reported as superseded")
        elif competitor in self._skipped:
            yield Finding(3, "not-skipped", f"{attempt.pod} has waited while another had the mutex, and starts")
        elif state.scenario.on_conflict in {"KeepNewest", "Replace"}:
            for newer in self._started & self._ages.newer_than(competitor):
                yield Finding(3, "older-runs-last", f"{attempt.pod} starts after {newer.step.name}, which is newer")

    def _may_lose(self, competitor: Submission) -> bool:
        if self._state.scenario.on_conflict == "Skip":
            # Guarantee "Older work never displaces newer": "With `Skip`, age does not matter"
            # `Policies` checks that the mutex was held.
            return True
        return bool(self._ages.newer_than(competitor))


class Policies:
    """Rule 3: `onConflict` ends what it should. Each check compares an outcome with the last state at rest."""

    def __init__(self, state: State, ages: Ages) -> None:
        self._state, self._ages = state, ages
        self._rest = Rest()
        self._signalled: set[Attempt] = set()

    def check(self, fact: object) -> Iterator[Finding]:
        match self._state.scenario.on_conflict, fact:
            case _, Rest():
                self._rest = fact
            case _, Signalled(attempt):
                self._signalled.add(attempt)
            case "Skip", Superseded(submission) if not self._may_be_held():
                yield Finding(3, "newest-dropped", f"{submission.step.name} is skipped at a free mutex")
            case "KeepNewest" | "Replace", Attempt(submission) if submission in self._rest.queued:
                if self._is_overtaken(submission):
                    yield Finding(3, "older-goes-on", f"{fact.pod} has waited beside a newer request, and starts")
            # Guarantee "A pause grants nothing": "`Replace` asks a holder to stop only after the pause."
            case "Replace", Ended(attempt) if attempt not in self._signalled and not self._rest.is_paused:
                was_holding = attempt.pod not in self._state.revoked | self._state.ready
                if was_holding and self._is_overtaken(attempt.submission):
                    yield Finding(3, "older-goes-on", f"{attempt.pod} was not stopped for a newer request")

    def _may_be_held(self) -> bool:
        state, rest = self._state, self._rest
        others = [other for other in state.competitor if other not in rest.over and not state.is_superseded(other)]
        return bool(rest.holders or rest.queued or others)

    def _is_overtaken(self, submission: Submission) -> bool:
        competitor = self._state.competitor
        newer = self._ages.newer_than(competitor[submission])
        # Guarantee "Older work never displaces newer": "A pod that waits unscheduled is as old as its run, even if the
        # barrier in `hold-until` is already open."
        if (self._state.scenario["wait-mode"], self._state.scenario["hold"]) == ("schedule", "barrier"):
            newer = {other for other in newer if other.step.run != submission.step.run}
        return any(competitor[other] in newer for other in self._rest.queued)
