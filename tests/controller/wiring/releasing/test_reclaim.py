"""A lease or a request ends when its own pod has ended, and with no other pod."""

import pytest

from konductor_core.controller.pods.releasing import reclaim
from konductor_core.controller.pods.releasing.known_pods import NOTE_REFRESH_S, REMEMBER_FOR_S
from konductor_core.controller.pods.releasing.reclaim import SETTLE, SWEEP_INTERVAL, LeaseReclaimer
from konductor_core.flows.acquisition import binding, parked
from konductor_core.flows.maintenance import pod_notes, presence
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.storage import keys
from konductor_core.values.process import Owner
from tests.controller.wiring.world import DELETING, OURS, containers, pod_key, ref

pytestmark = pytest.mark.skipping_loop

S, SHARED = "semaphore/s", "warehouse:semaphore/s"
SOON = SETTLE + 0.5
"""Seconds after which all has happened that does not wait for the next sweep."""


async def started(world, permits=5):
    for name in (S, SHARED):
        world.handle(name).define(permits)
    part = world.start(LeaseReclaimer(world.cache, world.api, world.store, world.error_reporter))
    await world.wait()
    return part


async def left(world, part, name=S, seconds=SOON):
    """Show a snapshot, and return who still holds after a while."""
    await world.show(part, name)
    await world.wait(seconds)
    return world.holders(name)


@pytest.mark.parametrize("end", ["end_pod", "remove_pod"])
@pytest.mark.parametrize("is_seen_first", [True, False])
async def test_all_leases_of_an_ended_pod_are_released_and_no_others(world, end, is_seen_first):
    world.add_pod("a")
    world.add_pod("b")
    part = await started(world)
    for holder in ("a", "a/0123456789", "named"):
        world.hold(S, holder, pod="a")
    world.hold(S, "b")
    world.hold(S, "laptop", pod="", uid="")
    if is_seen_first:
        assert len(await left(world, part)) == 5
    getattr(world, end)("a")
    if not is_seen_first:
        await world.show(part, S)
    await world.wait(SOON)
    assert world.holders(S) == ["b", "laptop"]


@pytest.mark.parametrize("patch", [{}, DELETING], ids=["running", "terminating"])
async def test_a_watched_pod_that_has_not_ended_keeps_its_lease_and_costs_no_call(world, patch):
    part = await started(world)
    world.add_pod("a")
    world.hold(S, "a")
    await world.show(part, S)
    flows = world.store.flows
    world.change_pod("a", patch)
    await world.wait(3 * SWEEP_INTERVAL)
    assert (world.holders(S), world.api.calls, world.store.flows) == (["a"], [], flows)


async def test_the_api_is_asked_about_a_pod_that_is_missing_but_not_about_one_that_has_ended(world):
    part = await started(world)
    for name in ("ended", "missing"):
        world.add_pod(name)
        world.hold(S, name)
    await world.show(part, S)
    world.api.is_down = True
    world.end_pod("ended")
    world.remove_pod("missing")
    await world.wait(SWEEP_INTERVAL)
    assert world.holders(S) == ["missing"]
    world.api.is_down = False
    await world.wait(2 * SWEEP_INTERVAL)
    assert world.holders(S) == []


@pytest.mark.parametrize("cache", ["lacks it", "has its ended predecessor", "has its running predecessor"])
async def test_a_pod_that_the_watch_has_not_shown_yet_keeps_its_lease(world, cache):
    part = await started(world)
    if cache != "lacks it":
        world.add_pod("a", uid="uid-former", phase="Failed" if "ended" in cache else "Running")
    world.add_pod("a", watched=False)
    world.hold(S, "a/0123456789", pod="a")
    assert await left(world, part, seconds=2 * SWEEP_INTERVAL) == ["a/0123456789"]


