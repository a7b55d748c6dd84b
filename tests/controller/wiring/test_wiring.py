"""The parts as the active replica connects them: each stops, releases or restores at keys, and more than one thing."""

import pytest

from konductor_core import LeaseLost
from konductor_core.controller.datastore import store
from konductor_core.controller.installation import claim
from konductor_core.controller.objects import key_reader
from konductor_core.controller.pods.arrivals import counting
from konductor_core.flows import holds
from konductor_core.flows.acquisition import permits
from konductor_core.flows.maintenance import installation, namespace_markers, pod_notes, reclaiming
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.models import MutexSpec
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.values.installation import InstallationMarker
from konductor_core.values.members import PodRole
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets, idle, lose_data
from tests.controller.wiring.world import OURS, containers, ref
from tests.support.failed_jobs import failed, report

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


def hold_keys(world, names, **annotations):
    """Create a running pod of each name, which holds the key of that name."""
    for name in names:
        world.add_pod(name, containers(), acquire_mutex=f"m/{name}", **annotations)
        world.hold(f"{M}/{name}", name)


# ---- stopping and releasing


async def test_replace_deletes_the_holder_of_each_key_that_a_newer_request_wants(world):
    replica = await Replica(world).lead()
    await replica.apply(M, keyed=True, onConflict="Replace")
    hold_keys(world, "abc")
    await replica.notice(M)
    for key in "ac":
        world.queue(f"{M}/{key}", "new")
    await replica.notice(M)
    assert world.deleted() == ["uid-a", "uid-c"]


async def test_max_hold_deletes_the_holder_of_each_key_when_its_own_time_is_up(world):
    replica = await Replica(world).lead()
    await replica.apply(M, keyed=True, maxHold="10s")
    for names in ("ab", "c"):
        hold_keys(world, names)
        await replica.notice(M)
        await world.wait(5)
    assert world.deleted() == ["uid-a", "uid-b"]


async def test_each_pod_that_loses_the_lease_of_its_key_is_deleted(world):
    replica = await Replica(world).lead()
    await replica.apply(M, keyed=True)
    hold_keys(world, "abc", on_lost="delete-pod")
    await replica.notice(M)
    for key in "ac":
        world.handle(f"{M}/{key}").force_release(key)
    await replica.notice(M)
    assert world.deleted() == ["uid-a", "uid-c"]


async def test_ended_pods_lose_their_keys_also_if_one_read_is_too_short_for_all_keys(world, monkeypatch):
    for module in (store, key_reader):
        monkeypatch.setattr(module, "BUSY_KEYS", 2)
    monkeypatch.setattr(store, "LATEST_KEYS", 0)
    replica = await Replica(world).lead()
    await replica.apply(M, keyed=True)
    hold_keys(world, "abcd")
    await replica.notice(M)
    for name in "ad":
        world.end_pod(name)
    await world.wait(SOON)
    assert [world.holders(f"{M}/{key}") for key in "abcd"] == [[], ["b"], ["c"], []]


async def test_holds_keep_all_their_keys_between_pods_and_end_with_their_own_runs(world):
    replica = await Replica(world).lead()
    await replica.apply("barrier/b", keyed=True, expected=1, timeout="1h")
    await replica.apply(M, keyed=True)
    runs = {"a": "r1", "b": "r1", "c": "r2", "d": "r3"}
    for key, run in runs.items():
        lease = world.hold(f"{M}/{key}", f"barrier/b/{run}", pod=key, ttl_ms=12_000, is_hold=True)
        world.k.driver.run(permits.release(keys_of(ref(f"{M}/{key}")), lease.holder, member=lease.member))
    await replica.notice(M)
    await world.wait(12)
    assert all(world.holders(f"{M}/{key}") for key in runs)
    for run in ("r1", "r2"):
        world.handle(f"barrier/b/{run}").arrive("test")
    await replica.notice("barrier/b")
    assert [world.holders(f"{M}/{key}") for key in runs] == [[], [], [], ["barrier/b/r3"]]


# ---- a new leader


