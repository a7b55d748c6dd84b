"""The stored outcome of a deleted Job explains the wait, in the Event, in `explain` and in the alerts' metrics."""

import pytest

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.observability.condition_waits import longest_waits
from konductor_core.flows.reading import gated_pods
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import create, owned_by, revision
from tests.controller.wiring.waiting.shop import job, restart_controller, set_job, starts

__all__ = ["_without_sockets"]

pytestmark = [pytest.mark.skipping_loop, pytest.mark.parametrize("wait_for", ["job/migrate", "job[stage=migrate]"])]

MIGRATE = {"run": "v2", "labels": {"stage": "migrate"}}
LONG = 120
"""Seconds after which a replica knows a deleted Job only by its stored outcome."""


async def waiting_release(world, wait_for, **migration):
    """Start the migration of the release v2, and let a pod of that release wait for it."""
    await Replica(world).lead()
    template = {"metadata": {"annotations": {"konductor.io/wait-for": wait_for, "konductor.io/run": "v2"}}}
    create(world, ObjectRef("Deployment", "etl", "web"), {"spec": {"template": template}})
    await job(world, "Running", **MIGRATE | migration)
    assert not await starts(world, "p", revision(world, "Deployment", 2), wait_for=wait_for, run="v2")


def reports(world):
    """Return the pod's last Event, the text of `explain`, and the states in the metric of the alerts."""
    (note,) = world.k.driver.run(gated_pods.read("etl"))
    waits = longest_waits(world.cache.pods.items, {ObjectRef("Pod", "etl", "p"): note.unmet}, {}, wall_clock_ms())
    return world.events()[-1], str(world.k.explain("p").to_dict()), [series.state for series in waits]


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_failed_job_has_still_failed_after_its_deletion(world, wait_for, restarts):
    await waiting_release(world, wait_for)
    await job(world, "Failed", None, **MIGRATE)
    if restarts:
        await restart_controller(world)
    await world.wait(LONG)
    event, explanation, states = reports(world)
    assert (event["reason"], states) == ("WaitBlocked", ["failed"])
    for text in (event["message"], explanation):
        assert ("Failed, and deleted since" in text, "apply a corrected Job" in text) == (True, True), text
    assert [word for word in ("name is wrong", "logs", "rerun") if word in explanation] == []
    await job(world, "Complete", uid="corrected", **MIGRATE)
    assert not is_gated(world)


async def test_a_job_that_was_deleted_while_no_controller_ran_is_not_called_missing(world, wait_for):
    await waiting_release(world, wait_for)
    await restart_controller(world, lambda: set_job(world, None))
    await world.wait(25)
    event, explanation, states = reports(world)
    assert (event["reason"], states) == ("WaitBlocked", ["failed"])
    for text in (event["message"], explanation):
        assert ("before a controller saw its end" in text, "ttlSecondsAfterFinished" in text) == (True, True), text
    await job(world, "Complete", uid="again", **MIGRATE)
    assert not is_gated(world)


async def test_replacing_a_running_job_is_no_warning(world, wait_for):
    await waiting_release(world, wait_for)
    await job(world, None)
    await job(world, "Running", uid="second", **MIGRATE)
    await world.wait(LONG)
    assert {event["reason"] for event in world.events()} == {"Waiting"}


async def test_the_failure_of_another_run_does_not_explain_a_missing_job(world, wait_for):
    await waiting_release(world, wait_for)
    await job(world, "Failed", None, **MIGRATE)
    assert not await starts(world, "q", revision(world, "Deployment", 3), wait_for=wait_for, run="v3")
    assert world.events()[-1]["reason"] == "Waiting"


@pytest.mark.parametrize("is_end_seen", [True, False])
async def test_the_event_and_explain_suggest_the_same_rerun_for_a_deleted_job_of_a_cron_job(
    world, wait_for, is_end_seen
):
    name = "migrate-29971863"
    of_cron_job = {"name": name, "patch": owned_by("CronJob", "migrate"), **MIGRATE}
    await waiting_release(world, wait_for.replace("job/migrate", f"job/{name}"), **of_cron_job)
    if is_end_seen:
        await job(world, "Failed", None, **of_cron_job)
    else:
        await restart_controller(world, lambda: set_job(world, None, name))
    await world.wait(LONG)
    event, explanation, _ = reports(world)
    for text in (event["message"], explanation):
        assert (f"koncli rerun job/{name} -n etl" in text, "apply " in text) == (True, False), text
