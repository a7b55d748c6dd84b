"""Plays one scenario, one action at a time, and judges its end by rule 6."""

import asyncio
import time
from typing import TYPE_CHECKING

from tests.e2e.scenarios import causes
from tests.e2e.scenarios.events import NoTargetError
from tests.e2e.scenarios.metrics import alerts_met
from tests.e2e.scenarios.on_call import STALL, OnCall
from tests.e2e.scenarios.rest import DeadEndError, settle
from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import Finding, Superseded

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from tests.e2e.scenarios.metrics import Metrics
    from tests.e2e.scenarios.rest import Pace
    from tests.e2e.scenarios.stage import Stage
    from tests.e2e.scenarios.steps import Step


class Director:
    """`outage` returns when the installation has had the scenario's outage."""

    def __init__(self, stage: Stage, metrics: Metrics, pace: Pace, outage: Callable[[], Awaitable[None]]) -> None:
        self._stage, self._scenario = stage, stage.scenario
        self._metrics, self._pace, self._outage = metrics, pace, outage
        self._scrapes: list[dict[str, float]] = []
        self._on_call = OnCall(stage)
        self._settled_at = 0.0
        self._has_deadlocked = False
        self.has_missed_event = False

    async def play(self) -> None:
        try:
            await self._play()
        except DeadEndError as error:
            self._stage.timeline.add(error.finding)

    async def _play(self) -> None:
        await self._plant()
        if not await self._finish():
            return
        await self._judge_end()
        if event := self._scenario.traits.after:
            await self._cause(event)
            if await self._finish():
                await self._judge_end()

    # ---- the script

    async def _plant(self) -> None:
        """Start the runs, and cause the event and the outage while the chosen step works.

        The newer rivals come as early as they can without ending the step before that.
        """
        stage, scenario = self._stage, self._scenario
        ends_step = scenario.on_conflict == "Replace" or scenario["app"] == "no-image"
        await self._cause(scenario.traits.before)
        await self._submit([*scenario.older, scenario.deploy])
        if not ends_step:
            first = scenario.chosen if scenario.on_conflict == "KeepNewest" else scenario.deploy
            await self._proceed(lambda: self._has_begun(first))
            await self._submit(scenario.newer)
        await self._proceed(lambda: self._has_begun(scenario.chosen))
        await self._cause(scenario.traits.during)
        if scenario.traits.outage:
            await self._outage()
            if scenario["outage"] == "data-loss":
                self._on_call.forgotten.update(causes.vanished(stage))
            await stage.await_redis()
            stage.record(f"the installation has recovered from: {scenario['outage']}")
            await self._settle()
        if ends_step:
            await self._proceed(lambda: self._works(scenario.chosen) and 0 in stage.apps.next_exits().values())
            await self._submit(scenario.newer)

    async def _cause(self, event: Callable | None) -> None:
        if event:
            try:
                await event(self._stage)
            except NoTargetError:
                self.has_missed_event = True
                self._stage.record("nothing is left that the event could hit")
            await self._settle()

    async def _submit(self, steps: Iterable[Step]) -> None:
        for step in steps:
            await self._stage.work.submit(step)
            await self._settle()

    async def _proceed(self, is_reached: Callable[[], bool] = lambda: False) -> None:
        """Let the pipeline, the tool and the apps act, until a point is reached or none of them can."""
        while True:
            if self._is_test_due():
                await self._submit([self._scenario.test])
            elif await self._stage.work.act() or (not is_reached() and self._stage.apps.act()):
                await self._settle()
            else:
                return

    async def _settle(self) -> None:
        await settle(self._stage)
        self._settled_at = self._stage.changed_at
        self._has_deadlocked |= not self._stage.apps.working and causes.has_waiter_in_the_way(self._stage)
        if self._scenario.traits.is_healthy:
            self._scrapes.append(await self._metrics.of({self._stage.namespace, self._stage.host}))
        await self._pace.turn()

    def _works(self, step: Step) -> bool:
        return any(attempt.step == step for attempt in self._stage.apps.working)

    def _has_begun(self, step: Step) -> bool:
        submission = self._stage.latest(step)
        return self._works(step) or (submission is not None and self._stage.work.outcome(submission) != "active")

    def _is_test_due(self) -> bool:
        stage, scenario = self._stage, self._scenario
        if stage.latest(scenario.test) or stage.is_given_up:
            return False
        outcome = stage.work.outcome(stage.latest(scenario.deploy))
        if scenario["created"] == "together" or outcome == "succeeded":
            return True
        return outcome != "active" and stage.phases().get(scenario.deploy.arrives_at) == "Open"

    def _is_finished(self) -> bool:
        stage = self._stage
        if stage.living_pods() or any(stage.work.outcome(known) == "active" for known in stage.submissions.values()):
            return False
        dropped = causes.superseded_runs(stage) | ({RUN} if stage.is_given_up else set())
        steps = self._scenario.steps.values()
        return all(step.run in dropped or stage.phases().get(step.ends_with) == "Open" for step in steps)

    async def _finish(self) -> bool:
        """Play to the end, with the repairs that `koncli explain` prints. Return False if they do not get there."""
        while not self._on_call.has_given_up:
            await self._proceed()
            if self._is_finished():
                return True
            await self._on_call.attend()
            if self._settled_at != self._stage.changed_at:
                await self._settle()
        return False

    # ---- rule 6

    async def _judge_end(self) -> None:
        stage = self._stage
        deadline = time.monotonic() + STALL
        while left := [entry["holder"] for lock in await stage.locks() for entry in lock["holders"] + lock["waiters"]]:
            if time.monotonic() > deadline:
                stage.timeline.add(Finding(6, "held-at-end", f"all work has ended, and the locks list {left}"))
                break
            await asyncio.sleep(2)
        explained = await self._on_call.explain()
        if self._scenario.traits.is_healthy:
            for cause in explained:
                if cause["needsAction"]:
                    check = "superseded-needs-action" if stage.timeline.of(Superseded) else "false-cause"
                    stage.timeline.add(Finding(6, check, cause["text"]))
            assert any(self._scrapes), "the controller has no metrics of this scenario"
            check = "alert-after-superseded" if stage.timeline.of(Superseded) else "alert"
            for alert in await asyncio.to_thread(alerts_met, self._scrapes):
                # Guarantee "Stalled waits produce Events and alerts": "does not become ready within 15 minutes"
                # Each Job is without a ready pod at first, and `alerts_met` ignores for how long.
                if alert == "KonductorWaitStalled":
                    continue
                # Guarantee "Stalled waits produce Events and alerts": "Each alert fires in its incident"
                # A waiter that has the room of a hold's next pod is the incident of this alert.
                if alert != "KonductorDeadlock" or not self._has_deadlocked:
                    stage.timeline.add(Finding(6, check, f"a healthy scenario has met the condition of {alert}"))
