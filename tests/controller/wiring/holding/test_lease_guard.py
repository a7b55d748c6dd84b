"""A pod keeps its lock until it has stopped, whether or not its sidecar renews, whatever becomes of the resource."""

import pytest

from konductor_core import WouldBlock
from konductor_core.controller.pods.holding.lease_guard import MISSING_INTERVAL_S, LeaseGuard
from konductor_core.flows.acquisition import parked, permits
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.pods.annotations import ACQUIRER, KEEPER, RELEASER
from konductor_core.values.process import Owner
from tests.controller.wiring.replica import M, Replica, _without_sockets, lose_data  # noqa: F401 - a fixture
from tests.controller.wiring.world import DELETING, RUNS, containers, ref

pytestmark = pytest.mark.skipping_loop

TTL = 30
ON_NODE = {"spec": {"nodeName": "n1"}}
EXITED = {"terminated": {"exitCode": 0}}
KEYED = pytest.mark.parametrize("key", ["", "/orders"], ids=["plain", "keyed"])


def acquire(world, locks, holder, pod, *, ttl=TTL, **terms):
    keys = tuple(keys_of(ref(lock)) for lock in locks.split())
    owner = Owner(pod, f"uid-{pod}", "n1")
    request = permits.AcquireRequest(keys, (1,) * len(keys), holder, ttl_ms=ttl * 1000, owner=owner, **terms)
    return world.k.driver.run(permits.acquire(request, 0))[0]


def start(world, name="p", lock=M, *patches, holder="", ttl_s=TTL, **annotations):
    """Create a pod that works under a lock, and return its lease."""
    world.add_pod(name, ON_NODE, containers(), *patches, acquire_mutex=ref(lock).target, **annotations)
    return acquire(world, lock, holder or name.rpartition(":")[2], name.rpartition(":")[2], ttl=ttl_s)


def renew(world, lease):
    terms = {"member": lease.member, "ends_with_pod": True}
    world.k.driver.run(permits.renew(lease.keys, lease.holder, lease.token, lease.ttl_ms, **terms))


def expiry(world, lock=M):
    (lease,) = world.handle(lock).status().holders
    return lease.expires_ms


async def leading(world, key="", ttl=TTL, lock=M):
    replica = await Replica(world).lead()
    await replica.apply(lock, ttl=f"{ttl}s", keyed=bool(key))
    return replica


async def delete_resource(world, replica):
    world.api.put(ref(M), None)
    world.cache.resources.put(ref(M), None)
    await replica.notice(M)


@KEYED
@pytest.mark.parametrize("patch", [{}, DELETING], ids=["running", "terminating"])
@pytest.mark.parametrize("annotations", [{}, {"on_lost": "delete-pod"}, {"on_lost": "signal"}], ids=str)
async def test_a_pod_that_stops_renewing_keeps_its_lock_until_it_has_ended(world, key, patch, annotations):
    replica = await leading(world, key)
    start(world, "p", M + key, patch, **annotations)
    await world.wait(10 * TTL)
    await replica.hear()
    with pytest.raises(WouldBlock):
        world.hold(M + key, "next")
    world.change_pod("p", containers(keeper=EXITED, app=EXITED))
    world.end_pod("p")
    await world.wait(1)
    assert world.holders(M + key) == []


async def test_a_standby_binds_all_locks_of_a_pod_with_one_call(world):
    for lock in (M, "semaphore/s"):
        world.handle(lock).define(*([2] if lock != M else []), ttl=TTL)
    world.add_pod("p", ON_NODE, containers(), acquire_mutex="m", acquire_semaphore="s")
    acquire(world, f"{M} semaphore/s", "p", "p")
    await Replica(world).stand_by()
    await world.wait(3 * TTL)
    assert (expiry(world), expiry(world, "semaphore/s")) == (None, None)


async def test_a_renewal_restores_the_ttl_and_the_next_silence_binds_again(world):
    await leading(world)
    lease = start(world)
    for _ in range(2):
        await world.wait(TTL * 0.6)
        assert expiry(world)
        await world.wait(TTL)
        assert expiry(world) is None
        renew(world, lease)


async def test_a_healthy_holder_is_never_bound_and_costs_two_replicas_one_call_per_renewal(world):
    await leading(world)
    await world.stop()
    lease = start(world)
    calls_before, api_calls_before = world.store.flows, len(world.api.calls)
    for _ in range(2):
        world.start(LeaseGuard(world.cache, world.store))
    for _ in range(60):
        await world.wait(TTL / 3)
        assert expiry(world)
        renew(world, lease)
    assert world.store.flows - calls_before <= 60 + 2  # and the first call of each
    assert len(world.api.calls) == api_calls_before


