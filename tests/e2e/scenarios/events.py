"""What users and administrators do to one scenario. table.py says when."""

import asyncio
from typing import TYPE_CHECKING, Final

from tests.e2e.generated_jobs import jobs
from tests.e2e.scenarios import network, pods
from tests.e2e.scenarios.rest import settle
from tests.e2e.scenarios.steps import RUN
from tests.e2e.scenarios.timeline import Finding, Interference, Overdue, Reset, Revoked, SpecChanged, Suspended

if TYPE_CHECKING:
    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.stage import Stage
    from tests.e2e.scenarios.timeline import Submission

MAX_HOLD: Final = 20
"""Seconds. The limit is raised again before the next holder reaches it."""
CUT_OFF: Final = 75
"""Seconds for which a holder cannot renew. The locks have a TTL of a minute."""


class NoTargetError(Exception):
    """The run has ended before the event, for example because it was superseded."""


def _target(stage: Stage) -> tuple[Submission, Document]:
    """Return the chosen step, else the other one, with the pod that has got furthest."""
    for step in (stage.scenario.chosen, stage.scenario.deploy, stage.scenario.test):
        submission = stage.latest(step)
        if submission and (active := list(filter(jobs.is_active, stage.pods_of(submission)))):
            return submission, max(active, key=lambda pod: (pods.is_granted(pod), not stage.is_waiting(pod)))
    raise NoTargetError


async def evict(stage: Stage) -> None:
    name = pods.name(_target(stage)[1])
    stage.record(Interference(f"evicts {name}"))
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    await stage.api.request("POST", "Pod", f"{name}/eviction", eviction)


async def suspend_and_resume(stage: Stage) -> None:
    submission, _ = _target(stage)
    stage.record(Suspended(submission))
    await stage.api.request("PATCH", "Job", submission.step.name, {"spec": {"suspend": True}})
    await settle(stage)
    stage.record(f"user resumes {submission.step.name}")
    await stage.api.request("PATCH", "Job", submission.step.name, {"spec": {"suspend": False}})


async def delete_step(stage: Stage) -> None:
    await stage.work.delete(_target(stage)[0])


async def replace_step(stage: Stage) -> None:
    """Do what `kubectl replace --force` does, or clear a task."""
    submission, _ = _target(stage)
    await stage.work.delete(submission)
    await stage.work.submit(submission.step)


async def delete_work(stage: Stage) -> None:
    for step in (stage.scenario.test, stage.scenario.deploy):
        if submission := stage.latest(step):
            await stage.work.delete(submission)
    await settle(stage)


async def delete_run(stage: Stage) -> None:
    """Give the run up: delete its work, and the keys of its barriers."""
    stage.is_given_up = True
    await delete_work(stage)
    for barrier in sorted({stage.scenario.deploy.arrives_at, stage.scenario.test.arrives_at}):
        await stage.execute(f"koncli delete {barrier} -n {stage.namespace}")


async def repeat_run(stage: Stage) -> None:
    """Roll back: apply the run again after its rivals. If it had not got through, reset its objects first."""
    scenario = stage.scenario
    stage.apps.fix()
    await delete_work(stage)
    if stage.phases().get(scenario.test.ends_with) != "Open":
        latches = [latch for latch in stage.phases() if latch.endswith(f"/{RUN}") or latch == scenario.test.waits_for]
        for target in [scenario.lock, *sorted(latches)]:
            assert await stage.koncli("reset", target) == 0
        await settle(stage)
        stage.record(Reset())
    stage.is_given_up = False
    stage.current.pop(scenario.test, None)  # so that it follows as it did the first time
    await stage.work.submit(scenario.deploy)


async def expire_awaited_job(stage: Stage) -> None:
    """Run `test` again, and let its Job make its pod only after the successful `deploy` is gone."""
    deploy, test = stage.latest(stage.scenario.deploy), stage.latest(stage.scenario.test)
    if not all(job and stage.work.outcome(job) == "succeeded" for job in (deploy, test)):
        raise NoTargetError
    await stage.work.delete(test)
    await stage.work.submit(test.step, is_suspended=True)
    await settle(stage)
    await stage.work.expire(deploy)
    await stage.api.request("PATCH", "Job", test.step.name, {"spec": {"suspend": False}})


