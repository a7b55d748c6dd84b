"""A pod that works under a lock gets no second holder after data loss, although no status lists the pod."""

from contextlib import suppress

import pytest

from konductor_core import NotFound, WouldBlock
from konductor_core.flows.acquisition.leases import ENDED, lost_detail
from konductor_core.pods.annotations import ACQUIRER, COORDINATED_LABEL, KEEPER, RELEASER
from konductor_core.pods.parsed_annotations import AFTER_MAIN
from konductor_core.values.durations import HOUR
from tests.controller.wiring.bound import RUNNING, S, leading
from tests.controller.wiring.gated import ON_NODE
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets, lose_data
from tests.controller.wiring.world import RUNS, containers, merged, pod_key, ref

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

PAUSE_S = 10
SUCCEEDED = {"terminated": {"exitCode": 0}}
EXITED = merged(containers(keeper=SUCCEEDED, app=SUCCEEDED), {"status": {"phase": "Succeeded"}})
KEY = f"{M}/orders"
LOCKS = {
    "mutex": (M, {}, {"acquire_mutex": "m"}),
    "key": (KEY, {"keyed": True}, {"acquire_mutex": "m/orders"}),
    "lease": ("lease/l", {}, {"acquire_lease": "l"}),
    "semaphore": (S, {"permits": 1}, {"acquire_semaphore": "s"}),
    "slots": (S, {"slots": ["x", "y"]}, {"acquire_semaphore": "s"}),
    "guest": (f"warehouse:{M}", {}, {"acquire_mutex": "m", "acquire_namespace": "warehouse"}),
    "parked": (M, {}, {"acquire_mutex": "m", "wait_mode": "schedule"}),
    "hold": (M, {}, {"acquire_mutex": "m", "hold_until": "barrier/b"}),
}


def init_containers(**states):
    """Return the patch that gives a pod these init containers, in these states."""
    states = {{"acquirer": ACQUIRER, "releaser": RELEASER}.get(name, name): state for name, state in states.items()}
    statuses = [{"name": name, "state": state} for name, state in {KEEPER: RUNS, **states}.items()]
    return {
        "spec": {"initContainers": [{"name": name} for name in states]},
        "status": {"initContainerStatuses": statuses},
    }


def run(world, name, *patches, **annotations):
    world.add_pod(name, RUNNING, containers(), *patches, **(annotations or {"acquire_mutex": "m"}))


def is_free(world, lock=M, holder="rival"):
    with suppress(WouldBlock):
        world.hold(lock, holder, pod="", uid="")
        world.handle(lock).force_release(holder)
        return True
    return False


def degraded(world):
    return [event["message"] for event in world.events() if event["reason"] == "Degraded"]


async def without_controller(world, lock=M, **spec):
    """Let a controller write the lock's status, and then stop."""
    await leading(world, "/".join(lock.split("/")[:2]), **spec)
    await world.stop()


async def restored_by_next_controller(world):
    await lose_data(world)
    return await Replica(world).lead()


async def pass_time(world, replica, seconds):
    for _ in range(seconds):
        await replica.hear()


@pytest.mark.parametrize("lock, spec, annotations", LOCKS.values(), ids=LOCKS)
async def test_a_started_pod_that_no_status_lists_keeps_others_out_until_it_ends(world, lock, spec, annotations):
    await without_controller(world, lock, **spec)
    run(world, "b", **annotations)
    replica = await restored_by_next_controller(world)
    assert not is_free(world, lock)
    await world.wait(400)  # longer than the TTL
    assert not is_free(world, lock)
    assert world.deleted() == []
    assert len(degraded(world)) == 1
    world.change_pod("b", EXITED)
    await replica.hear()
    assert is_free(world, lock)


async def test_no_waiter_is_served_before_the_pod_has_its_permit(world):
    await without_controller(world)
    run(world, "b")
    await lose_data(world)
    world.queue(M, "c")
    await Replica(world).lead()
    assert world.waiters(M) == ["c"]


@pytest.mark.parametrize("lock", [M, KEY])
async def test_the_lock_does_not_pass_from_the_listed_holder_that_has_ended_to_a_third(world, lock):
    annotations = {"acquire_mutex": lock.removeprefix("mutex/")}
    replica = await leading(world, keyed=lock == KEY)
    run(world, "a", **annotations)
    world.hold(lock, "a")
    await replica.hear()
    await world.stop()
    world.change_pod("a", EXITED)
    run(world, "b", **annotations)
    await pass_time(world, await restored_by_next_controller(world), 2)
    assert [lease.uid for lease in world.handle(lock).status().holders] == ["uid-b"]


