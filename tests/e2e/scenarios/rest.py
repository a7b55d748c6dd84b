"""Waits until Kubernetes and Konductor have reacted, so that a scenario takes the same course on a slow machine."""

import asyncio
import time
from typing import TYPE_CHECKING, Final, NamedTuple

from tests.e2e.cluster import IMAGE
from tests.e2e.scenarios import pods
from tests.e2e.scenarios.manifests import MISSING_IMAGE
from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import Finding, Rest, Superseded

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.stage import Stage
    from tests.e2e.scenarios.timeline import Submission

QUIET: Final = 1.1
"""Seconds without a change. Kubernetes dates Jobs by the second, so this also gives each Job an age of its own."""
BUSY_MOST: Final = 10
USUAL_GRACE: Final = 30
"""Seconds of Kubernetes' default grace period. The pods here have a longer one, so that their apps can linger."""


class DeadEndError(Exception):
    """The scenario cannot go on after this finding."""

    def __init__(self, finding: Finding) -> None:
        self.finding = finding


class Motion(NamedTuple):
    """Something that is under way. After `patience` seconds without any change, it counts as stuck."""

    text: str
    patience: float = 100
    needs_cpu: bool = True


class Pace:
    """Lets a scenario act only while few others are busy. Else a small node starves Konductor into its timeouts."""

    def __init__(self) -> None:
        self.stages: set[Stage] = set()
        self._queue = asyncio.Lock()

    async def turn(self) -> None:
        async with self._queue:
            await asyncio.sleep(0.05)  # the scenario before has acted by then
            while sum(map(_is_busy, self.stages)) >= BUSY_MOST:  # noqa: ASYNC110 - time alone may change it
                await asyncio.sleep(0.1)


def _is_busy(stage: Stage) -> bool:
    quiet = time.monotonic() - stage.changed_at
    return quiet < QUIET or stage.has_moving_pods  # however long: pods are slowest when the node is overloaded


async def settle(stage: Stage) -> None:
    """Wait until nothing moves, and record that state. Whether the state is right is for the judge to say."""
    stage.has_moving_pods = True
    while True:
        await asyncio.sleep(0.1)
        await _supply_image(stage)
        changed_at = stage.changed_at
        quiet = time.monotonic() - changed_at
        if quiet < QUIET:
            continue
        motions = [*_of_kubernetes(stage)]
        pause = 0.2
        if all(quiet > motion.patience for motion in motions):
            locks, pause = await stage.locks(), min(4, quiet)
            # A replacement may wait only as long as an earlier pod is being stopped.
            is_stopping = any(map(pods.is_being_stopped, stage.living_pods()))
            motions += _of_konductor(stage, locks, await stage.replacements(locks[0]) if is_stopping else set())
            if all(quiet > motion.patience for motion in motions):
                await _read_conflicts(stage)
                if changed_at == stage.changed_at:
                    break
        stage.has_moving_pods = any(motion.needs_cpu for motion in motions)
        await _hurry(stage)
        if quiet > USUAL_GRACE:
            _check_keepers(stage)
            _repeat_lost_terms(stage)
        await asyncio.sleep(pause)
    stage.has_moving_pods = False
    await _note_stuck(stage, motions, quiet)
    rest = _snapshot(stage, locks)
    if rest != stage.timeline.facts[-1]:
        stage.timeline.add(rest)


async def _note_stuck(stage: Stage, motions: list[Motion], quiet: float) -> None:
    for motion in motions:
        stage.timeline.add(f"for {quiet:.0f} s, {motion.text}")
    for name in map(pods.name, stage.living_pods()):
        if any(name in motion.text for motion in motions):
            await stage.note_logs(name)


def _of_kubernetes(stage: Stage) -> Iterator[Motion]:
    for submission in stage.submissions.values():
        if not stage.work.is_settled(submission):
            yield Motion(f"the Job controller has not dealt with {submission.step.name}", needs_cpu=False)
    for attempt in stage.apps.exiting.intersection(stage.apps.working):
        yield Motion(f"the app of {attempt.pod} has not exited")
    for pod in stage.living_pods():
        if not _stands_still(stage, pod):
            yield Motion(f"{pods.name(pod)} has not finished starting or stopping: {pods.states(pod)}")


