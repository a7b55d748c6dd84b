"""Rule 5: executes a repair that `koncli explain` prints, as a user would."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from tests.e2e.scenarios.causes import superseded_runs, vanished
from tests.e2e.scenarios.timeline import Finding, Interference

if TYPE_CHECKING:
    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.stage import Stage


async def _start_again(stage: Stage, advice: re.Match) -> None:
    await stage.work.submit(stage.scenario.steps[advice[1]], by_repair=True)


async def start_missing(stage: Stage, _advice: re.Match | None = None) -> None:
    for submission in vanished(stage):
        await stage.work.submit(submission.step, by_repair=True)


async def _end_superseded(stage: Stage, _advice: re.Match) -> None:
    for submission in list(stage.submissions.values()):
        if submission.step.run in superseded_runs(stage) and stage.work.outcome(submission) == "active":
            await stage.work.delete(submission)


async def _raise_quota(stage: Stage, _advice: re.Match) -> None:
    await stage.api.request("PATCH", "ResourceQuota", "room", {"spec": {"hard": None}})


async def _push_image(stage: Stage, _advice: re.Match) -> None:
    stage.apps.fix()


IN_WORDS: Final = {
    r"start (\w+-v\d)\S* again; it has no Job": _start_again,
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
        done = await stage.execute(command)
        if done.returncode or "nothing to do" in done.stderr:
            said = " ".join(f"{done.stdout} {done.stderr}".split())
            return Finding(5, "repair-refused", f"`{command}` exits with {done.returncode}: {said}")
    for pattern, follow in IN_WORDS.items():
        if advice := re.search(pattern, repair["text"]):
            await follow(stage, advice)
            return None
    return None if command else Finding(5, "repair-impossible", f"no command does this: {repair['text']}")
