"""Rule 5: executes a repair that `koncli explain` prints, as a user would."""

import re
from typing import TYPE_CHECKING, Final

from tests.e2e.scenarios.causes import is_outdated, superseded_runs, vanished
from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import Finding, Interference, Resumed

if TYPE_CHECKING:
    from subprocess import CompletedProcess

    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.stage import Stage
    from tests.e2e.scenarios.timeline import Submission


async def _start_again(stage: Stage, advice: re.Match) -> None:
    await stage.work.submit(stage.scenario.steps[advice[1]], by_repair=True)


async def start_missing(stage: Stage, _advice: re.Match | None = None) -> None:
    for submission in vanished(stage):
        await stage.work.submit(submission.step, by_repair=True)


async def _end_superseded(stage: Stage, _advice: re.Match) -> None:
    dropped = superseded_runs(stage)
    if not _active(stage, dropped) and RUN not in dropped and is_outdated(stage):
        stage.is_given_up = True
        dropped.add(RUN)
    for submission in _active(stage, dropped):
        await stage.work.delete(submission)


def _active(stage: Stage, runs: set[str]) -> list[Submission]:
    return [
        known
        for known in stage.submissions.values()
        if known.step.run in runs and stage.work.outcome(known) == "active"
    ]


async def _create_anew(stage: Stage, advice: re.Match) -> None:
    await stage.work.delete(stage.latest(stage.scenario.steps[advice[1]]))
    await _start_again(stage, advice)


async def _start_all_tasks(stage: Stage, _advice: re.Match) -> None:
    for submission in _active(stage, {RUN}):
        await stage.work.delete(submission)
    stage.current.pop(stage.scenario.test, None)  # so that it follows as it did the first time
    await stage.work.submit(stage.scenario.deploy, by_repair=True)


async def _set_aside(stage: Stage, command: str, hold: str) -> None:
    """Note the waiters that a command has removed. A tool must not retry them meanwhile."""
    for step in stage.scenario.steps.values():
        if step.name in command:
            stage.set_aside[step] = hold
            if stage.scenario["work"] == "tool":
                await stage.work.delete(stage.latest(step))


async def bring_back(stage: Stage, lock: Document) -> None:
    """Resume the waiters that were removed for a hold, once that has ended."""
    holders = {lease["holder"] for lease in lock["holders"]}
    for step in [step for step, hold in stage.set_aside.items() if hold not in holders]:
        del stage.set_aside[step]
        stage.record(f"user brings {step.name} back")
        if stage.scenario["work"] == "tool":
            await stage.work.submit(step, by_repair=True)
        else:
            await stage.api.request("PATCH", "Job", step.name, {"spec": {"suspend": False}})


async def _run(stage: Stage, command: str) -> CompletedProcess:
    """Run the commands of a line until one fails, and return the result of the last."""
    for part in command.split(" && "):
        match part.split():
            case ["koncli", _, "resume", *_]:
                stage.record(Resumed())  # before the command, because a waiter may start before it returns
        if (done := await stage.execute(part)).returncode:
            break
    return done


async def _raise_quota(stage: Stage, _advice: re.Match) -> None:
    await stage.api.request("PATCH", "ResourceQuota", "room", {"spec": {"hard": None}})


async def _push_image(stage: Stage, _advice: re.Match) -> None:
    stage.apps.fix()


IN_WORDS: Final = {
    r"start (\w+-v\d)\S* again; it has no Job": _start_again,
    r"apply the manifest of job/(\w+-v\d)(?: again|, or correct)": _start_again,
    r"apply the missing Jobs of job\[step=(\w+-v\d)": _start_again,
    r"replace job/(\w+-v\d) with a corrected Job": _create_anew,
    r"delete job/(\w+-v\d), and apply its manifest again": _create_anew,
    r"start all tasks of the run again": _start_all_tasks,
    r"start the work that is missing|create job/": start_missing,
    r"end the Jobs that still wait for it": _end_superseded,
    r"raise the quota": _raise_quota,
    r"create what the pod lacks": _push_image,
}
"""The advice that a user can follow although no command does it."""


async def execute(stage: Stage, repair: Document) -> Finding | None:
    """Return a finding if the repair cannot be executed."""
    stage.record(Interference(f"follows the advice: {repair['text']}"))
    if command := repair.get("command"):
        done = await _run(stage, command)
        if done.returncode or "nothing to do" in done.stderr:
            said = " ".join(f"{done.stdout} {done.stderr}".split())
            return Finding(5, "repair-refused", f"`{command}` exits with {done.returncode}: {said}")
        if until := re.search(r"when the hold (\S+) has ended", repair["text"]):
            await _set_aside(stage, command, until[1])
    for pattern, follow in IN_WORDS.items():
        if advice := re.search(pattern, repair["text"]):
            await follow(stage, advice)
            return None
    return None if command else Finding(5, "repair-impossible", f"no command does this: {repair['text']}")