async def pause(stage: Stage) -> None:
    """The pause lasts until `koncli explain` advises to end it."""
    assert await stage.koncli("pause", stage.scenario.lock, "--reason", "maintenance") == 0


async def change_spec(stage: Stage) -> None:
    traits = stage.scenario.traits
    stage.record(SpecChanged(traits.lock_spec | traits.changed_spec))
    await stage.host_api.request("PATCH", traits.lock_kind, "staging", {"spec": traits.changed_spec})


async def replace_lock(stage: Stage) -> None:
    lock = stage.manifests.lock()
    await stage.host_api.request("DELETE", lock["kind"], "staging")
    await stage.create(lock)
    await stage.await_status(lock)
    stage.record("user has deleted the lock, and applied it again")


async def _lease_of_target(stage: Stage) -> tuple[str, Document]:
    name = pods.name(_target(stage)[1])
    lease = next((lease for lease in (await stage.locks())[0]["holders"] if name in pods.named_in([lease])), None)
    if lease is None:
        raise NoTargetError
    return name, lease


async def pause_slot(stage: Stage) -> None:
    """Pause the slot that the step uses, until `koncli explain` advises to resume it."""
    slot = (await _lease_of_target(stage))[1]["slots"][0]
    assert await stage.koncli("pause", stage.scenario.lock, "--slot", slot, "--reason", "maintenance") == 0


async def exceed_max_hold(stage: Stage) -> None:
    """Let all present holders, and none after them, keep the lock for longer than its `maxHold`."""

    async def limit(max_hold: str) -> None:
        spec = {"spec": {"maxHold": max_hold}}
        await stage.host_api.request("PATCH", stage.scenario.traits.lock_kind, "staging", spec)

    overdue = pods.named_in((await stage.locks())[0]["holders"])
    hung = {attempt for attempt in stage.apps.working if attempt.pod in overdue}
    if not hung:
        raise NoTargetError
    await asyncio.sleep(MAX_HOLD)
    stage.record(Overdue(overdue))
    await limit(f"{MAX_HOLD}s")
    if not await stage.until(lambda: hung <= stage.apps.signalled):
        for attempt in hung - stage.apps.signalled:
            stage.record(Finding(1, "not-stopped", f"maxHold has not stopped {attempt.pod}"))
    await limit("2h")


async def revoke_lease(stage: Stage) -> None:
    """End a lease behind its holder's back."""
    name, lease = await _lease_of_target(stage)
    revoked = pods.named_in([lease])
    losers = {attempt for attempt in stage.apps.working if attempt.pod in revoked}
    losers = {attempt for attempt in losers if stage.scenario.is_stopped_after_loss(attempt.step)}
    stage.record(Revoked(revoked))
    assert await stage.koncli("force-release", stage.scenario.lock, lease["holder"]) == 0
    if not await stage.until(lambda: losers <= stage.apps.signalled):
        stage.record(Finding(1, "not-stopped", f"on-lost has not stopped {name}"))


async def cut_off_holder(stage: Stage) -> None:
    """Keep a working pod from Redis for longer than its TTL, as a new network policy does."""
    await _cut_off(stage)
    await asyncio.sleep(CUT_OFF)


async def cut_off_node(stage: Stage) -> None:
    """Show Redis and the API what they see of a node that is cut off: no renewal, and an evicted pod that works on.

    The cluster may have only one node, so this concerns only one pod. Its app ignores the eviction's signal.
    """
    name = await _cut_off(stage)
    stage.record(Interference(f"evicts {name}"))
    await stage.api.request("DELETE", "Pod", name)
    await asyncio.sleep(CUT_OFF)


async def _cut_off(stage: Stage) -> str:
    name, _ = await _lease_of_target(stage)
    if all(attempt.pod != name for attempt in stage.apps.working):
        raise NoTargetError
    await network.cut_off(stage, name, CUT_OFF)
    stage.record(f"{name} is cut off from Redis for {CUT_OFF} s")
    return name


async def fail_barrier(stage: Stage) -> None:
    """Fail the run's last barrier, as its timeout would."""
    barrier = stage.scenario.test.ends_with
    if stage.phases().get(barrier) == "Open":
        raise NoTargetError
    assert await stage.koncli("fail", barrier, "--reason", "too late") == 0
