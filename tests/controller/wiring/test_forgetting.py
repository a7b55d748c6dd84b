"""What is gone leaves no metric that could raise an alert, and nothing in the memory of a replica."""

import gc
import types

import pytest

from konductor_core.controller.pods.releasing.known_pods import NOTE_REFRESH_S
from konductor_core.controller.pods.reporting.long_waits import INTERVAL
from konductor_core.controller.watches.cluster_cache import Namespace
from konductor_core.flows.protocol.objects import keys_of
from tests.controller.wiring.bound import EXITED, GATED, READY, RUNNING, S, leading
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets
from tests.controller.wiring.waiting.shop import set_job
from tests.controller.wiring.world import containers, ref

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


def gauges(replica):
    """Return the names of the gauges that have a series for the namespace `etl`."""
    replica.controller.metrics_text()
    families = [family for family in replica.controller.metrics.registry.collect() if family.type == "gauge"]
    names = {family.name for family in families for sample in family.samples if sample.labels.get("namespace") == "etl"}
    return {name.removeprefix("konductor_") for name in names}


def delete_all(world, *kinds):
    for key in [key for key in world.api.objects if key.namespace == "etl" and key.kind in kinds]:
        world.api.put(key, None)
        world.cache.resources.put(key, None)


# ---- metrics


@pytest.mark.parametrize("end", ["stays in use", "has no other use", "is deleted"])
async def test_the_metric_of_an_undefined_wait_ends_with_the_waiter_whatever_becomes_of_its_namespace(world, end):
    if end != "stays in use":
        world.cache.namespaces.put("warehouse", None)  # its invitation would keep `etl` in use
        world.cache.namespaces.put("etl", Namespace.of({"metadata": {"name": "etl"}}))
    replica = await Replica(world).lead()
    world.add_pod("web", GATED, phase="Pending", wait_for="job/migrate")
    await world.wait(INTERVAL + SOON)
    assert gauges(replica) == {"undefined_wait_seconds"}
    world.remove_pod("web")
    if end == "is deleted":
        world.cache.namespaces.put("etl", None)
    await world.wait(INTERVAL + SOON)
    assert gauges(replica) == set()


@pytest.mark.parametrize("key", ["", "/monday"])
@pytest.mark.parametrize("is_damaged", [False, True])
async def test_no_gauge_outlives_its_namespace(world, key, is_damaged):
    replica = await leading(world, M, keyed=bool(key))
    await replica.apply("barrier/b", expected=2, keyed=bool(key))
    world.add_pod("lost", containers(), acquire_mutex=f"m{key}")
    world.hold(M + key, "lost")
    await replica.hear()
    world.handle(M + key).force_release("lost")
    world.hold(M + key, "rival", pod="", uid="")
    world.add_pod("queued", GATED, phase="Pending", acquire_mutex=f"m{key}", sidecar="false")
    world.add_pod("misspelt", GATED, phase="Pending", wait_barrier="missing", sidecar="false")
    set_job(world, "Failed", arrive_barrier=f"b{key}")
    world.add_pod("web", GATED, phase="Pending", wait_for="job/migrate")
    for _ in range(2):
        await replica.hear()
        await world.wait(INTERVAL)
    of_alerts = {"stalled_seconds", "undefined_wait_seconds", "wait_for_seconds", "pods_without_lease"}
    assert gauges(replica) >= {*of_alerts, "failed_arrivals", "mutex_holders", "barrier_failed"}

    if is_damaged:
        world.redis.hset(keys_of(ref(M)).meta, "permits", "many")
    delete_all(world, "Pod", "Job", "Mutex", "Barrier")
    world.cache.namespaces.put("etl", None)
    await world.wait(2 * INTERVAL + SOON)
    assert gauges(replica) == set()


