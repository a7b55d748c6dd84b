"""The rules that a timeline decides: 1 to 3, and parts of 4 and 6.

Each exception quotes its heading in docs/guarantees.md.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING

from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import (
    Admitted,
    Attempt,
    Deleted,
    Ended,
    Finding,
    Interference,
    Overdue,
    Reset,
    Rest,
    Revoked,
    Signalled,
    SpecChanged,
    StartTimedOut,
    Submission,
    Superseded,
    Suspended,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.steps import Step


def judge(scenario: Scenario, facts: Iterable[object]) -> list[Finding]:
    state = State(scenario)
    conflicts = Conflicts(state)
    rules = (
        Limits(state),
        Order(state),
        Holds(state),
        conflicts,
        Policies(state, conflicts),
        GivingWay(state),
        Peace(state),
    )
    findings = []
    for fact in facts:
        state.note(fact)
        for rule in rules:
            findings += rule.check(fact)
    return findings


class State:
    """What all rules know after a fact."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.spec = scenario.traits.lock_spec
        self.working: list[Attempt] = []
        self.revoked: set[str] = set()
        self.overdue: set[str] = set()
        self.opened: set[str] = set()
        self.superseded: set[Submission] = set()
        self.competitor: dict[Submission, Submission] = {}
        """Work competes as the first step of its hold, else for itself."""
        self._first_of_hold: dict[str, Submission] = {}

    def note(self, fact: object) -> None:
        match fact:
            case Submission(step):
                is_held = self.has_run_hold(step)
                self.competitor[fact] = self._first_of_hold.setdefault(step.run, fact) if is_held else fact
            case Attempt():
                self.working.append(fact)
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
        # Guarantee "Limitations": a lost lease does not stop its holder immediately.
        return [attempt for attempt in self.working if attempt.pod not in self.revoked]

    def has_run_hold(self, step: Step) -> bool:
        return self.scenario["hold"] == "barrier" and step.ends_with not in self.opened

    def is_superseded(self, submission: Submission) -> bool:
        return self.competitor[submission] in self.superseded