async def test_a_new_leader_deletes_each_pod_that_has_lost_any_of_its_leases_before(world):
    world.handle(M).define(keyed=True)
    for name in "abc":
        world.add_pod(name, containers(), acquire_mutex=f"m/{name}1, m/{name}2", on_lost="delete-pod")
        world.hold(f"{M}/{name}1 {M}/{name}2", name)
    world.handle(f"{M}/a1").force_release("a")
    world.handle(f"{M}/c2").force_release("c")
    await Replica(world).lead()
    assert world.deleted() == ["uid-a", "uid-c"]


async def test_a_new_leader_deletes_nothing_if_redis_was_taken_over_since_its_last_check(world):
    replica = Replica(world)
    await replica.controller.ownership._check()
    assert replica.controller.ownership.stands
    world.k.driver.run(installation.write_mark(InstallationMarker("another-installation")))
    await world.store.define(ref(M), MutexSpec(), {}, "cr/of-the-other-cluster")
    await replica.lead()
    assert len(world.k.objects()) == 1
    world.k.driver.run(installation.write_mark(InstallationMarker(OURS)))
    await world.wait(claim.CHECK_INTERVAL_SECONDS + SOON)
    assert world.k.objects() == [], "in its own Redis, an object ends with its resource"


# ---- restoring


@pytest.mark.parametrize("lost", ["*", "warehouse"])
async def test_each_lost_namespace_gets_back_every_key_holder_and_member(world, lost):
    def leases():
        holders = [lease for name in names for key in "ab" for lease in world.handle(f"{name}/{key}").status().holders]
        return sorted((lease.holder, lease.token, sorted(user.uid for user in lease.users)) for lease in holders)

    replica, names = await Replica(world).lead(), ("semaphore/s", "warehouse:semaphore/s")
    for name in names:
        await replica.apply(name, keyed=True, permits=2)
        for key, holder, pod in (("a", "both", "p"), ("a", "both", "q"), ("a", "alone", "r"), ("b", "alone", "r")):
            world.hold(f"{name}/{key}", holder, pod=pod)
        await replica.notice(name)
    before = leases()
    replica.controller.reconciler.reconcile = idle  # so only the check of the markers can notice the loss
    await lose_data(world, lost)
    assert leases() == before
    assert [world.handle(name).keys().total for name in names] == [2, 2]


async def test_the_pauses_of_an_object_and_of_its_keys_are_restored(world):
    replica, names = await Replica(world).lead(), (f"{M}/a", f"{M}/b", M)
    await replica.apply(M, keyed=True)
    for name in names:
        world.handle(name).pause(reason=f"repair of {name}")
    await replica.notice(M)
    before = [world.handle(name).status().pauses for name in names]
    await lose_data(world)
    assert [world.handle(name).status().pauses for name in names] == before


async def test_the_arrivals_and_the_superseded_work_of_every_run_are_restored(world):
    replica, runs = await Replica(world).lead(), ("barrier/b/r1", "barrier/b/r2")
    await replica.apply("barrier/b", keyed=True, expected=4)
    for run in runs:
        for name in "ab":
            world.handle(run).arrive(name)
        report(world.k, run, *(failed(id=name, is_superseded=True) for name in "cd"))
    await replica.notice("barrier/b")
    await lose_data(world)
    for run in runs:
        status = world.handle(run).status()
        assert (status.arrived, sorted(failure.id for failure in status.failures)) == (2, ["c", "d"])


async def test_the_record_of_each_lost_hold_is_restored_also_if_its_key_is_not_listed(world, monkeypatch):
    monkeypatch.setattr(store, "LATEST_KEYS", 0)
    replica = await Replica(world).lead()
    await replica.apply("barrier/b", keyed=True, expected=1, timeout="1h")
    await replica.apply(M, keyed=True)
    for key in "ab":
        world.hold(f"{M}/{key}", f"barrier/b/{key}", pod=key, is_hold=True)
        world.handle(f"{M}/{key}").force_release(f"barrier/b/{key}")
    await replica.notice(M)
    await lose_data(world)
    for key in "ab":
        with pytest.raises(LeaseLost):
            world.hold(f"{M}/{key}", f"barrier/b/{key}", pod="later", is_hold=True)


