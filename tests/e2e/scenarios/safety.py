"""The rules that a timeline decides: 1 to 3, and parts of 4 and 6.

Each allowance quotes a sentence of docs/guarantees.md.
"""

from collections import Counter, defaultdict
from typing import TYPE_CHECKING

from tests.e2e.scenarios.conflicts import Ages, Conflicts, Policies
from tests.e2e.scenarios.state import State
from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import (
    Attempt,
    Deleted,
    Ended,
    Finding,
    Interference,
    Reset,
    Rest,
    Resumed,
    Signalled,
    StartTimedOut,
    Submission,
    Suspended,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.steps import Step


def judge(scenario: Scenario, facts: Iterable[object]) -> list[Finding]:
    state = State(scenario)
    ages = Ages(state)
    rules = (
        Limits(state),
        Pauses(),
        Order(state),
        Holds(state),
        Conflicts(state, ages),
        Policies(state, ages),
        GivingWay(state),
        Peace(state),
        Readiness(state),
    )
    findings = []
    for fact in facts:
        state.note(fact)
        ages.note(fact)
        for rule in rules:
            findings += rule.check(fact)
    return findings


class Limits:
    """Rule 1: no limit is exceeded, no slot has two users, and two attempts of one participant share no lease."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._holder: dict[Attempt, object] = {}

    def check(self, fact: object) -> Iterator[Finding]:
        state = self._state
        if not isinstance(fact, Attempt) or fact not in state.holding:
            return
        # Guarantee "A hold is never acquired twice": "The pods of a hold have one fencing token."
        if state.has_run_hold(fact.step):
            self._holder[fact] = fact.step.run
        else:
            self._holder[fact] = fact.submission if state.scenario.hold_of(fact.step) == "job" else fact
        leases = defaultdict(list)
        for attempt in state.holding:
            leases[self._holder[attempt]].append(attempt)
        together = f"{' and '.join(attempt.pod for attempt in state.holding)} work at once"
        # Pods of one run that share a finished hold are another fault than two runs that meet.
        is_one_run = len({attempt.step.run for attempt in state.holding}) == 1
        late = "-after-hold" if is_one_run and state.scenario.hold_of(fact.step) == "barrier" else ""
        schema_users = sum(any(attempt.step.locks_schema for attempt in users) for users in leases.values())
        if schema_users > 1 or sum(users[0].step.permits for users in leases.values()) > state.limit:
            yield Finding(1, f"limit-exceeded{late}", together)
        for other in state.holding[:-1]:
            if self._holder[other] != self._holder[fact] and set(other.slots) & set(fact.slots):
                yield Finding(1, f"slot-shared{late}", f"{other.pod} and {fact.pod} use one slot")
        # Guarantee "A slot has one holder": "A holder keeps a slot that is removed from the list."
        listed = {*state.scenario.traits.lock_spec.get("slots", ()), *state.spec.get("slots", ())}
        if listed and len(listed.intersection(fact.slots)) != fact.step.permits:
            yield Finding(1, "slot-missing", f"{fact.pod} asked for {fact.step.permits}, and has {fact.slots}")
        # Guarantee "Leases never exceed `permits`": "A semaphore's unexpired permits total at most `permits`"
        # So two attempts may overlap if each has its own lease.
        same = [user for user in leases[self._holder[fact]] if (user.step, user.index) == (fact.step, fact.index)]
        if len(same) > (fact.step.width if fact.index == "-" else 1):
            yield Finding(1, "two-attempts", together)


class Pauses:
    """Rule 1: no lease begins during a pause of the lock, or of its slot.

    A pause lasts until the user ends it, whatever the status says later. So a pause that an outage erases is found too.
    """

    def __init__(self) -> None:
        self._start: Rest | None = None
        """The first state that has shown the pause."""

    def check(self, fact: object) -> Iterator[Finding]:
        match fact:
            case Rest() if not self._start and (fact.is_paused or fact.paused_slots):
                self._start = fact
            case Resumed() | Reset():
                self._start = None
            # Guarantee "A pause grants nothing": "Current holders renew and release as usual"
            # So an app may start under a lease from before the pause, for example as the next step of a hold.
            case Attempt() if self._start and fact.token not in self._start.tokens:
                if self._start.is_paused or self._start.paused_slots.intersection(fact.slots):
                    yield Finding(1, "granted-in-pause", f"{fact.pod} starts with a new lease during a pause")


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
                # Guarantee "Finished work counts once": "The barrier still counts the indexes that had succeeded."
                if not fact.is_copy:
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
        # Guarantee "A barrier opens once": "`Open` is final until a reset"
        self._done |= {submission.step for submission in self._submissions if self._has_arrived(submission, rest)}
        early = [(scenario.deploy, attempt.step.waits_for, f"{attempt.pod} has started") for attempt in self._started]
        self._started.clear()
        for step, latch in [(scenario.deploy, "gate/deployed"), *((s, s.arrives_at) for s in scenario.steps.values())]:
            if latch in rest.opened:
                early.append((step, latch, f"{latch} is open"))
        for step, latch, text in early:
            kind = latch.partition("/")[0]
            submissions = [submission for submission in self._submissions if submission.step == step]
            # Unlike an open barrier, the success of an earlier Job does not count for `wait-for`.
            is_done = self._is_complete(submissions[-1], rest) if kind == "job" and submissions else step in self._done
            if not is_done:
                check = f"early-{kind}"
                if any(map(self._state.is_superseded, submissions)):
                    check = f"superseded-opens-{kind}"
                elif any(attempt.step == step and self._is_stopped(attempt) for attempt in self._unfinished):
                    check = f"stopped-opens-{kind}"
                yield Finding(2, check, f"{text}, and {step.name} has not succeeded")

    def _is_complete(self, job: Submission, rest: Rest) -> bool:
        return rest.counted.get(job, 0) >= job.step.width and self._has_arrived(job, rest)

    def _has_arrived(self, submission: Submission, rest: Rest) -> bool:
        state, step = self._state, submission.step
        if len(self._succeeded[step]) >= step.width:
            return True
        # Guarantee "Finished work counts once": "A Job counts at its start with `arrive-on: start`, and also when it
        # fails with `arrive-on: completion`."
        if step.arrives_on == "start":
            return sum(count for other, count in rest.granted.items() if other.step == step) >= step.width
        is_dropped = submission in rest.refused or self._is_replaced(submission)
        if step.arrives_on == "completion" and submission in rest.over and not is_dropped:
            return not any(attempt.submission is submission for attempt in self._signalled & set(state.working))
        # Guarantee "Finished work counts once": "A barrier counts that pod only if the Job's status lists it as
        # succeeded, and it was not Konductor that stopped the pod"
        stopped = [attempt for attempt in self._unfinished if attempt.submission is submission]
        return rest.counted.get(submission, 0) - sum(map(self._is_stopped, stopped)) >= step.width

    def _is_stopped(self, attempt: Attempt) -> bool:
        """Tell whether it was Konductor that sent TERM."""
        state = self._state
        if attempt.pod in state.revoked:
            return state.scenario.is_stopped_after_loss(attempt.step)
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
            # Guarantee "A hold is never acquired twice": "A Job releases its lock when it is suspended."
            self._last.pop(fact.submission, None)
            self._intruder.pop(fact.submission, None)
        if not isinstance(fact, Attempt) or fact not in state.holding:
            return
        for hold, last in self._last.items():
            is_too_much = last.step.permits + fact.step.permits > state.limit
            if last.step.run != fact.step.run and (is_too_much or set(last.slots) & set(fact.slots)):
                self._intruder[hold] = fact
        if state.scenario.hold_of(fact.step) != "job" and not state.has_run_hold(fact.step):
            return
        hold = state.competitor[fact.submission]
        last, intruder = self._last.get(hold), self._intruder.pop(hold, None)
        self._last[hold] = fact
        if not intruder:
            return
        # Guarantee "A run continues only where it stopped": "After another holder has had the lock, only a run's first
        # Job gets it"
        # Steps that wait for nothing have no order, so either may begin a run that is repeated as a whole.
        may_begin = not fact.step.waits_for and (last.step == fact.step or self._is_deploy_due)
        is_first = fact.step != state.scenario.test or may_begin
        # Guarantee "`maxHold` stops a holder before the next starts": "A retry of the stopped pod queues for the lock
        # again."
        is_retry = last.pod in state.overdue
        if is_retry and state.scenario["hold"] == "job":
            return
        if not (is_first and (is_retry or fact.submission is not last.submission)):
            check = "repair-splits-hold" if fact.submission.by_repair else "hold-split"
            yield Finding(3, check, f"{intruder.pod} had the lock between {last.pod} and {fact.pod}")


class Peace:
    """Rule 6: no app is stopped while all is well."""

    def __init__(self, state: State) -> None:
        self._scenario = state.scenario
        self._is_well = self._scenario.traits.is_healthy and self._scenario.on_conflict != "Replace"

    def check(self, fact: object) -> Iterator[Finding]:
        match fact:
            case Interference() | Deleted() | Suspended() | Ended(code=1):
                self._is_well = False
            # Guarantee "Limitations": "When a mutex's `onConflict` skips or cancels a pod, the pod fails. If that fails
            # its Job, Kubernetes stops the Job's other pods."
            case Signalled(attempt) if attempt.step.width == 1 or self._scenario.on_conflict == "Queue":
                if self._is_well:
                    yield Finding(6, "needless-stop", f"{attempt.pod} gets TERM, and nothing has asked for that")


class Readiness:
    """Rule 6: a pod that releases as it becomes ready holds no lock from then on, also after an outage."""

    def __init__(self, state: State) -> None:
        self._state = state

    def check(self, fact: object) -> Iterator[Finding]:
        if isinstance(fact, Rest):
            for holder in fact.holders:
                pod = holder.rpartition("/")[2]  # a shared lock names the namespace too
                if pod in self._state.ready:
                    yield Finding(6, "held-after-ready", f"{pod} has been ready, and holds the lock")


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
        if not isinstance(fact, StartTimedOut):
            return
        if self._state.scenario["room"] == "full-node":
            # Guarantee "A pod that cannot start gives way": "A pod that has its permits but cannot start"
            # So this pod has had the lock from the others, although the successor of one has taken its room.
            self._deleted = Counter({fact.submission: self._deleted[fact.submission]})
        hold = self._state.scenario.hold_of(fact.submission.step)
        # Guarantee "A pod that cannot start gives way": "A Job or pipeline gives way only if none of its pods has
        # started."
        if not (self._has_worked and hold == "barrier"):
            # Guarantee "Waiters are served in order": "the others follow by priority, then by waiting time"
            # Without a hold, the next waiter may thus be a pod of the same Job, which cannot start either.
            if hold == "none" and fact.submission.step.width > 1:
                return
            self._deleted[fact.submission] += 1
            if self._deleted[fact.submission] > fact.submission.step.width:
                yield Finding(4, "no-way-given", "pod after pod is deleted for the waiters, and none of them starts")
