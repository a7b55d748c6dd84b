"""However a pod has taken a lock, and whatever happens, the lock lasts as long as the pod, and no longer."""

from contextlib import asynccontextmanager, suppress

import pytest

from konductor_core import NotFound, Unavailable, WouldBlock
from konductor_core.pods.annotations import STOPPED
from tests.controller.wiring.bound import EXITED
from tests.controller.wiring.owners.owners import CRASHED, JOB_UID, OWNERS, Pod
from tests.controller.wiring.replica import M, Replica, _without_sockets, lose_data
from tests.controller.wiring.waiting.shop import set_job
from tests.controller.wiring.world import FORCE_DELETED, RUNS, containers, ref

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

TTL = 30
LONG = 5 * TTL
"""Seconds. That is also longer than the minute for which Redis keeps a program's lease after a deletion."""
KILL_SECONDS = 2
"""How long the kubelet gives the containers of a force-deleted pod after SIGTERM."""
TRY_EVERY = 5


class Cluster:
    """A leading controller with its pulse, the pod, and a rival that asks for the lock whenever time passes."""

    def __init__(self, world, replica, pod):
        self.world, self.replica, self.pod = world, replica, pod
        self.spec = {"ttl": f"{TTL}s", "keyed": pod.lock != M}
        self.is_force_deleted = False

    def rival_gets_lock(self):
        with suppress(WouldBlock, NotFound):
            return bool(self.world.hold(self.pod.lock, "rival", pod="", uid=""))
        return False

    async def pass_time(self):
        await self.replica.hear()
        await self.world.wait(TRY_EVERY - 1)

    async def work(self, seconds):
        """Let the pod work. The rival must not get the lock."""
        end = self.world.now + seconds
        while self.world.now + TRY_EVERY <= end:
            assert not self.rival_gets_lock(), f"a second holder after {self.world.now:.0f} s"
            await self.pass_time()
        assert not self.rival_gets_lock(), f"a second holder after {self.world.now:.0f} s"

    def token(self):
        (lease,) = self.world.handle(self.pod.lock).status().holders
        return lease.token

    async def replace_resource(self, missing_seconds):
        self.world.api.put(ref(M), None)
        self.world.cache.resources.put(ref(M), None)
        await self.replica.notice(M)
        await self.work(missing_seconds)
        self.world.add_resource(M, self.spec, uid="uid-successor")
        await self.replica.notice(M)


async def sidecar_killed(cluster):
    """The kubelet's back-off outlasts the TTL. A pod without a sidecar only works for that long."""
    pod = cluster.pod
    await pod.end_sidecar(is_killed=True)
    if pod.has_sidecar:
        cluster.world.change_pod("p", containers(keeper=CRASHED))
    await cluster.work(LONG)
    if pod.has_sidecar:
        cluster.world.change_pod("p", containers(keeper=RUNS, keeper_restarts=1))
        await pod.start_sidecar()


async def replaced_at_once(cluster):
    await cluster.replace_resource(0)


async def replaced_late(cluster):
    await cluster.replace_resource(LONG)


async def redis_away(cluster):
    world = cluster.world
    world.store.is_down, world.server.connected = True, False
    await world.wait(LONG)
    world.store.is_down, world.server.connected = False, True
    assert not cluster.rival_gets_lock()  # it is the first to reach Redis
    await cluster.replica.reconnect()


async def redis_empty(cluster):
    """The status lists the lock by now.

    For a script and the local API, nothing else would: "Changes since the status are lost, normally those of about the
    last second".
    """
    await lose_data(cluster.world)


async def redis_empty_and_then_away(cluster):
    """The outage begins right after the restore, before the next renewal and the next regular pulse."""
    world = cluster.world
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
    await cluster.replica.controller.restore.restore("etl")
    await redis_away(cluster)


async def forced_deletion(cluster):
    cluster.is_force_deleted = True
    cluster.world.remove_pod("p")


async def forced_deletion_with_finalizer(cluster):
    cluster.is_force_deleted = True
    cluster.world.change_pod("p", FORCE_DELETED)