async def test_the_lease_of_an_earlier_pod_of_the_same_name_does_not_count(world):
    replica = await leading(world)
    world.hold(M, "db-0", uid="uid-earlier", ttl_ms=20_000)
    await replica.hear()
    await world.stop()
    run(world, "db-0")
    await restored_by_next_controller(world)
    await world.wait(120)
    assert not is_free(world)


async def test_each_pod_takes_only_its_own_permits_and_a_listed_pod_takes_them_once(world):
    replica = await leading(world, S, permits=9)
    for name, holder in (("listed", "listed"), ("member-1", "shared"), ("member-2", "shared")):
        run(world, name, acquire_semaphore="s", holder=holder)
        world.hold(S, holder, pod=name)
    await replica.hear()
    await world.stop()
    run(world, "b", acquire_semaphore="s=2")
    run(world, "c", acquire_semaphore="s=3")
    replica = await restored_by_next_controller(world)
    assert world.handle(S).status().in_use == 7
    await replica.hear()
    await lose_data(world)
    assert world.handle(S).status().in_use == 7


@pytest.mark.parametrize("mode, admits_reader", [("read", True), ("write", False)])
async def test_a_reader_keeps_out_only_writers(world, mode, admits_reader):
    await without_controller(world, "rwmutex/rw")
    run(world, "b", acquire_rwmutex=f"rw={mode}")
    await restored_by_next_controller(world)
    assert world.holders("rwmutex/rw")
    assert is_free(world, "rwmutex/rw") == admits_reader


async def test_a_listed_pod_whose_sidecar_has_given_up_its_missing_lease_still_keeps_others_out(world):
    replica = await leading(world)
    run(world, "b")
    lease = world.hold(M, "b")
    await replica.hear()
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
    with suppress(NotFound):
        world.handle(M).release("b", lease.token)
    await world.wait(5)
    assert "b" not in world.holders(M)
    assert not is_free(world)


async def test_a_lock_whose_status_was_never_written_is_kept_too(world):
    world.add_resource(M, {})
    run(world, "b")
    await restored_by_next_controller(world)
    assert not is_free(world)


async def test_a_lock_that_a_program_has_defined_before_the_restore_is_kept_too(world):
    await without_controller(world)
    run(world, "b")
    await lose_data(world)
    world.handle(M).define()
    await Replica(world).lead()
    assert not is_free(world)


async def test_the_next_holder_has_a_higher_token_than_the_pod(world):
    await without_controller(world)
    run(world, "b")
    token = world.hold(M, "b").token
    replica = await restored_by_next_controller(world)
    world.change_pod("b", EXITED)
    await replica.hear()
    assert world.hold(M, "c").token > token


# ---- pods that do not work under the lock

IDLE_PODS = {
    "has ended": ([EXITED], {}),
    "has released after init": ([init_containers(acquirer=SUCCEEDED, releaser=SUCCEEDED)], {"acquire_for": "migrate"}),
    "was not injected": ([{"metadata": {"labels": {COORDINATED_LABEL: None}}}], {}),
    "names another key": ([], {"acquire_mutex": "m/orders"}),
}


@pytest.mark.parametrize("patches, annotations", IDLE_PODS.values(), ids=IDLE_PODS)
async def test_a_pod_that_does_not_work_under_the_lock_keeps_nobody_out(world, patches, annotations):
    await without_controller(world)
    run(world, "b", *patches, **{"acquire_mutex": "m", **annotations})
    await restored_by_next_controller(world)
    assert is_free(world)


async def test_a_pod_gets_no_lock_of_a_namespace_that_is_not_shared_with_it(world):
    await without_controller(world)
    run(world, "team-b:b", acquire_mutex="m", acquire_namespace="etl")
    await restored_by_next_controller(world)
    assert is_free(world)


@pytest.mark.parametrize("lock", [M, KEY])
@pytest.mark.parametrize("end", ["force_release", "release"])
async def test_a_lease_that_has_ended_before_the_loss_does_not_come_back(world, lock, end):
    replica = await leading(world, keyed=lock == KEY)
    run(world, "b", acquire_mutex=lock.removeprefix("mutex/"))
    world.hold(lock, "b")
    await replica.hear()
    getattr(world.handle(lock), end)("b")
    await replica.hear()
    await lose_data(world)
    assert is_free(world, lock)