def _stands_still(stage: Stage, pod: Document) -> bool:
    attempt = next((attempt for attempt in stage.apps.working if attempt.pod == pods.name(pod)), None)
    if pods.is_being_stopped(pod):
        return attempt in stage.apps.signalled
    if attempt in stage.apps.ready:
        return pods.is_ready(pod)
    if attempt:
        return "running" in pods.app_state(pod)
    if pods.is_unschedulable(pod):
        placed = [other for other in stage.living_pods() if other["spec"].get("nodeName")]
        return any(stage.scenario.is_large(stage.step_of(other)) for other in placed)
    if pods.lacks_image(pod):
        return not stage.apps.is_fixed
    return stage.is_waiting(pod)


def _of_konductor(stage: Stage, locks: list[Document], replacements: set[str]) -> Iterator[Motion]:
    holding = pods.named_in(locks[0]["holders"])
    queued = pods.named_in([waiter for lock in locks for waiter in lock["waiters"]])
    for lease in locks[0]["holders"]:
        if lease.get("hold") and not pods.named_in([lease]) and _has_ended(stage, lease["holder"]):
            yield Motion(f"the hold {lease['holder']} has not ended", 20, needs_cpu=False)
    # Guarantee "A started pod keeps others out after data loss": "The restore pauses a lock for 10 s if pods wait for
    # it on nodes"
    # The user's pauses have no end time, and last until the user resumes.
    if any("until" in pause for lock in locks for pause in lock.get("pauses", ())):
        yield Motion("the pause after the restore has not ended", 45, needs_cpu=False)
    for name in holding.intersection(attempt.pod for attempt in stage.apps.ready):
        yield Motion(f"{name} is ready, and has not released", 45)
    for pod in stage.living_pods():
        name = pods.name(pod)
        if stage.is_waiting(pod) and not _is_behind_deploy(stage, pod) and name not in queued | replacements:
            yield Motion(f"{name} has neither queued nor started: {pods.states(pod)}", 45)
        if name in holding and queued and (pods.lacks_image(pod) or pods.is_unschedulable(pod)):
            yield Motion(f"{name} has kept permits that it cannot use", 20, needs_cpu=False)
        is_superseded = name in holding and any(lease.get("supersededBy") for lease in locks[0]["holders"])
        if is_superseded and not pods.is_being_stopped(pod):
            yield Motion(f"{name} has not been stopped for the newer request", 45)


def _is_behind_deploy(stage: Stage, pod: Document) -> bool:
    """Tell whether a pod has a reason not to ask for its lock yet."""
    step, deploy = stage.step_of(pod), stage.scenario.deploy
    if not step.awaits_job:
        return bool(step.waits_for) and stage.phases().get(step.waits_for, "Waiting") == "Waiting"
    if not pod["spec"].get("schedulingGates"):
        return False
    job = stage.latest(deploy)
    # Guarantee "`wait-for` judges each pod": "The pod does not fail, but waits for you to replace the Job."
    if stage.work.outcome(job) != "succeeded":
        return True
    # Konductor may have stopped an app that then exited with 0. Such a Job does not arrive either.
    was_stopped = any(attempt.submission is job for attempt in stage.apps.signalled)
    return was_stopped and stage.phases().get(deploy.arrives_at) != "Open"


def _has_ended(stage: Stage, hold: str) -> bool:
    """Tell whether the Job or the barrier of a hold has ended."""
    submission = _submission_of(stage, hold)
    if stage.scenario["hold"] == "job":
        return stage.work.is_over(submission)
    if stage.is_given_up and submission.step.run == RUN:
        return True
    return stage.phases().get(submission.step.ends_with) in {"Open", "Failed"}