@pytest.mark.parametrize("is_seen_first", [True, False])
async def test_a_later_pod_of_the_same_name_keeps_only_the_lease_that_it_would_take_over(world, is_seen_first):
    part = await started(world)
    world.add_pod("a", uid="uid-former")
    for holder in ("a", "a/0123456789"):
        world.hold(S, holder, pod="a", uid="uid-former")
    if is_seen_first:
        await world.show(part, S)
    world.add_pod("a")
    if not is_seen_first:
        await world.show(part, S)
    await world.wait(SOON)
    world.hold(S, "a/abcdefabcd", pod="a")
    assert await left(world, part) == ["a", "a/abcdefabcd"]


async def test_a_member_leaves_a_shared_lease_when_a_later_pod_has_its_name(world):
    part = await started(world)
    world.add_pod("a", uid="uid-later")
    world.add_pod("b")
    for pod in ("a", "b"):
        world.hold(S, "a", pod=pod, installation=OURS)
    await left(world, part)
    assert [user.uid for user in world.handle(S).status().holders[0].users] == ["uid-b"]


@pytest.mark.parametrize("successor", ["another grant", "another pod"])
async def test_a_lease_that_has_changed_since_the_snapshot_stays(world, successor):
    part = await started(world)
    world.add_pod("a")
    world.hold(S, "a")
    await world.show(part, S)
    if successor == "another grant":
        world.handle(S).release("a")
    world.hold(S, "a", uid="uid-a" if successor == "another grant" else "uid-later")
    world.end_pod("a")
    await world.wait(SOON)
    assert world.holders(S) == ["a"]


@pytest.mark.parametrize("pod", ["a", ""])
async def test_a_lease_without_a_uid_outlasts_a_pod_of_its_name(world, pod):
    part = await started(world)
    world.add_pod("a")
    world.hold(S, "a", pod=pod, uid="")
    await left(world, part)
    world.end_pod("a")
    assert (await left(world, part, seconds=2 * SWEEP_INTERVAL), world.api.calls) == (["a"], [])


@pytest.mark.parametrize("name", [S, SHARED])
@pytest.mark.parametrize("pod", ["a", ""], ids=["named", "uid alone"])
@pytest.mark.parametrize("namesake", [None, "Running", "Failed"])
@pytest.mark.parametrize("installation", ["", "another", OURS])
async def test_a_pod_that_no_replica_has_seen_loses_its_lease_only_with_the_mark_of_this_cluster(
    world, name, pod, namesake, installation
):
    part, stays = await started(world), installation != OURS
    if namesake:
        world.add_pod(f"{ref(name).namespace}:a", uid="uid-namesake", phase=namesake)
    world.hold(name, "a/0123456789", pod=pod, uid="uid-a", installation=installation)
    assert await left(world, part, name) == ["a/0123456789"] * stays
    calls = list(world.api.calls)
    assert await left(world, part, name, 3 * SWEEP_INTERVAL) == ["a/0123456789"] * stays
    assert (world.api.calls, calls.count("list Pod")) == (calls, 1)


@pytest.mark.parametrize("installation", ["", OURS])
async def test_a_pod_of_another_namespace_keeps_its_lease_until_it_ends(world, installation):
    part = await started(world)
    world.add_pod("ci:runner", watched=False)
    world.hold(S, "runner", installation=installation)
    assert await left(world, part, seconds=2 * SWEEP_INTERVAL) == ["runner"]
    world.remove_pod("ci:runner", watched=False)
    await world.wait(2 * SWEEP_INTERVAL)
    assert world.holders(S) == []


@pytest.mark.parametrize("watched", [True, False])
@pytest.mark.parametrize("meanwhile", ["nothing", "a day", "a loss of the note"])
async def test_the_next_leader_knows_the_pods_that_this_one_has_seen(world, watched, meanwhile):
    part = world.start(
        LeaseReclaimer(world.cache, world.api, world.store, world.error_reporter, sweep_interval=REMEMBER_FOR_S / 2)
    )
    world.handle(S).define(1)
    world.add_pod("a", watched=watched)
    world.hold(S, "a", ttl_ms=0)
    await left(world, part)
    if meanwhile == "a day":
        await world.wait(pod_notes.NOTE_TTL / 1000 + NOTE_REFRESH_S)
    elif meanwhile == "a loss of the note":
        world.redis.delete(keys.pod("etl", "uid-a"))
        part.repeat("etl")
        await world.wait(SOON)
    await world.stop()
    world.remove_pod("a")
    assert await left(world, await started(world)) == []