async def test_a_pod_that_gets_its_lock_unseen_by_the_api_is_bound_too(world):
    await leading(world)
    world.add_pod("p", ON_NODE, phase="Pending", acquire_mutex="m")
    await world.wait(4.5 * TTL)
    acquire(world, M, "p", "p")
    await world.wait(3 * TTL)
    assert world.holders(M) == ["p"]


async def test_a_shorter_ttl_of_the_resource_brings_the_next_check_forward(world):
    replica = await leading(world, ttl=3600)
    world.add_pod("p", ON_NODE, phase="Pending", acquire_mutex="m")
    await world.wait(1)
    world.add_resource(M, {"ttl": f"{TTL}s"}, uid="uid-new")
    await replica.notice(M)
    acquire(world, M, "p", "p")
    await world.wait(3 * TTL)
    assert world.holders(M) == ["p"]


async def test_only_the_annotation_ttl_chooses_a_takeover(world):
    await leading(world)
    start(world, ttl=f"{TTL}s")
    await world.wait(TTL + 1)
    assert world.holders(M) == []


@pytest.mark.parametrize("terms", [{"client": "program"}, {"holder": "p/program"}], ids=str)
async def test_the_lease_of_a_program_in_the_pod_expires(world, terms):
    await leading(world)
    world.add_pod("p", ON_NODE, containers(), acquire_mutex="m")
    acquire(world, M, terms.pop("holder", "p"), "p", **terms)
    await world.wait(TTL + 1)
    assert world.holders(M) == []


async def test_a_grant_that_no_pod_has_taken_over_expires(world):
    world.handle(M).define(ttl=TTL)
    world.add_pod("p", ON_NODE, phase="Pending", acquire_mutex="m", wait_mode="schedule")
    world.hold(M, "first")
    owner = Owner("p", "uid-p", "n1")  # with the node, only the missing confirmation keeps the grant unbound
    request = permits.AcquireRequest((keys_of(ref(M)),), (1,), "p", owner, request=f"{parked.PREFIX}uid-p")
    world.k.driver.call(request.call("wait"))
    world.handle(M).force_release("first")
    assert world.holders(M) == ["p"]
    world.start(LeaseGuard(world.cache, world.store))
    await world.wait(3 * TTL)
    assert world.holders(M) == []


async def test_each_pod_of_a_shared_lease_is_bound_by_its_own_share(world):
    await leading(world)
    for name in ("silent", "healthy"):
        world.add_pod(name, ON_NODE, containers(), acquire_mutex="m", holder="team")
        lease = acquire(world, M, "team", name)
    for _ in range(9):
        await world.wait(TTL / 3)
        renew(world, lease)
    world.k.driver.run(permits.release(lease.keys, "team", member=lease.member))
    await world.wait(3 * TTL)
    (shared,) = world.handle(M).status().holders
    assert [member.pod for member in shared.members] == ["silent"]


async def test_a_guest_keeps_its_lock_also_after_the_sharing_has_ended(world):
    lock = f"warehouse:{M}"
    await leading(world, lock=lock)
    start(world, "p", lock, holder="@etl/p", acquire_namespace="warehouse")
    world.add_namespace("warehouse")
    await world.wait(3 * TTL)
    assert world.holders(lock) == ["@etl/p"]


async def test_an_outage_of_redis_and_of_the_sidecar_frees_nothing(world):
    replica = await leading(world)
    world.start(replica.controller.pods.heartbeat)
    renew(world, start(world))
    await world.wait(2)
    world.store.is_down = True
    await world.wait(10 * TTL)
    world.store.is_down = False
    await world.wait(10 * TTL)
    assert world.holders(M) == ["p"]


async def test_a_bound_lease_is_bound_again_after_data_loss(world):
    replica = await leading(world)
    start(world)
    await world.wait(2 * TTL)
    await replica.hear()
    await lose_data(world, "etl")
    await world.wait(10 * TTL)
    assert world.holders(M) == ["p"]


def after_migration(*, has_ended):
    state = EXITED if has_ended else RUNS
    states = {KEEPER: RUNS, ACQUIRER: EXITED, "migrate": state, RELEASER: state if has_ended else {}}
    init = [{"name": name, "restartPolicy": "Always" if name == KEEPER else ""} for name in states]
    statuses = [{"name": name, "state": state} for name, state in states.items()]
    return {"spec": {"initContainers": init}, "status": {"initContainerStatuses": statuses, "containerStatuses": None}}


