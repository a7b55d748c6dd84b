"""A pod with `acquire-for` is a holder from its acquire to its release, and at no other time."""

import pytest

from konductor_core.controller.pods.holding.lease_audit import STATUS_DELAY_S
from konductor_core.pods.annotations import ACQUIRER, KEEPER, RELEASER
from tests.controller.wiring.replica import M, Replica, _without_sockets  # noqa: F401 - a fixture
from tests.controller.wiring.world import RUNS

pytestmark = pytest.mark.skipping_loop

DONE, CRASHED = ({"terminated": {"exitCode": code}} for code in (0, 1))
LATER, BACKS_OFF = ({"waiting": {"reason": reason}} for reason in ("PodInitializing", "CrashLoopBackOff"))
STAGES = {
    "acquiring": (RUNS, LATER, LATER, LATER),
    "migrating": (DONE, RUNS, LATER, LATER),
    "crashed": (DONE, CRASHED, LATER, LATER),
    "backing off": (DONE, BACKS_OFF, LATER, LATER),
    "released": (DONE, DONE, DONE, BACKS_OFF),
    "serving": (DONE, DONE, DONE, RUNS),
    "acquiring after a reboot": (RUNS, DONE, DONE, CRASHED),
    "migrating after a reboot": (DONE, RUNS, DONE, CRASHED),
    "backing off after a reboot": (DONE, BACKS_OFF, DONE, CRASHED),
}


def add_replica(world, stage):
    *init, app = STAGES[stage]
    states = dict(zip((KEEPER, ACQUIRER, "migrate", RELEASER), (RUNS, *init), strict=True))
    containers = [{"name": name, "restartPolicy": "Always" if name == KEEPER else ""} for name in states]
    status = {
        "initContainerStatuses": [{"name": name, "state": state} for name, state in states.items()],
        "containerStatuses": [{"name": "app", "state": app}],
    }
    patch = {"spec": {"restartPolicy": "Always", "initContainers": containers}, "status": status}
    world.add_pod("p", patch, phase="Pending", acquire_mutex="m", acquire_for="migrate", start_timeout="10s")


async def holding(world, stage, **spec):
    replica = await Replica(world).lead()
    await replica.apply(M, **spec)
    add_replica(world, stage)
    world.hold(M, "p")
    await replica.notice(M)
    return replica


@pytest.mark.parametrize("stage", STAGES)
async def test_a_lost_lease_deletes_the_pod_only_between_acquire_and_release(world, stage):
    replica = await holding(world, stage)
    world.handle(M).force_release("p")
    await replica.notice(M)
    assert bool(world.deleted()) == stage.startswith(("migrating", "crashed", "backing off"))


@pytest.mark.parametrize("stage, deleted", [("migrating", ["uid-p"]), ("serving", [])])
async def test_a_new_leader_misses_the_lease_only_before_the_release(world, stage, deleted):
    world.handle(M).define()
    add_replica(world, stage)
    await Replica(world).lead()
    await world.wait(STATUS_DELAY_S)
    assert world.deleted() == deleted


@pytest.mark.parametrize("stage, deleted", [("migrating", ["uid-p"]), ("serving", [])])
@pytest.mark.parametrize("spec", [{"maxHold": "2s"}, {"onConflict": "Replace"}], ids=str)
async def test_no_stop_request_reaches_a_pod_after_its_release(world, spec, stage, deleted):
    replica = await holding(world, stage, **spec)
    world.queue(M, "new")
    await replica.notice(M)
    await world.wait(2)
    assert world.deleted() == deleted


@pytest.mark.parametrize("stage", ["migrating", "crashed", "backing off", "backing off after a reboot", "released"])
async def test_a_crashing_migration_gives_way_only_to_waiters_and_holds_until_its_pod_ends(world, stage):
    await holding(world, stage)
    await world.wait(12)
    assert world.deleted() == []
    world.queue(M, "fix")
    await world.wait(4)
    assert (bool(world.deleted()), world.holders(M)) == (stage not in {"migrating", "released"}, ["p"])
