"""A pod that cannot start is deleted after its `start-timeout`, if it holds permits that others need."""

import pytest

from konductor_core import WouldBlock
from konductor_core.controller.pods.stopping.start_timeout import StuckPodChecker
from konductor_core.flows.reading.obstacles import Obstacle
from tests.controller.wiring.world import DELETING, RUNS, containers, pod_key

pytestmark = pytest.mark.skipping_loop

NO_IMAGE = containers(app={"waiting": {"reason": "ImagePullBackOff"}})
PULLING = containers(app={"waiting": {"reason": "ContainerCreating"}})
REASON = "container app: ImagePullBackOff"


@pytest.fixture
def news():
    return []


@pytest.fixture
def part(world, news):
    world.handle("mutex/m").define()
    return StuckPodChecker(world.cache, world.api, world.store, world.recorder, news.append)


def stuck(world, name="p", *patches, **more):
    world.add_pod(name, NO_IMAGE, *patches, **{"acquire_mutex": "m", "start_timeout": "10s", **more})


def refuse(world):
    with pytest.raises(WouldBlock):
        world.hold("mutex/m", "rival")


async def deleted_after(world, part, seconds):
    await world.wait(seconds)
    await part.check("etl")
    return world.deleted()


@pytest.mark.parametrize("need", ["waits", "is refused"])
async def test_the_pod_is_deleted_at_its_timeout_if_another_needs_the_permit(world, part, news, need):
    stuck(world)
    world.hold("mutex/m", "p")
    assert (news, part.namespaces) == (["etl"], ["etl"])
    assert await part.check("etl") == [Obstacle("p", REASON)]
    if need == "waits":
        world.queue("mutex/m", "rival")
    else:
        refuse(world)
    assert await deleted_after(world, part, 9) == []
    assert await deleted_after(world, part, 1) == ["uid-p"]
    message = (
        "holds mutex/m, which others need, and has not started within 10s (konductor.io/start-timeout), so it is "
        f"being deleted: {REASON}"
    )
    assert world.recorder == [(pod_key("p"), "uid-p", "StartTimedOut", message)]
    assert part.namespaces == []


@pytest.mark.parametrize("refused_before", [False, True])
async def test_the_pod_stays_while_nobody_needs_the_permit(world, part, refused_before):
    stuck(world)
    world.hold("mutex/m", "p")
    if refused_before:
        refuse(world)
    for _ in range(2):
        assert await deleted_after(world, part, 20) == []


@pytest.mark.parametrize("holder", ["other pod", "earlier pod of its name", "no object", "invalid annotations"])
async def test_a_pod_that_does_not_hold_the_permit_stays(world, part, holder):
    stuck(world, **{"no object": {"acquire_mutex": "absent"}, "invalid annotations": {"ttl": "soon"}}.get(holder, {}))
    world.hold("mutex/m", "other" if holder == "other pod" else "p", uid="uid-other")
    world.queue("mutex/m", "rival")
    assert await deleted_after(world, part, 20) == []
    assert await part.check("etl") == [Obstacle("p", REASON)]


async def test_holders_are_listed_first_and_each_object_is_read_once(world, part):
    for name in ("a", "z"):
        stuck(world, name)
    world.hold("mutex/m", "z")
    assert await part.check("etl") == [Obstacle("z", REASON), Obstacle("a", REASON)]
    assert world.store.flows == 1
    assert await part.check("warehouse") == []


async def test_a_waiter_for_any_of_its_objects_counts(world, part):
    world.handle("semaphore/s").define(1)
    stuck(world, acquire_semaphore="s")
    world.hold("mutex/m semaphore/s", "p")
    world.queue("semaphore/s", "rival")
    assert await deleted_after(world, part, 10) == ["uid-p"]
    assert "holds semaphore/s, mutex/m, which" in world.recorder[0].message


@pytest.mark.parametrize(
    "change", [containers(app=RUNS), {"status": {"phase": "Failed"}}, DELETING], ids=["started", "ended", "terminating"]
)
async def test_a_pod_that_has_started_or_ended_is_forgotten(world, part, change):
    stuck(world)
    world.change_pod("p", change)
    assert (part.namespaces, await part.check("etl")) == ([], [])


async def test_the_time_counts_on_between_two_pulls_but_no_pull_is_cut_short(world, part, news):
    world.add_pod("healthy", PULLING)
    assert (news, part.namespaces) == ([], [])
    stuck(world)
    world.hold("mutex/m", "p")
    world.queue("mutex/m", "rival")
    await world.wait(5)
    world.change_pod("p", PULLING)
    assert await deleted_after(world, part, 5) == []
    world.change_pod("p", NO_IMAGE)
    assert await deleted_after(world, part, 0) == ["uid-p"]


@pytest.mark.parametrize("change", [PULLING, containers(app=RUNS)], ids=["pull", "app"])
async def test_a_pod_whose_pull_or_app_begins_during_the_check_stays(world, part, change):
    stuck(world)
    world.hold("mutex/m", "p")
    world.queue("mutex/m", "rival")
    world.store.before_flow = lambda _: world.change_pod("p", change)
    assert await deleted_after(world, part, 10) == []


@pytest.mark.parametrize("what", ["container", "pod"])
async def test_the_time_begins_again_for_another_container_or_pod(world, part, what):
    stuck(world)
    await world.wait(5)
    if what == "container":
        world.change_pod("p", containers(keeper={"waiting": {"reason": "ErrImagePull"}}, app={"waiting": {}}))
    else:
        stuck(world, uid="uid-later")
    uid = world.pod("p")["metadata"]["uid"]
    world.hold("mutex/m", "p", uid=uid)
    world.queue("mutex/m", "rival")
    assert await deleted_after(world, part, 9) == []
    assert await deleted_after(world, part, 1) == [uid]


async def test_a_later_pod_of_the_same_name_that_was_not_seen_yet_is_not_deleted(world, part):
    stuck(world)
    world.hold("mutex/m", "p")
    world.queue("mutex/m", "rival")
    stuck(world, uid="uid-later", watched=False)
    assert await deleted_after(world, part, 10) == []


@pytest.mark.parametrize("partner,state", [(NO_IMAGE, "waiting"), (containers(app=RUNS), "active")])
async def test_a_hold_gives_way_with_all_its_pods_unless_one_has_run(world, part, partner, state):
    world.handle("mutex/keyed").define(keyed=True)
    stuck(world, acquire_mutex="keyed/a, keyed/b", hold_until="barrier/b")
    await world.wait(5)
    stuck(world, "q", partner, acquire_mutex="keyed/a, keyed/b", hold_until="barrier/b")
    for name in "pq":
        world.hold("mutex/keyed/a mutex/keyed/b", "barrier/b", pod=name, is_hold=True)
    world.queue("mutex/keyed/b", "rival")
    assert await deleted_after(world, part, 5) == ["uid-p", "uid-q"][: 1 + (state == "waiting")]
    await part.check("etl")
    states = [hold.state for hold in world.handle("mutex/keyed").status().holds]
    assert (states, part.namespaces) == ([state, state], [])