async def test_the_gauges_of_keys_end_when_a_resource_without_keys_replaces_theirs(world):
    replica = await leading(world, "barrier/b", expected=2, keyed=True)
    await replica.apply(M, keyed=True)
    world.hold(f"{M}/orders", "rival", pod="", uid="")
    world.queue(f"{M}/orders", "waiter", pod="", uid="")
    set_job(world, "Failed", arrive_barrier="b/monday")
    await world.wait(INTERVAL / 2)
    await replica.hear()
    assert gauges(replica) >= {"stalled_seconds", "failed_arrivals"}
    world.add_resource(M, {}, uid="uid-another")
    world.add_resource("barrier/b", {"expected": 2}, uid="uid-another")
    await world.wait(2 * INTERVAL + SOON)
    assert gauges(replica).isdisjoint({"stalled_seconds", "failed_arrivals", "keys_used_ratio"})


# ---- memory


def places_with(text, controller, world):
    """Return the attributes of a controller's parts from which a string with `text` can be reached."""
    outside = (type, types.ModuleType, types.FunctionType, types.FrameType, types.CoroutineType)
    seen = {id(stand_in) for stand_in in (world, world.api, world.store)}
    unvisited, places = [(controller, "")], set()
    while unvisited:
        value, place = unvisited.pop()
        module = type(value).__module__
        is_ours = module.startswith("konductor_core") or module in {"builtins", "collections"}
        if id(value) in seen or isinstance(value, outside) or not is_ours:
            continue
        seen.add(id(value))
        if isinstance(value, str) and text in value:
            places.add(place)
        elif isinstance(value, dict):  # the garbage collector leaves out keys that are strings
            unvisited += [(part, place) for item in value.items() for part in item]
        elif hasattr(value, "__dict__") and not isinstance(value, (*outside, types.MethodType, tuple)):
            unvisited += [(part, f"{type(value).__name__}.{name}") for name, part in vars(value).items()]
        else:
            unvisited += [(part, place) for part in gc.get_referents(value)]
    return places


PODS = {
    "bound": {"acquire_semaphore": "s", "sidecar": "false"},
    "ready": {"acquire_semaphore": "s", "early_release": "ready"},
    "parked": {"acquire_semaphore": "s", "wait_mode": "schedule"},
    "keyed": {"acquire_mutex": "m/orders", "sidecar": "false"},
    "arriving": {"arrive_barrier": "b", "sidecar": "false"},
    "waiting": {"wait_barrier": "b", "sidecar": "false"},
    "awaiting": {"wait_for": "job/migrate"},
}


async def come_and_go(world, replica, prefix):
    """Create pods of each sort, and delete them: while they wait, while they run, and after they have ended."""
    lives = {"gated": (), "running": (RUNNING, READY), "ended": (RUNNING, EXITED)}
    names = {f"{prefix}-{sort}-{life}": (sort, life) for sort in PODS for life in lives}
    for name, (sort, _life) in names.items():
        world.add_pod(name, GATED, phase="Pending", **PODS[sort])
    world.hold(S, f"{prefix}-of-another-cluster", ttl_ms=10_000)
    await replica.hear()
    await replica.hear()
    for name, (_sort, life) in names.items():
        for patch in lives[life]:
            world.change_pod(name, {"spec": {"schedulingGates": []}})
            world.change_pod(name, patch)
    await replica.hear()
    for name in names:
        world.remove_pod(name)
    await replica.notice(S)
    for _ in range(4):
        await replica.hear()
        await world.wait(30)


@pytest.mark.parametrize("leads", [True, False])
async def test_a_replica_keeps_nothing_of_deleted_pods(world, leads):
    replica = Replica(world)
    replica.controller.leader.leads = leads
    await (replica.lead() if leads else replica.stand_by())
    world.handle(S).define(100)  # a standby defines no object
    world.handle("barrier/b").define(100)
    await replica.apply(S, permits=100)
    await replica.apply(M, keyed=True)
    await replica.apply("barrier/b", expected=100)
    await come_and_go(world, replica, "early")
    assert places_with("early-", replica.controller, world)
    world.handle("barrier/b").reset()  # its status lists the pods that have arrived
    await world.wait(NOTE_REFRESH_S)  # the longest time for which a step is planned ahead
    # `KnownPods` forgets old pods only when a later one is deleted.
    await come_and_go(world, replica, "late")
    assert places_with("early-", replica.controller, world) == set()
