"""Rule 4: what the scenario has planted that keeps it from finishing, and whether `koncli explain` names that."""

import re
from typing import TYPE_CHECKING, NamedTuple

from tests.e2e.scenarios import pods
from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import Deleted, Ended, Overdue, Rest, Revoked, Superseded

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.stage import Stage
    from tests.e2e.scenarios.timeline import Submission


class Planted(NamedTuple):
    """A cause of `koncli explain` names it if it has one of the `types`, and matches the `pattern`."""

    kind: str
    pattern: str
    types: tuple[str, ...] = ()

    def is_named_by(self, cause: Document) -> bool:
        text = " ".join([cause["text"], *(remedy.get("command", "") for remedy in cause["remedies"])])
        return (not self.types or cause["type"] in self.types) and bool(re.search(self.pattern, text))


_FAILED = ("failed", "stopped", "unknown")
"""A gate that waits for a failed or deleted Job has one of the last two types."""


def superseded_runs(stage: Stage) -> set[str]:
    losers = [fact.submission for fact in stage.timeline.of(Superseded)]
    return {loser.step.run for loser in losers if stage.latest(loser.step) is loser}


def vanished(stage: Stage) -> list[Submission]:
    """Return the run's unfinished work of which nothing is left in the cluster."""
    if stage.is_given_up or RUN in superseded_runs(stage):
        return []
    outcomes = {"deleted", "failed"} if stage.scenario["work"] == "tool" else {"deleted"}
    submissions = filter(None, map(stage.latest, (stage.scenario.deploy, stage.scenario.test)))
    return [submission for submission in submissions if stage.work.outcome(submission) in outcomes]


def has_traceable_wait(stage: Stage) -> bool:
    """Tell whether a pod waits in a way that Konductor can follow to an app."""
    # Guarantee "Stalled waits produce Events and alerts": "Work for which nothing waits is not reported as stalled."
    scenario = stage.scenario
    waiting = {stage.step_of(pod) for pod in stage.living_pods() if stage.is_waiting(pod)}
    # Guarantee "Keys are independent": "The first use creates a key; reading does not."
    # A gate only reads, so no key exists that could list the participants.
    if scenario.has_gate_on_barrier and scenario.deploy.arrives_at not in stage.phases():
        waiting.discard(scenario.test)
    return bool(waiting)


def lacks_room(stage: Stage) -> bool:
    is_refused = any(map(stage.work.lacks_pod, stage.submissions.values()))
    return is_refused or any(map(pods.is_unschedulable, stage.living_pods()))


def has_waiter_in_the_way(stage: Stage) -> bool:
    """Tell whether a pod that waits has the room that a pod of a hold needs."""
    waiting = [stage.step_of(pod) for pod in stage.living_pods() if stage.is_waiting(pod)]
    return stage.scenario["hold"] != "none" and lacks_room(stage) and any(map(stage.scenario.is_large, waiting))


def is_outdated(stage: Stage) -> bool:
    """Tell whether the mutex would end a rerun, which is as old as the run's first Job, for a newer rival."""
    return stage.scenario.on_conflict in {"KeepNewest", "Replace"} and any(map(stage.latest, stage.scenario.newer))


def planted(stage: Stage, lock: Document) -> Iterator[Planted]:
    scenario, living = stage.scenario, stage.living_pods()
    if lock.get("pauses") or lock.get("pausedSlots"):
        yield Planted("pause", "maintenance", ("paused",))
    if stage.apps.hanging:
        yield Planted("hang", scenario.chosen.name, ("held", "running", "unknown"))
    if any(map(pods.lacks_image, living)):
        yield Planted("image", scenario.chosen.name, ("start",))
    if scenario["event"] == "barrier-failed" and stage.phases().get(scenario.test.ends_with) == "Failed":
        yield Planted("barrier", "too late")
    superseded = superseded_runs(stage)
    if any(stage.step_of(pod).run in superseded and stage.is_waiting(pod) for pod in living):
        yield Planted("superseded", "(?i)superseded")
    for submission in filter(None, map(stage.latest, (scenario.deploy, scenario.test))):
        if RUN not in superseded and not stage.is_given_up and submission.step not in stage.set_aside:
            yield from _of_step(stage, submission)
    yield from _of_rivals(stage)
    if lacks_room(stage):
        yield Planted("room", "(?i)deadlock|schedul|quota")