async def test_a_standby_remembers_a_deleted_pod_for_a_while(world):
    part = LeaseReclaimer(world.cache, world.api, world.store, world.error_reporter)
    world.handle(S).define(2)
    for name in ("long-ago", "just-now"):
        await world.wait(REMEMBER_FOR_S + 1)
        world.add_pod(name)
        world.hold(S, name)
        world.remove_pod(name)
    assert await left(world, world.start(part)) == ["long-ago"]


async def test_pods_without_a_watch_are_asked_for_in_turn(world, monkeypatch):
    monkeypatch.setattr(reclaim, "ASKED_AGAIN", 2)
    part = await started(world)
    for name in "abcd":
        world.add_pod(name, watched=False)
        world.hold(S, name)
    await left(world, part)
    assert len(world.api.calls) == 4
    await world.wait(SWEEP_INTERVAL)
    assert len(world.api.calls) == 6
    for name in "abcd":
        world.end_pod(name, watched=False)
    await world.wait(2 * SWEEP_INTERVAL)
    assert world.holders(S) == []


async def test_leases_with_a_uid_alone_are_judged_by_one_list_of_all_pods(world):
    part = await started(world)
    world.add_pod("team-b:runs", watched=False)
    world.add_pod("ended", phase="Failed", watched=False)
    for name in ("runs", "ended", "gone"):
        world.hold(S, f"holder-{name}", pod="", uid=f"uid-{name}", installation=OURS)
    assert await left(world, part) == ["holder-runs"]
    await left(world, part, seconds=2 * SWEEP_INTERVAL)
    assert world.api.calls.count("list Pod") == 1
    world.end_pod("team-b:runs", watched=False)
    await world.wait(2 * SWEEP_INTERVAL)
    assert world.holders(S) == []


async def test_leases_with_a_uid_alone_stay_while_the_api_is_away(world):
    part = await started(world)
    world.hold(S, "gone", pod="", uid="uid-gone", installation=OURS)
    world.api.is_down = True
    assert await left(world, part) == ["gone"]
    world.api.is_down = False
    await world.wait(SWEEP_INTERVAL)
    assert world.holders(S) == []


@pytest.mark.parametrize("since", ["the start", "later"])
async def test_a_watched_pod_is_known_by_its_uid_without_a_list(world, since):
    if since == "the start":
        world.add_pod("a")
    part = await started(world)
    if since == "later":
        world.add_pod("a")
    await world.wait(2 * SWEEP_INTERVAL)
    world.hold(S, "named", pod="", uid="uid-a")
    assert await left(world, part) == ["named"]
    world.end_pod("a")
    await world.wait()
    assert (world.holders(S), world.api.calls) == ([], [])


@pytest.mark.parametrize(
    "name,holder",
    [(SHARED, "@team-b/a"), (SHARED, "a"), (S, "@team-b/a")],
    ids=["guest", "guest that names no namespace", "guest after its invitation"],
)
async def test_a_guests_lease_ends_with_the_guest_and_not_with_a_namesake_of_the_host(world, name, holder):
    part, namesake = await started(world), f"{ref(name).namespace}:a"
    world.add_pod("team-b:a", watched=False)
    world.add_pod(namesake, uid="uid-namesake", phase="Failed")
    world.hold(name, holder, pod="a")
    assert await left(world, part, name) == [holder]
    assert ("list Pod" in world.api.calls) == ((name, holder) != (SHARED, "@team-b/a"))
    world.end_pod("team-b:a")
    await world.wait(SOON)
    assert world.holders(name) == []


