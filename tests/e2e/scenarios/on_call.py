"""The user on call, who judges rules 4 and 5: asks `koncli explain` why a scenario stands still, and repairs it."""

import asyncio
import time
from typing import TYPE_CHECKING, Final

from tests.e2e.scenarios import causes, repairs
from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import Attempt, Finding, Reset

if TYPE_CHECKING:
    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.causes import Planted
    from tests.e2e.scenarios.stage import Stage
    from tests.e2e.scenarios.timeline import Submission

STALL: Final = 35
"""Seconds without a change after which Konductor has had its time. Its slowest reaction is a heartbeat, of 25 s."""
REPAIRS_MOST: Final = 8


class OnCall:
    """`forgotten` is the work that had vanished when Redis lost its data."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._tried: list[tuple[Document, int]] = []
        self._unnamed: set[Planted] = set()
        self.forgotten: set[Submission] = set()
        self.has_given_up = False

    async def explain(self) -> list[Document]:
        """Return the causes, without superseded work for which nothing waits. That must need no action."""
        stage, relevant = self._stage, []
        superseded = causes.superseded_runs(stage)
        idle = superseded - {stage.step_of(pod).run for pod in stage.living_pods()}
        latches = {
            latch
            for step in stage.scenario.steps.values()
            if step.run in idle
            for latch in (step.arrives_at, step.waits_for)
        }
        for cause in (await stage.ask(stage.namespace, "explain"))["causes"]:
            is_over = cause["type"] in {"failed", "stopped", "superseded"} and all(
                victim["failed"] for victim in cause["blocks"]
            )
            if cause["object"] not in latches or not is_over:
                relevant.append(cause)
            elif cause["needsAction"] and not any(plant.is_named_by(cause) for plant in causes.beside_losers(stage)):
                finding = Finding(6, "superseded-needs-action", cause["text"])
                if finding not in stage.timeline.facts:
                    stage.timeline.add(finding)
        return relevant

    async def attend(self) -> None:
        """Look once. What is wrong becomes a finding only when Konductor has had its time."""
        stage = self._stage
        changed_at = stage.changed_at
        lock = (await stage.locks())[0]
        await repairs.bring_back(stage, lock)
        planted = list(causes.planted(stage, lock))
        explained = [cause for cause in await self.explain() if not _is_set_aside(stage, cause)]
        if changed_at != stage.changed_at:
            return
        finding = await self._respond(planted, explained)
        if finding and time.monotonic() < changed_at + STALL:
            await asyncio.sleep(4)
        elif finding:
            stage.timeline.add(_shown(explained))
            stage.timeline.add(finding)
            # The repair for a wrong cause gets its chance, too.
            self.has_given_up = finding.rule == 5 or not _repairs(explained) or self._unnamed >= set(planted)
            self._unnamed.update(planted)

    async def _respond(self, planted: list[Planted], explained: list[Document]) -> Finding | None:
        stage = self._stage
        if not planted:
            return Finding(4, "stuck", "the scenario does not finish, and nothing that was planted is in the way")
        named = {plant.kind for plant in planted if plant in self._unnamed or any(map(plant.is_named_by, explained))}
        if named and _repairs(explained):
            return await self._repair(explained, named, lacks_room=planted[-1].kind == "room")
        # Guarantee "Older work never displaces newer": "work that is older than the newest request cannot acquire the
        # mutex"
        # So failed work that a newer run has outdated cannot be repaired.
        if (
            named
            and causes.is_outdated(stage)
            and "a newer run has taken over" in _shown(explained)
            and not stage.is_given_up
        ):
            stage.record(_shown(explained) + "\nuser gives the run up")
            stage.is_given_up = True
            stage.apps.fix()
            return None
        is_app_stuck = any(plant.kind in {"hang", "image"} for plant in planted)
        if is_app_stuck and (named or not causes.has_traceable_wait(stage)):
            stage.record(_shown(explained) + "\nuser finds the app, and lets it go on")
            stage.apps.fix()
            stage.apps.hanging.clear()
            return None
        # Guarantee "The controller restores lost data": "a barrier or wait group may no longer report a failed Job or
        # pod that has since been deleted."
        if self.forgotten.intersection(causes.vanished(stage)):
            stage.record(_shown(explained) + "\nuser starts the work again that Redis has forgotten")
            stage.apps.fix()
            await repairs.start_missing(stage)
            return None
        return _without_repair(planted, named)

    async def _repair(self, explained: list[Document], named: set[str], *, lacks_room: bool) -> Finding | None:
        """Execute the first repair, unless the run has got no further since it was last executed."""
        stage, offered = self._stage, _repairs(explained)
        progress = sum(attempt.step.run == RUN for attempt in stage.timeline.of(Attempt))
        progress += len(stage.timeline.of(Reset))
        # A repair that was executed while the app was still broken may help once the app is fixed.
        blames_app = bool(named & {"hang", "image", "failure", "lost-hold"})
        if blames_app or stage.apps.is_fixed:
            progress += 1
        untried = [repair for repair in offered if (repair, progress) not in self._tried]
        # Work that a repair has started may lack room. Then the next repair is the one that has to help.
        if lacks_room and not untried:
            return Finding(4, "unnamed-room", "explain has no repair that makes room")
        if (offered[0] not in untried and not lacks_room) or len(self._tried) >= REPAIRS_MOST:
            return Finding(5, "repair-in-vain", f"explain repeats what has not helped: {offered[0]['text']}")
        self._tried.append((untried[0], progress))
        stage.timeline.add(_shown(explained))
        if blames_app:
            stage.apps.fix()
        if refusal := await repairs.execute(stage, untried[0]):
            stage.timeline.add(refusal)
            self.has_given_up = True
        return None


def _without_repair(planted: list[Planted], named: set[str]) -> Finding:
    if named:
        return Finding(5, "no-repair", f"explain has no repair for: {', '.join(sorted(named))}")
    return Finding(4, f"unnamed-{planted[0].kind}", f"explain does not name the planted cause: {planted[0].kind}")


def _is_set_aside(stage: Stage, cause: Document) -> bool:
    """Tell whether a cause is a task that the user has deleted on advice, and will start again."""
    return cause["type"] == "failed" and any(cause["object"] == step.arrives_at for step in stage.set_aside)


def _repairs(explained: list[Document]) -> list[Document]:
    return [remedy for cause in explained for remedy in cause["remedies"] if remedy["type"] == "repair"]


def _shown(explained: list[Document]) -> str:
    lines = ["koncli explain:" if explained else "koncli explain has no cause"]
    for cause in explained:
        lines.append(f"{cause['type']}: {cause['text']}")
        lines += [f"  {remedy['type']}: {remedy.get('command') or remedy['text']}" for remedy in cause["remedies"]]
    return "\n".join(lines)
