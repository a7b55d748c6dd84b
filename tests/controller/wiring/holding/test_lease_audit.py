"""A lost lease is acted on although no event reports it any more, and a lease that a pod gave up is no loss."""

import pytest

from konductor_core.controller.pods.holding.lease_audit import RESTORE_RETRY_S, STATUS_DELAY_S, LeaseAuditor
from konductor_core.controller.pods.holding.lost_leases import LostLeaseHandler
from konductor_core.controller.pods.releasing.early_releases import EarlyReleaseRecorder
from konductor_core.flows.acquisition.leases import lost_detail
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.values.process import Owner
from tests.controller.wiring.world import DELETING, containers, ref

pytestmark = pytest.mark.skipping_loop

M, KEY = "mutex/m", "mutex/keyed/a"
LATER = STATUS_DELAY_S + 1
NOT_STARTED = {"waiting": {"reason": "PodInitializing"}}


async def lead(world):
    releases = world.start(EarlyReleaseRecorder(world.cache, world.api, world.store))
    part = world.start(LostLeaseHandler(world.cache, world.stopper(), world.recorder, world.nodes, releases))
    world.start(LeaseAuditor(world.cache, world.store, part))
    await world.wait(1)
    return part


def holding(world, name=M, *patches, as_holder="p", ttl_ms=10_000, **annotations):
    """Create the pod `p`, whose app runs, with a lease."""
    world.handle(name.removesuffix("/a")).define(keyed=bool(ref(name).key))
    asked = {"acquire_mutex": ref(name).target, "on_lost": "delete-pod", **annotations}
    world.add_pod("p", containers(), {"spec": {"nodeName": "n1"}}, *patches, **asked)
    return world.hold(name, as_holder, pod="p", ttl_ms=ttl_ms)


def forget_history(world, name):
    world.redis.delete(keys_of(ref(name)).events)


def causes(world):
    return [notice.message.partition(": ")[2].partition(";")[0] for notice in world.recorder]


@pytest.mark.parametrize("name", [M, KEY])
@pytest.mark.parametrize(
    "end,cause",
    [
        ("expiry", "it expired without a renewal"),
        ("force", "it was released by force, by tester"),
        ("release by name", "its keeper reports that it has ended"),
    ],
)
async def test_a_new_leader_acts_on_a_loss_in_the_history(world, name, end, cause):
    lease = holding(world, name)
    if end == "expiry":
        await world.wait(11)
    elif end == "force":
        world.handle(name).force_release("p")
    else:
        world.handle(name).release("p")
        world.handle(name).report_lost("p", lease.token, lost_detail("it has ended", "uid-p"))
    await lead(world)
    assert (causes(world), world.deleted()) == ([cause], ["uid-p"])


@pytest.mark.parametrize(
    "name,holder,annotations",
    [
        (KEY, "p", {}),
        (M, "on-n1", {"holder": "on-$(NODE_NAME)"}),
        (M, "a name of an earlier release", {}),
        (f"warehouse:{M}", "@etl/p", {"acquire_namespace": "warehouse"}),
    ],
)
async def test_a_held_lease_is_no_loss_and_its_later_end_is_one(world, name, holder, annotations):
    holding(world, name, as_holder=holder.replace(" ", "-"), ttl_ms=3_600_000, **annotations)
    part = await lead(world)
    await world.wait(LATER)
    assert world.recorder == []
    world.handle(name).force_release(holder.replace(" ", "-"))
    part.hear(ref(name).parent, world.handle(name.removesuffix("/a")).events()[-1])
    await world.wait(1)
    assert world.deleted() == ["uid-p"]


@pytest.mark.parametrize("name", [M, KEY])
@pytest.mark.parametrize(
    "patch,annotations,is_lost",
    [
        ({}, {}, True),
        ({}, {"api": "true"}, False),
        ({}, {"early_release": "true"}, False),
        (DELETING, {}, False),
        (containers(app={"terminated": {"exitCode": 0}}), {}, False),
        ({"status": {"phase": "Pending"} | containers(app=NOT_STARTED)["status"]}, {}, False),
    ],
    ids=["runs", "has the API", "releases early", "terminates", "has exited", "has not started"],
)
async def test_without_a_history_only_an_app_that_runs_on_and_cannot_release_has_lost_it(
    world, name, patch, annotations, is_lost
):
    holding(world, name, patch, **annotations)
    world.handle(name).release("p")
    forget_history(world, name)
    await lead(world)
    assert world.recorder == []
    await world.wait(LATER)
    assert causes(world) == ["Redis no longer has it"] * is_lost


async def test_the_release_of_an_earlier_pod_of_the_same_name_explains_nothing(world):
    holding(world)
    world.handle(M).release("p")
    world.hold(M, "p")
    world.handle(M).reset()
    await lead(world)
    await world.wait(LATER)
    assert world.deleted() == ["uid-p"]


@pytest.mark.parametrize("reason", ["released by its keeper", "ends before the second look", "object deleted"])
async def test_a_missing_lease_with_a_reason_is_no_loss(world, reason):
    holding(world)
    world.k.as_pod(owner=Owner("p", "uid-p")).permits(M).release("p")
    if reason != "released by its keeper":
        forget_history(world, M)
    if reason == "object deleted":
        world.handle(M).delete()
    await lead(world)
    if reason == "ends before the second look":
        world.end_pod("p")
    await world.wait(LATER)
    assert world.recorder == []


async def test_a_start_in_a_window_is_no_lease(world):
    world.handle("semaphore/s").define(1, window="1s")
    world.add_pod("p", containers(), acquire_semaphore="s", on_lost="delete-pod")
    await lead(world)
    await world.wait(LATER)
    assert world.recorder == []


async def test_nothing_is_judged_before_the_namespace_is_restored(world):
    holding(world)
    world.handle(M).force_release("p")
    world.k.driver.run(namespace_markers.unmark(world.store.system, "etl"))
    await lead(world)
    await world.wait(LATER)
    assert world.recorder == []
    world.k.driver.run(namespace_markers.mark(world.store.system, "etl"))
    await world.wait(2 * RESTORE_RETRY_S)
    assert world.deleted() == ["uid-p"]


@pytest.mark.parametrize("on_lost", ["delete-pod", "signal"])
@pytest.mark.parametrize("acquires_again", [True, False])
async def test_an_app_that_starts_after_a_reboot_without_the_acquire_container_has_lost_its_lease(
    world, on_lost, acquires_again
):
    holding(world, M, containers(app=NOT_STARTED), {"status": {"phase": "Pending"}}, on_lost=on_lost)
    await lead(world)
    await world.wait(11)
    if acquires_again:
        world.hold(M, "p")
    world.change_pod("p", containers(keeper_restarts=1))
    await world.wait(LATER)
    assert world.deleted() == ([] if acquires_again else ["uid-p"])


@pytest.mark.parametrize("is_forged", [True, False])
async def test_a_report_about_a_lease_that_no_snapshot_has_shown_is_checked(world, is_forged):
    part = await lead(world)
    lease = holding(world, KEY)
    if not is_forged:
        world.handle(KEY).release("p")
    world.handle(KEY).report_lost("p", lease.token, lost_detail("it has ended", "uid-p"))
    part.hear(ref(KEY).parent, world.handle("mutex/keyed").events()[-1])
    await world.wait(1)
    assert world.deleted() == ([] if is_forged else ["uid-p"])