async def test_holders_that_a_snapshot_does_not_list_are_found_by_the_sweep(world):
    part = await started(world)
    for name in "abc":
        world.add_pod(name)
        world.hold(S, name)
    await world.show(part, S, holders=1)
    await world.wait(SWEEP_INTERVAL)
    flows = world.store.flows
    await world.wait(SWEEP_INTERVAL)
    assert world.store.flows == flows
    await world.show(part, S, holders=1)
    for name in "abc":
        world.end_pod(name)
    await world.wait(SOON)
    assert world.holders(S) == []


async def test_an_object_that_cannot_be_read_is_reported_and_delays_no_other(world):
    part = await started(world)
    for name in "ab":
        world.add_pod(name)
        world.hold(S, name)
    await world.show(part, S, holders=1)
    world.hold(SHARED, "gone", pod="", uid="uid-gone", installation=OURS)
    world.redis.set(keys_of(ref(S)).meta, "junk")
    part.note(ref(SHARED), world.handle(SHARED).status())
    await world.wait(SOON)
    assert world.holders(SHARED) == []
    (notice,) = world.recorder
    assert (notice.about.namespace, notice.message.partition(":")[0]) == ("etl", f"cannot read the holders of {S}")


@pytest.mark.parametrize("end", ["reset", "delete"])
async def test_nothing_is_remembered_of_a_lease_that_has_ended(world, end):
    part = await started(world)
    world.add_pod("a")
    world.hold(S, "a")
    await world.show(part, S)
    getattr(world.handle(S), end)()
    await world.show(part, S)
    world.remove_pod("a")
    await world.wait(2 * SWEEP_INTERVAL)
    lease_index = part._lease_index
    assert not (lease_index._by_key)
    assert not (lease_index._by_pod)
    assert not (world.api.calls)


@pytest.mark.parametrize(
    "end,waits",
    [("removed", True), ("failed while its keeper runs", True), ("replaced", True), ("stopped", False)],
)
async def test_a_lease_lasts_while_its_keeper_may_run(world, end, waits):
    part = await started(world)
    world.add_pod("a", containers())
    world.hold(S, "a/0123456789", pod="a")
    await world.show(part, S)
    world.k.driver.run(presence.show("etl", "uid-a"))
    if end == "removed":
        world.remove_pod("a")
    elif end == "replaced":
        world.add_pod("a", uid="uid-later")
    else:
        if end == "stopped":
            world.change_pod("a", containers(keeper={"terminated": {"exitCode": 0}}))
        world.end_pod("a")
    await world.wait(presence.PRESENCE_TTL / 1000 - 0.1)
    assert (len(world.holders(S)), world.redis.exists(keys.gone("etl", "uid-a"))) == (waits, waits)
    await world.wait(0.8)
    assert world.holders(S) == []


async def test_the_end_of_a_keeper_is_noticed_within_the_time_that_its_app_may_linger(world):
    part = await started(world)
    world.add_pod("a", containers())
    world.hold(S, "a")
    await world.show(part, S)
    world.k.driver.run(presence.show("etl", "uid-a"))
    world.remove_pod("a")
    await world.wait(0.5)
    world.k.driver.run(presence.leave("etl", "uid-a"))
    await world.wait(presence.LINGER / 1000)
    assert world.holders(S) == []


@pytest.mark.parametrize("ttl_ms", [None, presence.PRESENCE_TTL + 1_000])
async def test_a_sign_of_life_that_no_keeper_would_write_does_not_count(world, ttl_ms):
    part = await started(world)
    world.add_pod("a")
    world.hold(S, "a")
    world.remove_pod("a")
    world.redis.set(keys.alive("etl", "uid-a"), "1", px=ttl_ms)
    assert await left(world, part, seconds=0.1) == []


@pytest.mark.parametrize("request_id", ["0123456789abcdef", f"{parked.PREFIX}uid-a"], ids=["waiting", "parked"])
async def test_the_request_of_an_ended_pod_leaves_the_queue(world, request_id):
    part = await started(world, permits=1)
    world.hold(S, "laptop", pod="", uid="")
    for name in "ab":
        world.add_pod(name)
    world.queue(S, "a", request=request_id)
    world.queue(S, "b")
    await left(world, part)
    assert world.waiters(S) == ["a", "b"]
    world.end_pod("a")
    await world.wait(SOON)
    assert world.waiters(S) == ["b"]