class Limits:
    """Rule 1: no limit is exceeded, no slot has two users, and two attempts of one participant share no lease."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._holder: dict[Attempt, object] = {}

    def check(self, fact: object) -> Iterator[Finding]:
        state = self._state
        if not isinstance(fact, Attempt) or fact not in state.holding:
            return
        # Guarantee "A hold is never acquired twice": the pods of a hold have one lease.
        if state.has_run_hold(fact.step):
            self._holder[fact] = fact.step.run
        else:
            self._holder[fact] = fact.submission if state.scenario["hold"] == "job" else fact
        leases = defaultdict(list)
        for attempt in state.holding:
            leases[self._holder[attempt]].append(attempt)
        together = f"{' and '.join(attempt.pod for attempt in state.holding)} work at once"
        # Pods of one run that share a finished hold are another fault than two runs that meet.
        is_one_run = len({attempt.step.run for attempt in state.holding}) == 1
        late = "-after-hold" if is_one_run and state.scenario["hold"] == "barrier" else ""
        schema_users = sum(any(attempt.step.locks_schema for attempt in users) for users in leases.values())
        if schema_users > 1 or sum(users[0].step.permits for users in leases.values()) > state.limit:
            yield Finding(1, f"limit-exceeded{late}", together)
        for other in state.holding[:-1]:
            if self._holder[other] != self._holder[fact] and set(other.slots) & set(fact.slots):
                yield Finding(1, f"slot-shared{late}", f"{other.pod} and {fact.pod} use one slot")
        # Guarantee "A slot has one holder": a lease keeps a slot that is removed from the list.
        listed = {*state.scenario.traits.lock_spec.get("slots", ()), *state.spec.get("slots", ())}
        if listed and len(listed.intersection(fact.slots)) != fact.step.permits:
            yield Finding(1, "slot-missing", f"{fact.pod} asked for {fact.step.permits}, and has {fact.slots}")
        # Guarantee "Leases never exceed `permits`": attempts with a permit each may overlap, so only one lease counts.
        same = [user for user in leases[self._holder[fact]] if (user.step, user.index) == (fact.step, fact.index)]
        if len(same) > (fact.step.width if fact.index == "-" else 1):
            yield Finding(1, "two-attempts", together)


class Order:
    """Rule 2: nothing starts or opens before the work that it waits for has really succeeded.

    Records and watches reach the judge on different ways, so it compares them when the scenario is at rest.
    """

    def __init__(self, state: State) -> None:
        self._state = state
        self._begin()

    def _begin(self) -> None:
        self._done: set[Step] = set()
        self._succeeded: defaultdict[Step, set[str]] = defaultdict(set)
        self._signalled: set[Attempt] = set()
        self._unfinished: list[Attempt] = []
        """Those that have exited with 0 on TERM."""
        self._started: list[Attempt] = []
        self._submissions: list[Submission] = []

    def check(self, fact: object) -> Iterator[Finding]:
        match fact:
            case Reset():
                self._begin()
                self._done = {step for step in self._state.scenario.steps.values() if step.run != RUN}
            case Submission(step):
                self._submissions.append(fact)
                # Guarantee "Finished work counts once": work that is done again counts anew. A rerun keeps indexes.
                if not fact.by_repair:
                    self._succeeded[step].clear()
            case Attempt() if fact.step.waits_for:
                self._started.append(fact)
            case Signalled(attempt):
                self._signalled.add(attempt)
            case Ended(attempt, 0) if attempt in self._signalled:
                self._unfinished.append(attempt)
            case Ended(attempt, 0):
                self._succeeded[attempt.step].add(attempt.pod if attempt.index == "-" else attempt.index)
            case Rest():
                yield from self._compare(fact)

    def _compare(self, rest: Rest) -> Iterator[Finding]:
        scenario = self._state.scenario
        # Guarantee "A barrier opens once": what was done when it opened need not stay done.
        self._done |= {submission.step for submission in self._submissions if self._has_arrived(submission, rest)}
        early = [(scenario.deploy, attempt.step.waits_for, f"{attempt.pod} has started") for attempt in self._started]
        self._started.clear()
        for step, latch in [(scenario.deploy, "gate/deployed"), *((s, s.arrives_at) for s in scenario.steps.values())]:
            if latch in rest.opened:
                early.append((step, latch, f"{latch} is open"))
        for step, latch, text in early:
            if step not in self._done:
                kind = latch.partition("/")[0]
                submissions = [submission for submission in self._submissions if submission.step == step]
                check = f"early-{kind}"
                if any(map(self._state.is_superseded, submissions)):
                    check = f"superseded-opens-{kind}"
                elif any(attempt.step == step and self._is_stopped(attempt) for attempt in self._unfinished):
                    check = f"stopped-opens-{kind}"
                yield Finding(2, check, f"{text}, and {step.name} has not succeeded")

    def _has_arrived(self, submission: Submission, rest: Rest) -> bool:
        state, step = self._state, submission.step
        if len(self._succeeded[step]) >= step.width:
            return True
        # Guarantee "Finished work counts once": with `arrive-on`, a participant counts at its start or failure.
        if step.arrives_on == "start":
            return sum(count for other, count in rest.granted.items() if other.step == step) >= step.width
        is_dropped = submission in rest.refused or self._is_replaced(submission)
        if step.arrives_on == "completion" and submission in rest.over and not is_dropped:
            return not any(attempt.submission is submission for attempt in self._signalled & set(state.working))
        # Guarantee "Finished work counts once": a Job's own status decides, unless Konductor has stopped the pod.
        stopped = [attempt for attempt in self._unfinished if attempt.submission is submission]
        return rest.counted.get(submission, 0) - sum(map(self._is_stopped, stopped)) >= step.width

    def _is_stopped(self, attempt: Attempt) -> bool:
        """Tell whether it was Konductor that sent TERM."""
        state = self._state
        if attempt.pod in state.revoked:
            return state.scenario["on-lost"] != "continue"
        return attempt.pod in state.overdue or self._is_replaced(attempt.submission)

    def _is_replaced(self, submission: Submission) -> bool:
        return self._state.scenario.on_conflict == "Replace" and self._state.is_superseded(submission)


class Holds:
    """Rule 3: no other run uses the lock between two steps of a hold."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._last: dict[object, Attempt] = {}
        self._intruder: dict[object, Attempt] = {}
        self._is_deploy_due = False
        """True from a repair's repeat of `deploy` until that starts."""

    def check(self, fact: object) -> Iterator[Finding]:
        state = self._state
        if isinstance(fact, Submission | Attempt) and fact.step == state.scenario.deploy:
            self._is_deploy_due = isinstance(fact, Submission) and fact.by_repair
        if isinstance(fact, Suspended):
            # Guarantee "A hold is never acquired twice": a hold ends with its Job's suspension.
            self._last.pop(fact.submission, None)
            self._intruder.pop(fact.submission, None)
        if not isinstance(fact, Attempt) or fact not in state.holding:
            return
        for hold, last in self._last.items():
            is_too_much = last.step.permits + fact.step.permits > state.limit
            if last.step.run != fact.step.run and (is_too_much or set(last.slots) & set(fact.slots)):
                self._intruder[hold] = fact
        if state.scenario["hold"] != "job" and not state.has_run_hold(fact.step):
            return
        hold = state.competitor[fact.submission]
        last, intruder = self._last.get(hold), self._intruder.pop(hold, None)
        self._last[hold] = fact
        if not intruder:
            return
        # Guarantee "A hold is never acquired twice": a rerun begins a new hold. That is safe from the first step on.
        # Steps that wait for nothing have no order, so either may begin a run that is repeated as a whole.
        may_begin = not fact.step.waits_for and (last.step == fact.step or self._is_deploy_due)
        is_first = fact.step != state.scenario.test or may_begin
        # Guarantee "`maxHold` stops a holder before the next starts": a retry begins a new hold, as a rerun does.
        is_retry = last.pod in state.overdue
        if is_retry and state.scenario["hold"] == "job":
            return
        if not (is_first and (is_retry or fact.submission is not last.submission)):
            check = "repair-splits-hold" if fact.submission.by_repair else "hold-split"
            yield Finding(3, check, f"{intruder.pod} had the lock between {last.pod} and {fact.pod}")