EVENTS = [
    sidecar_killed,
    replaced_at_once,
    replaced_late,
    redis_away,
    redis_empty,
    redis_empty_and_then_away,
    forced_deletion,
    forced_deletion_with_finalizer,
]


def assert_is_left_alone(cluster):
    world, pod = cluster.world, cluster.pod
    body = world.pod("p")
    assert (world.deleted(), body["spec"].get("activeDeadlineSeconds")) == ([], None)
    assert STOPPED not in body["metadata"]["annotations"]
    assert pod.losses == []
    assert "LeaseLost" not in [event["reason"] for event in world.events()]


async def work_and_end(cluster, token):
    """Let a healthy pod work on, and then end."""
    world, pod = cluster.world, cluster.pod
    await cluster.work(LONG)
    assert_is_left_alone(cluster)
    assert cluster.token() == token
    await pod.end_sidecar(is_killed=False)
    if pod.has_sidecar:
        world.change_pod("p", containers(keeper={"terminated": {"exitCode": 0}}))
    world.change_pod("p", EXITED)


async def work_until_killed(cluster):
    """Let the app of a force-deleted pod work until a slow kubelet has stopped it. No status reports its end.

    On a node that is cut off, the app works on, and no cell holds: "A pod that may still run loses such a lock only if
    the pod vanishes from the API server".
    """
    await cluster.work(20)
    await cluster.pod.end_sidecar(is_killed=False)  # the kubelet stops the sidecar together with the app
    await cluster.world.wait(KILL_SECONDS)
    assert not cluster.rival_gets_lock()


@pytest.fixture(params=[M, f"{M}/orders"], ids=["plain", "keyed"])
def locked(request, world, monkeypatch, tmp_path):
    """Return a context manager with a cluster whose pod has taken the lock in one way, and works."""

    @asynccontextmanager
    async def start(take_lock):
        replica = await Replica(world).lead()
        world.start(replica.controller.pods.heartbeat)
        cluster = Cluster(world, replica, Pod(world, monkeypatch, tmp_path, request.param))
        await replica.apply(M, **cluster.spec)
        try:
            await take_lock(cluster.pod)
            await cluster.work(TRY_EVERY)
            yield cluster
        finally:
            await cluster.pod.end_sidecar(is_killed=True)

    return start


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("take_lock", OWNERS)
async def test_a_lock_lasts_as_long_as_its_pod(world, locked, take_lock, event):
    async with locked(take_lock) as cluster:
        token = cluster.token()
        await event(cluster)
        await (work_until_killed(cluster) if cluster.is_force_deleted else work_and_end(cluster, token))

    if cluster.pod.has_job:
        set_job(world, "Failed", "load", uid=JOB_UID)
    for _ in range(3 if cluster.is_force_deleted else 1):  # the default grace period of 30 s must pass
        await cluster.pass_time()
    assert cluster.rival_gets_lock()


async def released_by_its_own_pod(cluster):
    await cluster.pod.release()


async def redis_away_during_the_release(cluster):
    world = cluster.world
    world.store.is_down, world.server.connected = True, False
    with pytest.raises(Unavailable):
        await cluster.pod.release()
    await world.wait(LONG)
    world.store.is_down, world.server.connected = False, True
    await cluster.replica.reconnect()
    cluster.pod.run_background()


RELEASES = [released_by_its_own_pod, redis_away_during_the_release]


@pytest.mark.parametrize("event", RELEASES)
@pytest.mark.parametrize("take_lock", OWNERS)
async def test_a_pod_that_has_released_runs_on_and_no_restore_brings_its_lock_back(world, locked, take_lock, event):
    async with locked(take_lock) as cluster:
        pod = cluster.pod
        await event(cluster)
        await cluster.pass_time()
        assert pod.shown_state() == ("released" if pod.has_sidecar and not pod.has_api else "")
        if pod.has_job:  # a hold outlasts the shares of its pods
            world.handle(pod.lock).force_release(pod.holder)
            await cluster.pass_time()
        await lose_data(world)
        await cluster.replica.reconnect()
        for _ in range(LONG // TRY_EVERY):
            await cluster.pass_time()
        assert cluster.rival_gets_lock()
        assert_is_left_alone(cluster)