@pytest.mark.parametrize(
    "name,uid,stays",
    [
        (S, "", True),
        (S, "uid-former", False),
        (S, "uid-gone", True),
        (S, "uid-a", True),
        (SHARED, "uid-gone", True),
        (SHARED, "uid-elsewhere", True),
    ],
    ids=["outside pods", "ended", "of another cluster", "not seen yet", "perhaps a guest", "a guest"],
)
async def test_a_request_ends_only_with_a_known_pod(world, name, uid, stays):
    part = await started(world, permits=1)
    world.hold(name, "laptop", pod="", uid="")
    world.add_pod("team-b:a", uid="uid-elsewhere")
    world.add_pod(f"{ref(name).namespace}:a", uid="uid-former", phase="Failed")
    if uid == "uid-a":
        world.add_pod("a", watched=False)
    world.queue(name, "a", uid=uid)
    await left(world, part, name)
    assert world.waiters(name) == ["a"] * stays


async def test_the_request_of_a_guest_that_has_gone_leaves_the_queue(world):
    part = await started(world, permits=1)
    world.hold(SHARED, "laptop", pod="", uid="")
    world.add_pod("team-b:a")
    world.queue(SHARED, "@team-b/a", pod="a")
    world.remove_pod("team-b:a")
    await left(world, part, SHARED)
    assert world.waiters(SHARED) == []


async def test_the_sweep_ends_a_lease_whose_pod_has_gone_without_an_event(world):
    world.add_pod("a")
    part = await started(world)
    world.hold(S, "a")
    assert await left(world, part) == ["a"]
    world.remove_pod("a", watched=False)
    world.cache.pods.put(pod_key("a"), None, silently=True)
    await world.wait(SWEEP_INTERVAL + SOON)
    assert world.holders(S) == []


async def test_the_sweep_reads_more_holders_than_other_snapshots_have(world, monkeypatch):
    part, limits, read = await started(world), [], world.store.read
    for name in "ab":
        world.hold(S, name, pod="", uid="")
    await world.show(part, S, holders=1)
    monkeypatch.setattr(world.store, "read", lambda key, **limit: limits.append(limit) or read(key, **limit))
    await world.wait(SWEEP_INTERVAL)
    assert limits == [{"holders": reclaim.ALL_HOLDERS}]


async def test_a_request_stays_if_its_uid_is_that_of_a_running_pod_with_another_name(world):
    world.add_pod("running")
    part = await started(world, permits=1)
    world.hold(S, "laptop", pod="", uid="")
    world.queue(S, "named", pod="missing", uid="uid-running")
    await left(world, part)
    assert world.waiters(S) == ["named"]


async def test_every_ended_member_and_waiter_leaves_a_key(world):
    part, key = await started(world), "mutex/m/orders"
    world.handle("mutex/m").define(keyed=True)
    for member, waiter in ("ax", "by", "cz"):
        world.add_pod(member)
        world.hold(key, "shared", pod=member)
        world.add_pod(waiter)
        world.queue(key, waiter)
    await left(world, part, key)
    for name in "acxz":
        world.end_pod(name)
    await world.wait(SOON)
    assert sorted(event.holder for event in world.handle(key).events() if event.type == "abandoned") == ["x", "z"]
    assert ([user.pod for user in world.handle(key).status().first.users], world.waiters(key)) == (["b"], ["y"])


async def test_a_lease_that_koncli_has_bound_outlasts_a_vanished_pod_by_the_pods_own_grace_period(world):
    world.add_pod("a", {"spec": {"terminationGracePeriodSeconds": 300}})
    part = await started(world)
    lease = world.hold(S, "a")
    world.k.driver.run(binding.bind([lease.keys], "a", Owner(), 30_000, member=lease.member))
    await world.show(part, S)
    world.remove_pod("a")
    await world.wait(290)
    assert world.holders(S) == ["a"]
    await world.wait(20)
    assert world.holders(S) == []
