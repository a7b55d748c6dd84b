"""A hold is renewed for as long as its own Job may make pods, or its barrier waits."""

import pytest

from konductor_core import LeaseLost
from konductor_core.controller.pods.arrivals.attempt_cache import AttemptCache
from konductor_core.controller.pods.holding.holds import API_TIMEOUT_S, RETRY_DELAY_S, HoldManager
from konductor_core.flows import holds
from konductor_core.flows.acquisition import permits
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.storage import keys
from konductor_core.values.holds import job_holder
from konductor_core.values.identity import ObjectRef
from konductor_core.values.members import JobStamp
from tests.controller.wiring.world import DELETING, merged, ref

pytestmark = pytest.mark.skipping_loop

M, SHARED = "mutex/m", "warehouse:mutex/m"
UID, LATER_UID = "aaaaaaaa-0000", "bbbbbbbb-0000"
OF_JOB, OF_BARRIER = job_holder("load", UID), "barrier/b"
TTL = 30
FAILED = {"status": {"conditions": [{"type": "Failed", "status": "True"}]}}


@pytest.fixture
def attempt_cache(world):
    for name in (M, SHARED):
        world.handle(name).define()
    return AttemptCache(world.cache, world.api, world.store.system, lambda: False)


async def started(world, attempt_cache):
    part = world.start(HoldManager(world.cache, world.api, world.store, attempt_cache, world.error_reporter))
    await world.wait()
    return part


def put_job(world, attempt_cache, patch=None, *, uid=UID, namespace="etl", watched=True):
    """Create or change the Job `load`; without a uid, delete it."""
    key = ObjectRef("Job", namespace, "load")
    body = merged({"metadata": {"name": "load", "namespace": namespace, "uid": uid}, "spec": {}}, patch or {})
    world.api.put(key, body if uid else None)
    if watched:
        attempt_cache.living.put(key, Job.of(body) if uid else None)


def pod_runs(world, holder, names=M, pod="p", ttl_ms=TTL * 1000, **terms):
    """Let a pod join a hold and leave it again, and return its token."""
    lease = world.hold(names, holder, pod=pod, ttl_ms=ttl_ms, is_hold=True, **terms)
    for name in names.split():
        world.k.driver.run(permits.release(keys_of(ref(name)), holder, member=lease.member))
    return lease.token


def state(world, holder, name=M):
    """Return `held`, or what a later pod of the hold finds: `ended` or `lost`."""
    if world.holders(name) == [holder]:
        return "held"
    try:
        world.hold(name, holder, pod="later", is_hold=True)
    except LeaseLost:
        return "lost"
    return "ended"


async def test_a_hold_is_renewed_three_times_in_a_ttl_without_asking_the_api(world, attempt_cache):
    put_job(world, attempt_cache)
    pod_runs(world, OF_JOB)
    part = await started(world, attempt_cache)
    await world.wait(2 * TTL)
    status = world.handle(M).status()
    assert status.first.expires_ms - status.now_ms == pytest.approx(TTL * 1000, abs=10)
    await world.wait(TTL / 3 - 1)
    flows = world.store.flows
    await world.show(part, M)
    assert world.store.flows == flows + 1, "only the snapshot was read"
    assert world.handle(M).status().first.expires_ms == status.first.expires_ms
    assert (world.api.calls, attempt_cache._namespaces) == ([], {"etl"})


@pytest.mark.parametrize("watched", [True, False], ids=["seen", "not seen"])
@pytest.mark.parametrize(
    "change",
    [{"patch": FAILED}, {"patch": {"spec": {"suspend": True}}}, {"patch": DELETING}, {"uid": ""}, {"uid": LATER_UID}],
    ids=["failed", "suspended", "being deleted", "deleted", "a new Job of the same name"],
)
async def test_a_hold_ends_when_its_own_job_makes_no_more_pods(world, attempt_cache, change, watched):
    put_job(world, attempt_cache, watched=watched)
    pod_runs(world, OF_JOB)
    await started(world, attempt_cache)
    await world.wait(1)
    assert state(world, OF_JOB) == "held"
    put_job(world, attempt_cache, **change, watched=watched)
    await world.wait(0.1 if watched else TTL / 3)
    assert state(world, OF_JOB) == "ended"


async def test_a_watch_that_still_shows_an_earlier_job_ends_no_hold(world, attempt_cache):
    put_job(world, attempt_cache, FAILED, uid=LATER_UID)
    put_job(world, attempt_cache, watched=False)
    pod_runs(world, OF_JOB)
    await started(world, attempt_cache)
    await world.wait(2 * TTL)
    assert state(world, OF_JOB) == "held"