async def test_after_a_restore_redis_knows_again_which_holders_are_pods_of_this_cluster(world):
    replica = await Replica(world).lead()
    await replica.apply(M, keyed=True)
    hold_keys(world, "ab")
    await replica.notice(M)
    await lose_data(world)
    assert [world.k.driver.run(pod_notes.installation_of("etl", f"uid-{name}")) for name in "ab"] == [OURS, OURS]


async def test_the_marker_of_each_deleted_namespace_is_removed(world):
    for namespace in ("gone-1", "gone-2"):
        world.k.driver.run(namespace_markers.mark(world.store.system, namespace))
    await Replica(world).lead()
    assert world.k.driver.run(namespace_markers.marked(world.store.system)) == ["etl", "warehouse"]


async def test_every_paused_slot_is_restored(world):
    replica, pool = await Replica(world).lead(), world.handle("semaphore/dbs")
    await replica.apply("semaphore/dbs", slots=["a", "b", "c"])
    pauses = tuple(pool.pause(reason=f"disk {slot} is full", slot=slot).pause for slot in "ab")
    await replica.notice("semaphore/dbs")
    await lose_data(world)
    assert (pool.status().paused_slots, pool.acquire(timeout=0).slots) == (pauses, ("c",))


async def test_the_lease_of_a_hold_is_never_back_at_a_key_without_its_record(world):
    def look(_flow):
        if world.k.driver.run(reclaiming.lease_of(keys, "barrier/b")):
            record = world.k.driver.run(holds.read_hold(keys, "barrier/b"))
            seen.add(tuple(step.name for step in record.steps))

    replica, keys, seen = await Replica(world).lead(), keys_of(ref(f"{M}/a")), set()
    await replica.apply("barrier/b", expected=1, timeout="1h")
    await replica.apply(M, keyed=True)
    world.hold(f"{M}/a", "barrier/b", pod="p", is_hold=True, role=PodRole("deploy", "deploy"))
    await replica.notice(M)
    world.store.before_flow = look
    await lose_data(world)
    assert seen == {("deploy",)}


async def test_every_member_of_a_wait_group_is_restored_at_its_key(world):
    replica, group = await Replica(world).lead(), world.handle("waitgroup/w/r1")
    await replica.apply("waitgroup/w", keyed=True)
    for name in "abcd":
        group.add(name)
    for name in "ab":
        group.done(name)
    await replica.notice("waitgroup/w")
    before = group.status()
    await lose_data(world)
    after = group.status()
    assert (after.counter, after.members, after.finished) == (2, before.members, before.finished)


async def test_each_key_of_a_gate_is_restored_with_its_override_and_its_deadline(world):
    def states():
        return [(status.phase, status.epoch, status.deadline_ms) for status in (opened.status(), closed.status())]

    replica, opened, closed = await Replica(world).lead(), world.handle("gate/g/r1"), world.handle("gate/g/r2")
    await replica.apply("gate/g", keyed=True, timeout="1h")
    opened.open()
    closed.close()
    await replica.notice("gate/g")
    before = states()
    await lose_data(world)
    assert states() == before


async def test_each_key_that_was_reset_learns_again_which_pods_it_waits_for(world):
    def missing():
        return [[each.id for each in world.handle(f"barrier/b/{key}").status().missing] for key in "ab"]

    replica = await Replica(world).lead()
    await replica.apply("barrier/b", keyed=True, expected=2)
    for key in "ab":
        world.handle(f"barrier/b/{key}").arrive("test")
        world.add_pod(key, arrive_barrier=f"b/{key}")
    await replica.notice("barrier/b")
    await world.wait(counting.LIST_SPACING_S)
    for key in "ab":
        world.handle(f"barrier/b/{key}").reset()
    assert missing() == [[], []]
    await replica.notice("barrier/b")
    await world.wait(counting.LIST_SPACING_S)
    assert missing() == [["uid-a"], ["uid-b"]]


# ---- runs

GATED = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}]}}


def measured(replica, metric, kind="Barrier"):
    labels = {"kind": kind, "namespace": "etl", "name": "b"}
    return replica.controller.metrics.registry.get_sample_value(f"konductor_{metric}", labels)