def after_main(*, has_ended):
    statuses = [{"name": "app", "state": EXITED if has_ended else RUNS}, {"name": "proxy", "state": RUNS}]
    return {"spec": {"containers": [{"name": "app"}, {"name": "proxy"}]}, "status": {"containerStatuses": statuses}}


@pytest.mark.parametrize(
    "stage,annotations",
    [
        (after_migration, {"acquire_for": "migrate"}),
        (after_main, {"early_release": "main-container", "main_container": "app", "on_lost": "delete-pod"}),
    ],
)
async def test_a_bound_lease_ends_when_its_pod_runs_on_without_needing_it(world, stage, annotations):
    replica = await leading(world)
    start(world, "p", M, stage(has_ended=False), **annotations)
    await world.wait(3 * TTL)
    await replica.hear()
    assert world.holders(M) == ["p"]
    world.change_pod("p", stage(has_ended=True))
    await world.wait(1)
    await replica.hear()
    assert (world.holders(M), world.deleted()) == ([], [])


@KEYED
@pytest.mark.parametrize("pause_s", [1, 600])
@pytest.mark.parametrize("sidecar", ["renews", "renews with ttl", "is silent", "was silent", "needs no renewal"])
async def test_a_deleted_resource_keeps_its_pods_lock_for_the_next_resource(world, key, pause_s, sidecar):
    ttl = 0 if sidecar == "needs no renewal" else TTL
    replica = await leading(world, key, ttl)
    chosen = {"ttl": f"{TTL}s"} if sidecar == "renews with ttl" else {}
    lease = start(world, "p", M + key, ttl_s=ttl, on_lost="delete-pod", **chosen)

    async def wait(seconds):
        for _ in range(-(-seconds // 10)):
            await world.wait(min(seconds, 10) - 0.5)
            if sidecar.startswith("renews"):
                renew(world, lease)

    await wait(2 * TTL if sidecar == "was silent" else 1)
    await replica.hear()
    await delete_resource(world, replica)
    await wait(pause_s)
    world.add_resource(M, {"ttl": f"{ttl}s", "keyed": bool(key)}, uid="uid-new")
    await replica.notice(M)
    await wait(300)
    await replica.hear()
    assert [(held.holder, held.token) for held in world.handle(M + key).status().holders] == [("p", lease.token)]
    assert world.deleted() == []


@KEYED
@pytest.mark.parametrize("ttl", [TTL, 300])
async def test_the_sidecar_keeps_the_lock_of_a_deleted_resource_while_the_controller_is_down(world, key, ttl):
    replica = await leading(world, key, ttl)
    lease = start(world, "p", M + key, ttl_s=ttl)
    await delete_resource(world, replica)
    await world.wait(MISSING_INTERVAL_S)
    await world.stop()
    for _ in range(9):
        await world.wait(ttl / 3)
        renew(world, lease)
    replica = await Replica(world).lead()
    await replica.apply(M, keyed=bool(key))
    assert world.holders(M + key) == ["p"]


async def test_a_deleted_mirror_keeps_its_pods_lock_too(world):
    replica = await Replica(world).lead()
    world.handle(M).define(ttl=TTL)
    start(world)
    await replica.notice(M)
    await delete_resource(world, replica)
    await world.wait(600)
    world.handle(M).define(ttl=TTL)
    assert world.holders(M) == ["p"]


@KEYED
async def test_the_next_resource_frees_the_bound_lease_of_a_pod_that_has_ended_meanwhile(world, key):
    replica = await leading(world, key)
    start(world, "p", M + key)
    await world.wait(2 * TTL)
    await delete_resource(world, replica)
    await world.wait(600)
    world.remove_pod("p")
    await world.wait(1)
    assert [name for name in world.redis.keys("*mutex*") if world.redis.ttl(name) < 0 and "dirty" not in name] == []
    await world.wait(61)
    await replica.apply(M, keyed=bool(key))
    await world.wait(60)  # longer than the grace period of a pod that has vanished
    assert world.hold(M + key, "next").token


async def test_the_endless_lease_of_a_program_keeps_only_its_minute_beside_a_pod(world):
    lock = "semaphore/s"
    replica = await Replica(world).lead()
    await replica.apply(lock, permits=2, ttl=f"{TTL}s")
    world.add_pod("p", ON_NODE, containers(), acquire_semaphore="s")
    acquire(world, lock, "p", "p")
    world.handle(lock).acquire(ttl=0, force=True)
    world.api.put(ref(lock), None)
    world.cache.resources.put(ref(lock), None)
    await replica.notice(lock)
    await world.wait(600)
    await replica.apply(lock, permits=2)
    world.hold(lock, "next")
    assert world.holders(lock) == ["next", "p"]