@pytest.mark.parametrize("fault", ["is away", "hangs"])
async def test_holds_are_renewed_while_the_api_fails_and_judged_soon_after(world, attempt_cache, fault):
    world.handle("mutex/n").define()
    pod_runs(world, OF_JOB)
    pod_runs(world, job_holder("other", UID), "mutex/n")
    world.api.is_down, world.api.delay = fault == "is away", 3600.0 * (fault == "hangs")
    await started(world, attempt_cache)
    await world.wait(RETRY_DELAY_S / 2)
    assert world.api.calls == ["get Job"], "one failure is enough for a round"
    await world.wait(2 * TTL)
    assert len(world.holders(M) + world.holders("mutex/n")) == 2
    world.api.is_down, world.api.delay = False, 0.0
    await world.wait(API_TIMEOUT_S + RETRY_DELAY_S)
    assert (world.holders(M) + world.holders("mutex/n"), world.retries()) == ([], [])


async def test_a_pod_that_joins_during_the_verdict_has_the_hold_judged_again(world, attempt_cache):
    def create_job(_):
        world.api.before_call = lambda _: None
        pod_runs(world, OF_JOB, pod="second")

    pod_runs(world, OF_JOB)
    world.api.before_call, world.api.delay = create_job, 0.01
    await started(world, attempt_cache)
    await world.wait(0.02)
    assert world.holders(M) == [OF_JOB]
    await world.wait(0.5)
    assert (state(world, OF_JOB), world.api.calls) == ("ended", ["get Job"] * 2)


async def test_a_job_that_ends_during_the_verdict_is_judged_again_at_once(world, attempt_cache):
    def fail_job(flow):
        if flow.__name__ == "conclude":
            world.store.before_flow = lambda _: None
            put_job(world, attempt_cache, FAILED)

    put_job(world, attempt_cache)
    pod_runs(world, OF_JOB)
    world.store.before_flow = fail_job
    await started(world, attempt_cache)
    await world.wait(0.5)
    assert state(world, OF_JOB) == "ended"


@pytest.mark.parametrize("end", ["opens", "fails", "is deleted"])
@pytest.mark.parametrize("key", ["", "/r1"])
async def test_a_hold_ends_with_its_barrier(world, attempt_cache, end, key):
    world.handle(OF_BARRIER).define(1, timeout="1h", keyed=bool(key))
    pod_runs(world, OF_BARRIER + key)
    part = await started(world, attempt_cache)
    await world.wait(2 * TTL + 1)
    barrier = world.handle(OF_BARRIER + key)
    assert (state(world, OF_BARRIER + key), barrier.status().waiting) == ("held", 0)
    if end == "is deleted":
        world.handle(OF_BARRIER).delete()
    elif end == "opens":
        barrier.arrive("x")
    else:
        barrier.fail("by hand")
    await world.show(part, OF_BARRIER + key)
    assert state(world, OF_BARRIER + key) == "ended"


async def test_the_barrier_of_another_run_ends_no_hold(world, attempt_cache):
    world.handle(OF_BARRIER).define(1, timeout="1h", keyed=True)
    pod_runs(world, "barrier/b/r1")
    part = await started(world, attempt_cache)
    world.handle("barrier/b/r2").arrive("x")
    await world.show(part, "barrier/b/r2")
    await world.wait(1)
    assert state(world, "barrier/b/r1") == "held"


async def test_a_lost_hold_is_remembered_for_as_long_as_its_run_would_be(world, attempt_cache):
    world.handle(OF_BARRIER).define(1, timeout="1m", keyed=True, key_ttl="2m")
    pod_runs(world, "barrier/b/r1")
    world.handle(M).force_release("barrier/b/r1")
    await started(world, attempt_cache)
    await world.wait(110)
    assert (state(world, "barrier/b/r1"), world.handle(OF_BARRIER).keys().total) == ("lost", 0)
    await world.wait(10 + holds.LONGEST_PAUSE)
    assert state(world, "barrier/b/r1") == "ended"


@pytest.mark.parametrize(
    "holder,verdict",
    [("no-end", "ended"), ("@team-b/barrier/b", "lost"), ("barrier/endless", "lost")],
    ids=["a name without an end", "an uninvited namespace", "a barrier without a timeout"],
)
async def test_a_hold_that_nothing_might_end_is_not_kept(world, attempt_cache, holder, verdict):
    world.handle("barrier/endless").define(1)
    world.handle("team-b:barrier/b").define(1, timeout="1h")
    pod_runs(world, holder)
    await started(world, attempt_cache)
    assert state(world, holder) == verdict


async def test_a_hold_whose_barrier_cannot_be_read_is_given_up(world, attempt_cache):
    world.redis.set(keys_of(ref(OF_BARRIER)).meta, "junk")
    pod_runs(world, OF_BARRIER)
    await started(world, attempt_cache)
    assert state(world, OF_BARRIER) == "lost"