async def red_then_green(world):
    replica = await Replica(world).lead()
    await replica.apply("barrier/b", keyed=True, expected=1)
    world.handle("barrier/b/v0").arrive("test")
    await world.wait(SOON)
    report(world.k, "barrier/b/v1", failed())
    await replica.notice("barrier/b")
    assert alarms(world, replica) == (True, True)
    world.handle("barrier/b/v2").arrive("test")
    await replica.notice("barrier/b")
    await world.wait(2 * SOON)
    return replica


def alarms(world, replica):
    """Return whether the alert's condition holds, and whether explain, top and the page show a cause."""
    # This replica leads without an election, so Redis knows of no controller.
    causes = [cause for cause in world.k.stuck().causes if cause.type != "controller"]
    return bool(measured(replica, "failed_arrivals")), any(cause.needs_action for cause in causes)


async def test_a_failed_run_stays_visible_without_an_alarm_once_a_later_run_has_succeeded(world):
    replica = await red_then_green(world)
    assert alarms(world, replica) == (False, False)
    overview = world.k.stuck()
    assert (overview.stuck, overview.past_failures) == ((), ("barrier/b/v1",))
    assert "failed" in [cause.type for cause in world.k.explain("barrier/b/v1").causes]
    world.handle("barrier/b/v1").fail("by hand")
    world.handle("barrier/b/v2").delete()
    await replica.notice("barrier/b")
    status = world.cache.resource(ref("barrier/b")).status
    assert (status["phase"], status.get("blockedBy"), status["keys"][0]["phase"]) == ("Open", None, "Failed")
    assert alarms(world, replica) == (False, False)


@pytest.mark.parametrize("wait", [{"wait_barrier": "b"}, {"wait_for": "barrier/b"}, {"wait_gate": "g"}], ids=str)
async def test_a_failed_run_alarms_again_while_a_pod_waits_for_it(world, wait):
    replica = await red_then_green(world)
    await replica.apply("gate/g", keyed=True, conditions=[{"type": "Barrier", "name": "b"}])
    world.add_pod("report", GATED, phase="Pending", wait_mode="schedule", run="v1", **wait)
    for is_waiting in (True, False):
        for name in ("gate/g", "gate/g", "gate/g", "barrier/b"):
            await replica.notice(name)
        await world.wait(counting.RETRY_INTERVAL_S + SOON)
        assert alarms(world, replica) == (is_waiting, is_waiting)
        assert bool(world.k.stuck().past_failures) != is_waiting
        world.end_pod("report")


async def test_only_keys_that_cannot_make_room_count_towards_the_alert_on_their_limit(world):
    replica = await Replica(world).lead()
    await replica.apply("barrier/b", keyed=True, expected=1)
    await replica.apply("mutex/b", keyed=True)
    for key in "xyz":
        world.handle(f"barrier/b/{key}").arrive("a")
        world.handle(f"mutex/b/{key}").lock(timeout=0).release()
    world.hold("mutex/b/x", "holder", pod="", uid="")
    for name in ("barrier/b", "mutex/b"):
        await replica.notice(name)
    assert [measured(replica, "keys_used_ratio", kind) for kind in ("Barrier", "Mutex")] == [3 / 20_000, 1 / 10_000]


@pytest.mark.parametrize("latest_keys", [20, 0], ids=["listed", "not listed once open"])
async def test_unscheduled_pods_are_checked_only_when_their_own_run_may_have_opened(world, monkeypatch, latest_keys):
    monkeypatch.setattr(store, "LATEST_KEYS", latest_keys)
    replica = await Replica(world).lead()
    await replica.apply("barrier/b", keyed=True, expected=2)
    for name, wait, run in (("by-run", "b", "v1"), ("by-key", "b/v1", "v2"), ("other", "b", "v2")):
        world.add_pod(name, GATED, phase="Pending", wait_mode="schedule", wait_barrier=wait, run=run)
    await world.wait(SOON)
    await replica.notice("barrier/b")
    flows = []
    world.store.before_flow = lambda flow: flows.append(flow.__name__)
    for arrival, gated in (("a", 3), ("b", 1)):
        world.handle("barrier/b/v1").arrive(arrival)
        await replica.notice("barrier/b")
        assert (replica.controller.pods.scheduling_gates.waiting, flows.count("count_waiter")) == (gated, 0)
