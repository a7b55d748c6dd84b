"""Selectors, `=Finished` and status fields under a whole replica."""

import pytest

from konductor_core.controller.pods.waiting.wait_for.evaluator import RETRY_SECONDS
from konductor_core.pods.annotations import STOPPED, SUPERSEDED
from konductor_core.rules.schedules import BY_HAND, SCHEDULED
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import NEW_IMAGE, SOON, create, owned_by, revision
from tests.controller.wiring.waiting.shop import database, job, restart_controller, starts
from tests.controller.wiring.world import merged

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

EXTRACTS = "job[stage=extract,team=data]"
TONIGHT = "2027-01-14"
LABELS = {"stage": "extract", "team": "data"}


async def extract(world, name, *states, **more):
    await job(world, *states, name=name, labels=LABELS, **more)


async def test_only_the_jobs_with_all_labels_and_of_the_run_count(world):
    await Replica(world).lead()
    await extract(world, "monday", "Failed", run="monday")
    await extract(world, "no-run", "Complete")
    await job(world, "Complete", name="other-team", labels={"stage": "extract"}, run="tuesday")
    assert not await starts(world, wait_for=f"{EXTRACTS}:2", run="tuesday")
    for name, state in (("a", "Complete"), ("b", "Running"), ("c", "Running"), ("b", "Complete"), ("c", "Failed")):
        await extract(world, name, state, run="tuesday")
        assert is_gated(world)
    assert "c is Failed, 2/3 Jobs complete" in world.events()[-1]["message"]
    await extract(world, "c", "Complete", uid="corrected", run="tuesday")
    assert not is_gated(world)


@pytest.mark.parametrize("end", ["failed", "stopped"])
@pytest.mark.parametrize("is_corrected", [False, True])
async def test_the_pod_does_not_start_between_a_jobs_deletion_and_its_correction(world, end, is_corrected):
    await Replica(world).lead()
    await extract(world, "a", "Complete")
    if end == "stopped":
        stopped = {"metadata": {"annotations": {STOPPED: SUPERSEDED}}}
        world.add_pod("b-1", owned_by("Job", "b"), stopped, phase="Succeeded", acquire_mutex="m")
    await extract(world, "b", "Failed" if end == "failed" else "Complete")
    assert not await starts(world, wait_for=EXTRACTS)
    await extract(world, "b", None)
    assert is_gated(world)
    if is_corrected:
        await extract(world, "b", "Running", uid="corrected")
    await world.wait(2 * RETRY_SECONDS)
    assert is_gated(world) == is_corrected


async def test_jobs_count_that_were_deleted_one_by_one_as_they_succeeded(world):
    await Replica(world).lead()
    await starts(world, wait_for=f"{EXTRACTS}:3")
    for name in "abc":
        await world.wait(100)
        assert is_gated(world)
        await extract(world, name, "Complete", None)
    assert not is_gated(world)


async def test_a_revision_remembers_a_selector_as_it_does_a_named_job(world):
    await Replica(world).lead()
    old, waits = revision(world, "Deployment", 1), {"wait_for": f"{EXTRACTS}:2", "run": "v1"}
    for name in "ab":
        await extract(world, name, "Complete", run="v1")
    assert await starts(world, "first", old, **waits)
    await extract(world, "a", None)
    assert await starts(world, "same-run", revision(world, "Deployment", 2, NEW_IMAGE), **waits)
    await extract(world, "c", "Running", run="v1")
    assert not await starts(world, "overruled", revision(world, "Deployment", 3, NEW_IMAGE), **waits)
    assert await starts(world, "replacement", old, wait_for="job[team=data,stage=extract]:2", run="v1")


async def test_a_job_that_loses_its_label_no_longer_counts(world):
    await Replica(world).lead()
    await extract(world, "a", "Complete")
    await extract(world, "b", "Failed")
    await starts(world, wait_for=EXTRACTS)
    await job(world, "Failed", name="b", labels={"stage": "given-up"})
    assert not is_gated(world)


async def test_the_jobs_of_another_namespace_are_not_selected_without_its_consent(world):
    await Replica(world).lead()
    assert not await starts(world, wait_for=f"warehouse/{EXTRACTS}")
    assert "gates-from" in world.events()[0]["message"]