async def test_an_outage_during_the_verdict_gives_nothing_up(world, attempt_cache):
    def fail_once(flow):
        world.store.is_down = flow.__name__ == "judge_barrier" and world.now == 0

    world.handle(OF_BARRIER).define(1, timeout="1h")
    pod_runs(world, OF_BARRIER)
    world.store.before_flow = fail_once
    await started(world, attempt_cache)
    await world.wait(2 * TTL)
    assert state(world, OF_BARRIER) == "held"


@pytest.mark.parametrize("end", ["Job", "barrier"])
async def test_the_hold_of_a_guest_follows_the_guests_own_job_or_barrier(world, attempt_cache, end):
    put_job(world, attempt_cache)
    world.handle(OF_BARRIER).define(1, timeout="1h")
    holder = f"@etl/{OF_JOB if end == 'Job' else OF_BARRIER}"
    pod_runs(world, holder, SHARED)
    part = await started(world, attempt_cache)
    await world.wait(2 * TTL + 1)
    assert state(world, holder, SHARED) == "held"
    put_job(world, attempt_cache, FAILED)
    world.handle(OF_BARRIER).arrive("x")
    await world.show(part, OF_BARRIER)
    assert state(world, holder, SHARED) == "ended"


@pytest.mark.parametrize("enabled,verdict", [("true", "held"), ("false", "ended")])
async def test_a_barrier_that_is_about_to_be_restored_ends_no_hold(world, attempt_cache, enabled, verdict):
    world.add_namespace("etl", enabled=enabled)
    world.k.driver.run(namespace_markers.unmark(world.store.system, "etl"))
    pod_runs(world, "@etl/barrier/b", SHARED)
    await started(world, attempt_cache)
    assert state(world, "@etl/barrier/b", SHARED) == verdict


async def test_a_barrier_that_redis_loses_after_the_look_at_its_marker_ends_no_hold(world, attempt_cache):
    def lose_the_barrier(flow):
        if "judge" in getattr(flow, "__name__", ""):
            world.redis.delete(*world.redis.keys("konductor:{etl}:*"))

    world.handle("barrier/b").define(2, timeout="1h")
    pod_runs(world, "@etl/barrier/b", SHARED)
    world.store.before_flow = lose_the_barrier
    await started(world, attempt_cache)
    assert not world.redis.keys("konductor:{etl}:*")
    assert state(world, "@etl/barrier/b", SHARED) == "held"


async def test_a_barrier_that_is_lost_and_restored_between_the_looks_at_its_marker_ends_no_hold(world, attempt_cache):
    def lose_then_restore(flow):
        if not steps and "judge" in getattr(flow, "__name__", ""):
            world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
            steps.append("lost")
        elif steps == ["lost"]:
            world.handle("barrier/b").define(2, timeout="1h")
            world.k.driver.run(namespace_markers.mark(world.store.system, "etl"))
            steps.append("restored")

    steps = []
    world.handle("barrier/b").define(2, timeout="1h")
    pod_runs(world, "@etl/barrier/b", SHARED)
    world.store.before_flow = lose_then_restore
    await started(world, attempt_cache)
    assert steps == ["lost", "restored"]
    assert state(world, "@etl/barrier/b", SHARED) == "held"


async def test_nothing_is_judged_in_a_namespace_until_it_is_restored(world, attempt_cache):
    world.k.driver.run(namespace_markers.unmark(world.store.system, "etl"))
    pod_runs(world, OF_JOB)
    await started(world, attempt_cache)
    await world.wait(5.5)
    assert world.holders(M) == [OF_JOB]
    world.k.driver.run(namespace_markers.mark(world.store.system, "etl"))
    await world.wait(RETRY_DELAY_S)
    assert world.holders(M) == []


async def test_a_hold_that_redis_has_lost_counts_as_lost(world, attempt_cache):
    put_job(world, attempt_cache)
    pod_runs(world, OF_JOB)
    await started(world, attempt_cache)
    world.redis.flushall()
    world.add_namespace("etl")
    world.handle(M).define()
    await world.wait(TTL / 3)
    assert state(world, OF_JOB) == "lost"


@pytest.mark.parametrize("end", ["its Job", "its namespace"])
async def test_nothing_is_remembered_of_a_hold_after_the_end_of(world, attempt_cache, end):
    put_job(world, attempt_cache)
    pod_runs(world, OF_JOB)
    part = await started(world, attempt_cache)
    if end == "its Job":
        put_job(world, attempt_cache, FAILED)
    else:
        world.cache.namespaces.put("etl", None)
    await world.wait(TTL)
    assert not (part._holds)
    assert not (part._renew_at)
    assert not (part._ended_by)
    assert "etl" not in part._queue