class Conflicts:
    """Rule 3: superseded work never runs later, and the newest is not dropped."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._by_age: list[Submission] = []
        self._submitted: set[Step] = set()
        self.repeats: set[Submission] = set()
        self._started: set[Submission] = set()
        self._skipped: set[Submission] = set()

    def check(self, fact: object) -> Iterator[Finding]:
        state = self._state
        match fact:
            case Reset():
                self._by_age.clear()
                self._submitted.clear()
            case Submission(step):
                # Guarantee "Older work never displaces newer": a repeat is as old as the first try, or as its hold.
                is_task_again = state.scenario["work"] == "tool" and step in self._submitted
                self._submitted.add(step)
                if fact.by_repair or is_task_again:
                    self.repeats.add(state.competitor[fact])
                if fact.by_repair or state.competitor[fact] is fact:
                    self._by_age.append(fact)
            # A task is as new as its first pod; see "What competes" in docs/holds.md.
            case Admitted(submission) if submission in self._by_age:
                self._by_age.remove(submission)
                self._by_age.append(submission)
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
        elif state.scenario.on_conflict in {"KeepNewest", "Replace"} and competitor not in self.repeats:
            for newer in self._started.intersection(self.newer_than(competitor)) - self.repeats:
                yield Finding(3, "older-runs-last", f"{attempt.pod} starts after {newer.step.name}, which is newer")

    def _may_lose(self, competitor: Submission) -> bool:
        if self._state.scenario.on_conflict == "Skip":
            return True  # age does not matter
        return competitor in self.repeats or bool(self.newer_than(competitor))

    def newer_than(self, competitor: Submission) -> list[Submission]:
        return self._by_age[self._by_age.index(competitor) + 1 :] if competitor in self._by_age else self._by_age


class Policies:
    """Rule 3: `onConflict` ends what it should. Each check compares an outcome with the last state at rest."""

    def __init__(self, state: State, conflicts: Conflicts) -> None:
        self._state, self._conflicts = state, conflicts
        self._rest = Rest()
        self._signalled: set[Attempt] = set()
        self._has_paused = False

    def check(self, fact: object) -> Iterator[Finding]:
        match self._state.scenario.on_conflict, fact:
            case _, Rest():
                self._rest = fact
                self._has_paused |= fact.is_paused
            case _, Signalled(attempt):
                self._signalled.add(attempt)
            case "Skip", Superseded(submission) if not self._may_be_held():
                yield Finding(3, "newest-dropped", f"{submission.step.name} is skipped at a free mutex")
            case "KeepNewest" | "Replace", Attempt(submission) if submission in self._rest.queued:
                if self._is_overtaken(submission):
                    yield Finding(3, "older-goes-on", f"{fact.pod} has waited beside a newer request, and starts")
            # Guarantee "A pause grants nothing": the holder goes on, and is asked to stop only after the pause.
            case "Replace", Ended(attempt) if attempt not in self._signalled and not self._has_paused:
                if attempt.pod not in self._state.revoked and self._is_overtaken(attempt.submission):
                    yield Finding(3, "older-goes-on", f"{attempt.pod} was not stopped for a newer request")

    def _may_be_held(self) -> bool:
        state, rest = self._state, self._rest
        others = [other for other in state.competitor if other not in rest.over and not state.is_superseded(other)]
        return bool(rest.holders or rest.queued or others)

    def _is_overtaken(self, submission: Submission) -> bool:
        competitor, repeats = self._state.competitor, self._conflicts.repeats
        newer = set(self._conflicts.newer_than(competitor[submission])) - repeats
        # Guarantee "Older work never displaces newer": an unscheduled pod competes as its hold, also after that.
        if (self._state.scenario["wait-mode"], self._state.scenario["hold"]) == ("schedule", "barrier"):
            newer = {other for other in newer if other.step.run != submission.step.run}
        return competitor[submission] not in repeats and any(competitor[other] in newer for other in self._rest.queued)


class Peace:
    """Rule 6: no app is stopped while all is well."""

    def __init__(self, state: State) -> None:
        self._scenario = state.scenario
        self._is_well = self._scenario.traits.is_healthy and self._scenario.on_conflict != "Replace"

    def check(self, fact: object) -> Iterator[Finding]:
        match fact:
            case Interference() | Deleted() | Suspended() | Ended(code=1):
                self._is_well = False
            # Kubernetes stops the pods of a Job that has failed because one of them was superseded.
            case Signalled(attempt) if attempt.step.width == 1 or self._scenario.on_conflict == "Queue":
                if self._is_well:
                    yield Finding(6, "needless-stop", f"{attempt.pod} gets TERM, and nothing has asked for that")


class GivingWay:
    """Rule 4: when a pod is deleted for those that wait, they get the lock before its successor does."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._has_worked = False
        self._deleted: Counter[Submission] = Counter()

    def check(self, fact: object) -> Iterator[Finding]:
        if isinstance(fact, Attempt):
            self._deleted.clear()
            self._has_worked |= fact.step.run == RUN
        # Guarantee "A hold is never acquired twice": a run that has begun keeps its lock.
        if isinstance(fact, StartTimedOut) and not (self._has_worked and self._state.scenario["hold"] == "barrier"):
            # Without a hold, the waiter that gets the lock may be a pod of the same Job, which cannot start either.
            if self._state.scenario["hold"] == "none" and fact.submission.step.width > 1:
                return
            self._deleted[fact.submission] += 1
            if self._deleted[fact.submission] > fact.submission.step.width:
                yield Finding(4, "no-way-given", "pod after pod is deleted for the waiters, and none of them starts")