def beside_losers(stage: Stage) -> Iterator[Planted]:
    """Yield the real failures of a run whose hold or other step is superseded. They may still need action."""
    # Guarantee "Stalled waits produce Events and alerts": "A barrier or wait group that cannot open gets an Event
    # naming the Jobs that have failed, were deleted, or have completed without being counted."
    scenario = stage.scenario
    losers, deleted_waiters, rest = set(), set(), Rest()
    for fact in stage.timeline.facts:
        if isinstance(fact, Rest):
            rest = fact
        elif isinstance(fact, Superseded) and fact.submission not in rest.over:  # else only its idle hold has lost
            losers.add(fact.submission)
        elif isinstance(fact, Deleted) and fact.submission in rest.queued:
            deleted_waiters.add(fact.submission)
    if scenario["event"] == "barrier-failed":
        yield Planted("barrier", "too late")
    ends = stage.timeline.of(Ended)
    interrupted = {end.attempt.submission for end in ends if end.code != 0 or end.attempt in stage.apps.signalled}
    for submission in (interrupted | deleted_waiters) - losers:
        yield Planted("failure", rf"^(?![^;]*[sS]uperseded).*{submission.step.name}", (*_FAILED, "retry"))


def _of_rivals(stage: Stage) -> Iterator[Planted]:
    """Yield what has hit the other runs: a `maxHold` while they shared the lock, or a deletion that explain advised."""
    overdue = {pod for fact in stage.timeline.of(Overdue) for pod in fact.pods}
    deleted = {fact.submission.step for fact in stage.timeline.of(Deleted)}
    for step, submission in stage.current.items():
        if step.run in {RUN, *superseded_runs(stage)} or step in stage.set_aside:
            continue
        if overdue.intersection(map(pods.name, stage.pods_of(submission, gone_too=True))):
            yield from _of_step(stage, submission)
        elif step in deleted and stage.phases().get(step.arrives_at) == "Failed":
            yield Planted("deletion", f"{step.name}|{step.arrives_at}", _FAILED)


def _has_lost_hold(stage: Stage, submission: Submission) -> bool:
    revoked = {pod for fact in stage.timeline.of(Revoked) for pod in fact.pods}
    if stage.scenario["hold"] == "job":
        return any(pods.name(pod) in revoked for pod in stage.pods_of(submission, gone_too=True))
    return stage.scenario["hold"] == "barrier" and bool(revoked)


def _of_step(stage: Stage, submission: Submission) -> Iterator[Planted]:
    scenario, name, outcome = stage.scenario, submission.step.name, stage.work.outcome(submission)
    ends = [end for end in stage.timeline.of(Ended) if end.attempt.submission is submission]
    is_interrupted = any(end.code != 0 or end.attempt in stage.apps.signalled for end in ends)
    is_refused = any(map(pods.refusal, stage.pods_of(submission, gone_too=True)))
    if outcome == "deleted":
        yield Planted("deletion", name, (*_FAILED, "absent") if scenario.test.awaits_job else _FAILED)
    elif outcome == "failed" and is_refused and _has_lost_hold(stage, submission):
        yield Planted("lost-hold", scenario.lock)
    elif outcome == "failed" and (is_interrupted or not scenario.traits.is_healthy):
        yield Planted("failure", name, _FAILED)
    elif outcome == "succeeded" and is_interrupted and stage.phases().get(submission.step.arrives_at) != "Open":
        yield Planted("stop", name, _FAILED)