@pytest.mark.parametrize("lock", [M, KEY])
@pytest.mark.parametrize("when", ["before the rollout", "during the rollout"])
async def test_a_lease_that_its_pod_has_released_does_not_come_back_with_the_next_leader(world, lock, when):
    replica = await leading(world, keyed=lock == KEY)
    run(world, "b", acquire_mutex=lock.removeprefix("mutex/"), api="true")
    world.hold(lock, "b")
    await replica.hear()
    if when == "during the rollout":
        await world.stop()
    world.handle(lock).release("b")
    if when == "before the rollout":
        await replica.hear()
        await world.stop()
    await pass_time(world, await Replica(world).lead(), 2)
    await lose_data(world)
    assert (is_free(world, lock), world.deleted()) == (True, [])


async def test_a_pod_that_has_released_one_of_its_locks_keeps_the_other_with_the_next_leader(world):
    replica = await leading(world)
    await replica.apply(S, permits=1)
    await world.stop()
    run(world, "b", acquire_mutex="m", acquire_semaphore="s", api="true")
    world.hold(f"{M} {S}", "b")
    world.handle(M).release("b")
    await Replica(world).lead()
    await lose_data(world)
    assert (is_free(world, M), is_free(world, S)) == (True, False)


async def test_a_release_that_was_read_before_the_pod_acquired_again_does_not_count(world):
    replica = await leading(world)
    run(world, "b", acquire_mutex="m", api="true")
    world.hold(M, "b")
    world.handle(M).release("b")
    (release,) = (event for event in world.handle(M).events() if event.type == "released")
    world.hold(M, "b")
    await replica.hear()
    replica.controller.pods.lost_leases.note_release(world.cache.pod(pod_key("b")), ref(M), release)
    assert not replica.controller.pods.lost_leases.has_ended("uid-b", ref(M))


async def test_the_release_of_an_earlier_pod_of_the_same_name_does_not_count(world):
    await without_controller(world)
    world.hold(M, "db-0", uid="uid-earlier")
    world.handle(M).release("db-0")
    await world.wait(5)
    run(world, "db-0", acquire_mutex="m", api="true")  # a failover has lost its grant
    await Replica(world).lead()
    await lose_data(world)
    assert not is_free(world)


async def test_a_lease_that_is_missing_from_an_object_made_since_the_loss_has_not_ended(world):
    replica = await leading(world)
    run(world, "b")
    world.hold(M, "b")
    await replica.hear()
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
    world.handle(M).define()
    await pass_time(world, replica, 3)
    assert not is_free(world)


async def test_the_lock_is_free_when_the_init_containers_that_it_covers_have_succeeded(world):
    await without_controller(world)
    migrating = init_containers(acquirer=SUCCEEDED, migrate=RUNS, releaser={})
    world.add_pod("b", ON_NODE, migrating, phase="Pending", acquire_mutex="m", acquire_for="migrate")
    await restored_by_next_controller(world)
    assert not is_free(world)
    world.change_pod("b", init_containers(acquirer=SUCCEEDED, migrate=SUCCEEDED, releaser=SUCCEEDED))
    await world.wait(SOON)
    assert is_free(world)


async def test_the_lock_is_free_when_the_main_container_of_a_pod_that_releases_early_has_exited(world):
    def with_main(state):
        statuses = [{"name": "app", "state": state}, {"name": "proxy", "state": RUNS}]
        return {"spec": {"containers": [{"name": "app"}, {"name": "proxy"}]}, "status": {"containerStatuses": statuses}}

    await without_controller(world)
    run(world, "b", with_main(RUNS), acquire_mutex="m", early_release=AFTER_MAIN, main_container="app")
    await restored_by_next_controller(world)
    assert not is_free(world)
    world.change_pod("b", with_main(SUCCEEDED))
    await world.wait(SOON)
    assert is_free(world)


async def test_a_pod_that_acquires_again_after_a_reboot_does_not_wait_for_itself(world):
    await without_controller(world)
    run(world, "b")
    await restored_by_next_controller(world)
    assert not is_free(world)
    world.change_pod("b", merged(containers(app={"terminated": {}}), init_containers(acquirer=RUNS)))
    await world.wait(SOON)
    assert is_free(world)


# ---- on-lost


@pytest.mark.parametrize("end", ["force-release", "reset"])
async def test_the_pod_is_not_stopped_for_its_unknown_token_but_for_a_real_loss(world, end):
    await without_controller(world)
    run(world, "b", acquire_mutex="m", on_lost="delete-pod")
    replica = await restored_by_next_controller(world)
    world.handle(M).report_lost("b", 7, lost_detail(ENDED, "uid-b"))
    await pass_time(world, replica, 40)
    assert world.deleted() == []
    if end == "reset":
        world.handle(M).reset()
    else:
        world.handle(M).force_release(*world.holders(M))
    await replica.hear()
    assert world.deleted() == ["uid-b"]