@pytest.mark.parametrize("states", [("Failed",), ("Complete",), ("Failed", None)])
async def test_any_end_finishes_a_job(world, states):
    await Replica(world).lead()
    await job(world, "Running")
    assert not await starts(world, wait_for="job/migrate=Finished")
    await job(world, *states)
    assert not is_gated(world)


async def test_a_change_of_nothing_but_the_field_starts_the_pod_and_is_never_remembered(world):
    await Replica(world).lead()
    db, replica = ObjectRef("Pod", "etl", "db"), revision(world, "Deployment", 1)
    waits = {"wait_for": "pod/db={.status.qosClass}=Guaranteed"}
    create(world, db, {"status": {"phase": "Running", "qosClass": "Burstable"}})
    assert not await starts(world, "p", replica, **waits)
    before = world.api.objects[db]
    world.api.put(db, merged(before, {"status": {"qosClass": "Guaranteed"}}))
    await world.wait(SOON)
    assert not is_gated(world)
    world.api.put(db, before)
    assert not await starts(world, "replacement", replica, **waits)


async def test_a_selector_leaves_out_the_pods_own_job_and_its_earlier_attempts(world):
    await Replica(world).lead()
    await night(world, "report-1", "Failed")
    await night(world, "report-again", "Running")
    assert not await starts(world, "p", owned_by("Job", "report-again"), wait_for=f"{EXTRACTS}:1", run=TONIGHT)
    await night(world, "orders-1", "Complete")
    assert not is_gated(world)


async def night(world, name, *states, by_hand=False, **more):
    """Make tonight's Job of the CronJob with which the name begins. In UTC, the next day has begun."""
    cron_job = name.partition("-")[0]
    spec = {"schedule": "0 21 * * *", "timeZone": "Pacific/Honolulu"}
    create(world, ObjectRef("CronJob", "etl", cron_job), {"spec": spec})
    annotations = {BY_HAND: "manual"} if by_hand else {SCHEDULED: f"{TONIGHT}T21:00:00-10:00"}
    patch = merged(owned_by("CronJob", cron_job), {"metadata": {"annotations": annotations}})
    await extract(world, name, *states, patch=patch, run="$(scheduled:%Y-%m-%d)", **more)


@pytest.mark.parametrize("wait_for", [EXTRACTS, "job/orders-now"])
async def test_a_job_made_by_hand_has_the_run_of_its_pods(world, wait_for):
    await Replica(world).lead()
    await night(world, "orders-now", "Complete", by_hand=True)
    assert not await starts(world, "in-utc", wait_for=wait_for, run="2027-01-15")
    assert await starts(world, wait_for=wait_for, run=TONIGHT)


@pytest.mark.parametrize("by_hand", [False, True])
@pytest.mark.parametrize(
    "first, repeat, more, count, is_met",
    [
        (["Complete"], ["Complete"], {}, 2, False),
        (["Complete", None], ["Complete"], {}, 2, False),
        (["Complete"], ["Complete"], {"arrival_id": "second"}, 2, True),
        (["Complete"], ["Running"], {}, 1, False),
        (["Running"], ["Complete"], {}, 1, False),
        (["Complete"], ["Failed"], {}, 1, False),
        (["Complete"], ["Failed", None], {}, 1, True),
        (["Complete", None], ["Running", None], {}, 1, False),
        (["Failed"], ["Complete"], {}, 1, True),
        (["Failed"], ["Complete", None], {}, 1, True),
    ],
    ids=str,
)
async def test_the_attempts_of_one_night_count_once(world, by_hand, *, first, repeat, more, count, is_met):
    await Replica(world).lead()
    await starts(world, wait_for=f"{EXTRACTS}:{count}, deployment/db", run=TONIGHT)
    await night(world, "orders-1", *first)
    await night(world, "orders-again", *repeat, by_hand=by_hand, **more)
    await restart_controller(world)
    await database(world, is_ready=True)
    await world.wait(2 * RETRY_SECONDS)
    assert is_gated(world) != is_met