@pytest.mark.parametrize("news", ["snapshot", "own pod", "guest's pod"])
async def test_a_new_hold_is_found_by_a_snapshot_or_by_its_pod(world, attempt_cache, news):
    put_job(world, attempt_cache)
    part = await started(world, attempt_cache)
    name, holder = (SHARED, f"@etl/{OF_JOB}") if news == "guest's pod" else (M, OF_JOB)
    host = {"acquire_namespace": " warehouse "} if news == "guest's pod" else {}
    world.add_pod("p", phase="Pending", acquire_mutex="m", hold_until="job", **host)
    await world.wait(1)
    pod_runs(world, holder, name)
    if news == "snapshot":
        await world.show(part, name)
    else:
        (world.end_pod if host else world.remove_pod)("p")
    await world.wait(2 * TTL)
    assert state(world, holder, name) == "held"


async def test_other_pods_and_leases_cause_no_calls(world, attempt_cache):
    world.add_namespace("private")
    part = await started(world, attempt_cache)
    world.add_pod("p", acquire_mutex="m", hold_until="job")
    await world.wait(1)
    world.hold(M, "plain")
    status, flows = world.handle(M).status(), world.store.flows
    part.note(ref(M), status)
    world.change_pod("p", {"spec": {"nodeName": "node-1"}})
    world.add_pod("plain", acquire_mutex="m")
    world.add_pod("uninvited", acquire_mutex="m", hold_until="job", acquire_namespace="private")
    await world.wait(1)
    assert world.store.flows == flows


@pytest.mark.parametrize("change", ["a further object", "a further object, found by its pod", "acquired anew"])
async def test_a_new_lease_of_a_known_hold_is_renewed_within_its_own_ttl(world, attempt_cache, change):
    put_job(world, attempt_cache)
    world.handle("mutex/n").define()
    pod_runs(world, OF_JOB, ttl_ms=3_600_000)
    name, terms = "mutex/n", {}
    if change == "acquired anew":
        world.handle(M).force_release(OF_JOB)
    part = await started(world, attempt_cache)
    await world.wait(1)
    if change == "acquired anew":
        name, terms = M, {"job": JobStamp(UID, 1, 2 * 10**12)}
    pod_runs(world, OF_JOB, name, ttl_ms=3_000, **terms)
    if "pod" in change:
        world.add_pod("p", acquire_mutex="n", hold_until="job")
    else:
        await world.show(part, name)
    await world.wait(TTL)
    assert world.holders(name) == [OF_JOB]


async def test_a_hold_without_an_expiry_is_still_looked_at(world, attempt_cache):
    put_job(world, attempt_cache, watched=False)
    pod_runs(world, OF_JOB, ttl_ms=0)
    await started(world, attempt_cache)
    put_job(world, attempt_cache, FAILED, watched=False)
    await world.wait(holds.LONGEST_PAUSE - 1)
    assert world.holders(M) == [OF_JOB]
    await world.wait(1)
    assert world.holders(M) == []


async def test_a_hold_that_is_superseded_at_one_object_gives_up_the_others(world, attempt_cache):
    put_job(world, attempt_cache)
    world.handle("mutex/n").define(on_conflict="Replace")
    pod_runs(world, OF_JOB, f"{M} mutex/n", job=JobStamp(UID, 1_000))
    await started(world, attempt_cache)
    world.queue("mutex/n", "newer", job=JobStamp(LATER_UID, 2_000))
    await world.wait(TTL / 3)
    assert world.holders(M) == []


async def test_junk_in_the_list_of_holds_is_passed_over_and_a_fault_is_reported(world, attempt_cache):
    put_job(world, attempt_cache)
    pod_runs(world, OF_JOB)
    world.redis.zadd(keys.holds("etl"), {"junk": 1, "mutex/broken\nbarrier/b": 2})
    world.redis.set(keys_of(ref("mutex/broken")).meta, "junk")
    world.handle(OF_BARRIER).define(1, timeout="1h")
    await started(world, attempt_cache)
    await world.wait(2 * TTL)
    assert state(world, OF_JOB) == "held"
    (notice,) = world.recorder
    assert (notice.about.namespace, notice.message.partition(":")[0]) == ("etl", "cannot renew the leases of barrier/b")


async def test_one_snapshot_of_a_barrier_ends_the_holds_of_several_runs_at_all_their_keys(world, attempt_cache):
    world.handle(OF_BARRIER).define(1, timeout="1h", keyed=True)
    world.handle("mutex/keyed").define(keyed=True)
    for run in ("r1", "r2"):
        pod_runs(world, f"{OF_BARRIER}/{run}", f"mutex/keyed/{run}-a mutex/keyed/{run}-b")
    part = await started(world, attempt_cache)
    await world.wait(1)
    assert world.handle("mutex/keyed").keys().busy == 4
    for run in ("r1", "r2"):
        world.handle(f"{OF_BARRIER}/{run}").arrive("x")
    await world.show(part, OF_BARRIER)
    assert world.handle("mutex/keyed").keys().busy == 0