async def _supply_image(stage: Stage) -> None:
    """Stand in for a push of the missing image, once the user has fixed the app."""
    section = "initContainers" if stage.scenario.traits.works_in_init else "containers"
    for pod in stage.living_pods():
        for container in pod["spec"][section]:
            if stage.apps.is_fixed and container["image"] == MISSING_IMAGE:
                patch = {"spec": {section: [{"name": container["name"], "image": IMAGE}]}}
                await stage.api.request("PATCH", "Pod", pods.name(pod), patch)


def _check_keepers(stage: Stage) -> None:
    """Raise `DeadEndError` if a keeper has missed its SIGTERM. Its pod would stay for the whole grace period."""
    for pod in filter(pods.was_deleted_at_keeper_start, stage.living_pods()):
        text = f"{pods.name(pod)} was deleted while its keeper started, and does not stop: {pods.states(pod)}"
        raise DeadEndError(Finding(4, "keeper-ignores-term", text))


def _repeat_lost_terms(stage: Stage) -> None:
    """Signal each app whose SIGTERM came before its trap. The kernel drops a signal for which process 1 has no handler.

    Kubernetes would have killed the app by now, but the pods here have a longer grace period.
    """
    deleted_at_start = {pods.name(pod) for pod in stage.living_pods() if pods.was_deleted_at_app_start(pod)}
    for attempt in stage.apps.working:
        if attempt.pod in deleted_at_start and attempt not in stage.apps.signalled:
            stage.timeline.add(f"app {attempt.pod} was deleted as it started, and has missed its TERM")
            stage.apps.signal(attempt)


async def _hurry(stage: Stage) -> None:
    for submission in list(stage.submissions.values()):
        if (
            stage.scenario["room"] == "quota"
            and not stage.work.is_settled(submission)
            and stage.work.lacks_pod(submission)
        ):
            await stage.work.hurry(submission)


async def _read_conflicts(stage: Stage) -> None:
    if stage.scenario.on_conflict == "Queue":
        return
    known = {fact.event for fact in stage.timeline.of(Superseded)}
    for event in await stage.ask(stage.host, "events", stage.scenario.lock) or []:
        if event["type"] == "superseded" and event["id"] not in known:
            stage.timeline.add(Superseded(_submission_of(stage, event["holder"]), event["holder"], event["id"]))


def _submission_of(stage: Stage, holder: str) -> Submission:
    """Return the work behind a holder's name, which docs/holds.md describes."""
    holder = holder.removeprefix(f"@{stage.namespace}/")
    for submission in reversed(stage.submissions.values()):
        names = {submission.step.ends_with, *map(pods.name, stage.pods_of(submission, gone_too=True))}
        if holder in names or f"job/{submission.step.name}/{submission.id}".startswith(holder):
            return submission
    raise AssertionError(f"no work of this scenario holds as {holder}")


def _snapshot(stage: Stage, locks: list[Document]) -> Rest:
    lock = locks[0]
    rest = Rest(opened={latch for latch, phase in stage.phases().items() if phase == "Open"})
    rest.is_paused = bool(lock.get("pauses"))
    rest.paused_slots = {pause["slot"] for pause in lock.get("pausedSlots", ())}
    rest.tokens = {str(lease["token"]) for lease in lock["holders"]}
    requests = [request for status in locks for request in status["holders"] + status["waiters"]]
    rest.requesting = {_submission_of(stage, pod) for pod in pods.named_in(requests)}
    rest.holders = [lease["holder"] for lease in lock["holders"]]
    rest.queued = [_submission_of(stage, waiter.get("pod") or waiter["holder"]) for waiter in lock["waiters"]]
    for submission in stage.submissions.values():
        rest.counted[submission] = stage.work.counted(submission)
        rest.granted[submission] = sum(map(pods.is_granted, stage.pods_of(submission, gone_too=True)))
        if stage.work.is_over(submission):
            rest.over.add(submission)
        if any(pods.is_superseded(pod) for pod in stage.pods_of(submission, gone_too=True)):
            rest.refused.add(submission)
    return rest