# ---- pods whose start the kubelet has not reported yet


async def acquiring_at_the_loss(world, lock=M, **annotations):
    """Return the leader, after a loss just as `b` got the lock."""
    replica = await leading(world, keyed=lock == KEY)
    world.hold(lock, "a", pod="", uid="", ttl_ms=HOUR)
    world.handle(lock).force_release("a")
    await replica.hear()
    annotations["acquire_mutex"] = lock.removeprefix("mutex/")
    world.add_pod("b", ON_NODE, init_containers(acquirer=RUNS), phase="Pending", **annotations)
    world.hold(lock, "b")
    await lose_data(world)
    return replica


def report_start(world):
    world.change_pod("b", merged(RUNNING, init_containers(acquirer=SUCCEEDED)))


@pytest.mark.parametrize("lock", [M, KEY])
async def test_a_pod_that_turns_out_to_have_started_keeps_others_out(world, lock):
    replica = await acquiring_at_the_loss(world, lock, on_lost="delete-pod")
    assert not is_free(world, lock)
    report_start(world)
    world.handle(lock).report_lost("b", 7, lost_detail(ENDED, "uid-b"))
    await pass_time(world, replica, 4 * PAUSE_S)
    assert not is_free(world, lock)
    assert (world.deleted(), len(degraded(world))) == ([], 1)


@pytest.mark.parametrize("lock", [M, KEY])
async def test_a_pod_that_only_waits_delays_grants_briefly(world, lock):
    await acquiring_at_the_loss(world, lock)
    await world.wait(PAUSE_S)
    assert is_free(world, lock)
    assert degraded(world) == []


@pytest.mark.parametrize("has_started", [False, True])
async def test_nothing_is_granted_while_no_kubelet_can_report_a_start(world, has_started):
    await acquiring_at_the_loss(world)
    world.api.is_down = True
    for _ in range(60):
        await world.wait(5)
        assert not is_free(world)
    world.api.is_down = False
    await world.wait(PAUSE_S)
    if has_started:
        report_start(world)
    await world.wait(30)
    assert is_free(world) != has_started


async def test_a_longer_pause_of_a_user_stays(world):
    replica = await leading(world)
    world.handle(M).pause(reason="repair")
    await replica.hear()
    world.add_pod("b", ON_NODE, init_containers(acquirer=RUNS), phase="Pending", acquire_mutex="m")
    await lose_data(world)
    await world.wait(2 * PAUSE_S)
    assert world.handle(M).status().pause.reason == "repair"


async def test_a_start_that_is_reported_while_redis_is_away_is_handled_afterwards(world):
    await acquiring_at_the_loss(world)
    world.store.is_down = True
    report_start(world)
    await world.wait(2 * PAUSE_S)
    world.store.is_down = False
    await world.wait(SOON)
    assert not is_free(world)


# ---- a status that cannot be restored


@pytest.mark.parametrize("lock", [M, KEY])
@pytest.mark.parametrize("holder", ["pod", "program"])
async def test_a_damaged_status_stops_no_other_object_and_gives_no_second_holder(world, caplog, lock, holder):
    replica = await leading(world, keyed=lock == KEY, ttl="1m")
    await replica.apply(S, permits=1)
    world.hold(S, "sound", pod="", uid="")
    world.hold(lock, "b")
    if holder == "pod":
        run(world, "b", acquire_mutex=lock.removeprefix("mutex/"))
    await replica.hear()
    await world.stop()
    damage = {"holders": [{"holder": "b"}], "keys": [{"holders": []}]}
    body = world.api.objects[ref(M)]
    world.add_resource(M, body["spec"], merged(body["status"], damage))
    await lose_data(world)
    caplog.set_level("ERROR", "konductor_core.controller.objects.restore")  # `world.wait` objects to a traceback
    await Replica(world).lead()
    assert world.holders(S) == ["sound"]
    assert "its status cannot be restored" in degraded(world)[0]
    await world.wait(55)
    assert not is_free(world, lock)
    await world.wait(10)
    assert is_free(world, lock) == (holder == "program")


async def test_a_barrier_with_a_damaged_status_begins_anew(world, caplog):
    await without_controller(world, "barrier/b", expected=2)
    status = merged(world.api.objects[ref("barrier/b")]["status"], {"epoch": "soon"})
    world.add_resource("barrier/b", {"expected": 2}, status)
    caplog.set_level("ERROR", "konductor_core.controller.objects.restore")
    await restored_by_next_controller(world)
    assert world.handle("barrier/b").status().arrived == 0
    assert "its status cannot be restored" in degraded(world)[0]
