"""A pod is told of the loss of its own lease, and deleted if nothing else would stop it as `on-lost` asks."""

from types import SimpleNamespace

import pytest

from konductor_core.controller.pods.holding.lost_leases import LostLeaseHandler
from konductor_core.controller.pods.releasing.early_releases import EarlyReleaseRecorder
from konductor_core.flows.acquisition.leases import lost_detail
from konductor_core.models import Event
from konductor_core.pods.annotations import LEASE_LOST, STOPPED
from tests.controller.wiring.world import DELETING, START, containers, pod_key, ref

pytestmark = pytest.mark.skipping_loop

S = "semaphore/s"
WAITS = {"waiting": {"reason": "CrashLoopBackOff"}}
KEEPER_DOWN = containers(keeper=WAITS)
RESTARTS = {"spec": {"restartPolicy": "OnFailure"}}
ON_NODE = {"spec": {"nodeName": "node-1"}}
EXPIRED = "lost its lease of semaphore/s: it expired without a renewal"
DELETED = "; the pod is being deleted, as konductor.io/on-lost asks"
WORKS_ON = "; it works on, maybe beside the next holder: stop it, or set konductor.io/on-lost"


def started(world):
    releases = world.start(EarlyReleaseRecorder(world.cache, world.api, world.store))
    return world.start(LostLeaseHandler(world.cache, world.stopper(), world.recorder, world.nodes, releases))


async def holding(world, *patches, on_lost="delete-pod", **annotations):
    """Return the part, once it has seen the lease of the pod `p`, and the lease's token."""
    part = started(world)
    world.handle(S).define(3)
    await world.wait(1)
    world.add_pod("p", containers(), ON_NODE, *patches, **{"acquire_semaphore": "s", "on_lost": on_lost, **annotations})
    token = world.hold(S, "p").token
    await world.show(part, S)
    await world.wait(1)
    return part, token


async def hear(world, part, kind, name=S, holder="p", **fields):
    event = Event(**{"at_ms": round((START + world.now) * 1000), "id": "1-0", "type": kind, "holder": holder, **fields})
    part.hear(ref(name), event)
    await world.wait(1)


def messages(world):
    return [notice.message for notice in world.recorder]


def node_fails(world, name="node-1"):
    world.nodes.put(name, SimpleNamespace(key=name))


@pytest.mark.parametrize(
    "on_lost,patch,outcome",
    [
        ("delete-pod", {}, DELETED),
        ("continue", {}, WORKS_ON),
        ("continue", KEEPER_DOWN, WORKS_ON),
        ("continue", RESTARTS, WORKS_ON),
        ("signal", {}, ""),
        ("signal", RESTARTS, DELETED),
        ("signal", KEEPER_DOWN, DELETED),
        ("signal", containers(keeper_restarts=1), DELETED),
        ("signal", containers(keeper=WAITS, app={"terminated": {"exitCode": 0}}), ""),
    ],
)
async def test_a_pod_is_deleted_if_nothing_else_stops_it_as_it_asks(world, on_lost, patch, outcome):
    part, _ = await holding(world, patch, on_lost=on_lost)
    await hear(world, part, "expired")
    assert world.recorder == [(pod_key("p"), "uid-p", "LeaseLost", EXPIRED + outcome)]
    assert world.api.calls == ["patch Pod", "delete Pod"] * (outcome == DELETED)
    assert world.deleted() == ["uid-p"] * (outcome == DELETED)


async def test_a_pod_that_would_arrive_is_marked_before_its_deletion(world):
    part, _ = await holding(world, arrive_barrier="b")
    await hear(world, part, "expired")
    assert world.api.calls == ["patch Pod", "delete Pod"]
    assert world.pod("p")["metadata"]["annotations"][STOPPED] == LEASE_LOST


@pytest.mark.parametrize("watched", [True, False], ids=["seen", "not seen yet"])
async def test_a_later_pod_of_the_same_name_is_neither_marked_nor_deleted(world, watched):
    part, _ = await holding(world, arrive_barrier="b")
    world.add_pod("p", containers(), uid="uid-later", watched=watched, acquire_semaphore="s", on_lost="delete-pod")
    await hear(world, part, "expired")
    assert (world.deleted(), world.retries()) == ([], [])
    assert STOPPED not in world.pod("p")["metadata"]["annotations"]


@pytest.mark.parametrize("change", ["replaced", "ended", "removed"])
async def test_a_pod_that_goes_between_the_loss_and_its_turn_is_left_alone(world, change):
    part, _ = await holding(world)
    part.hear(ref(S), Event(at_ms=(START + 9) * 1000, id="1-0", type="expired", holder="p"))
    if change == "replaced":
        world.add_pod("p", containers(), uid="uid-later", acquire_semaphore="s", on_lost="delete-pod")
    else:
        (world.end_pod if change == "ended" else world.remove_pod)("p")
    await world.wait(1)
    assert (world.api.calls, world.recorder, part.still_running()) == ([], [], {})


async def test_a_pod_that_vanishes_meanwhile_is_no_failure(world):
    part, _ = await holding(world, arrive_barrier="b")
    world.remove_pod("p", watched=False)
    await hear(world, part, "expired")
    assert (world.api.calls, world.retries()) == (["patch Pod", "delete Pod"], [])


async def test_a_release_by_force_counts_for_the_lease_with_its_token_alone(world):
    part, token = await holding(world)
    await hear(world, part, "force-released", token=token - 1, detail="by admin")
    await hear(world, part, "released", token=token)
    await hear(world, part, "force-released", holder="other", token=token)
    await hear(world, part, "force-released", "semaphore/other", token=token)
    await hear(world, part, "force-released", token=token, key="k")
    assert world.recorder == []
    await hear(world, part, "force-released", token=token, detail="by admin")
    assert messages(world) == [f"lost its lease of semaphore/s: it was released by force, by admin{DELETED}"]


@pytest.mark.parametrize("ended_ms,counts", [(-1, False), (0, False), (1, True)])
async def test_an_expiry_counts_only_if_it_is_later_than_the_grant(world, ended_ms, counts):
    part, _ = await holding(world)
    await hear(world, part, "expired", detail=str(world.handle(S).status().holders[0].since_ms + ended_ms))
    assert world.deleted() == ["uid-p"] * counts


async def test_the_latest_lease_of_its_holder_counts_and_not_those_of_its_programs(world):
    part, former = await holding(world)
    world.handle(S).release("p")
    token = world.hold(S, "p").token
    own = world.hold(S, "p/0123456789", pod="p").token
    await world.show(part, S)
    await hear(world, part, "force-released", token=former)
    await hear(world, part, "force-released", holder="p/0123456789", token=own)
    assert world.recorder == []
    await hear(world, part, "force-released", token=token)
    assert world.deleted() == ["uid-p"]


async def test_the_first_lease_is_the_one_of_its_annotations(world):
    part = started(world)
    world.handle(S).define(3)
    world.add_pod("p", containers(), acquire_semaphore="s", on_lost="delete-pod")
    token = world.hold(S, "z", pod="p").token
    world.hold(S, "a", pod="p", ttl_ms=1_000)
    await world.show(part, S)
    await hear(world, part, "force-released", holder="z", token=token)
    assert world.deleted() == ["uid-p"]


@pytest.mark.parametrize(
    "patch",
    [
        {"status": {"phase": "Pending", "containerStatuses": None}},
        {"status": {"phase": "Succeeded"}},
        {"metadata": {"annotations": {"konductor.io/acquire-semaphore": "other"}}},
        {"metadata": {"annotations": {"konductor.io/ttl": "soon"}}},
        DELETING,
    ],
    ids=["not started", "ended", "acquires by itself", "invalid annotations", "terminating"],
)
async def test_an_expiry_concerns_only_a_running_app_that_relies_on_the_lease(world, patch):
    part, _ = await holding(world, patch)
    await hear(world, part, "expired")
    assert (world.api.calls, world.recorder) == ([], [])


async def test_every_member_loses_a_shared_lease_and_one_that_has_gone_does_not_matter(world):
    part, token = await holding(world)
    for name in ("q", "r"):
        world.add_pod(name, containers(), acquire_semaphore="s", on_lost="delete-pod")
        world.hold(S, "p", pod=name)
    await world.show(part, S)
    world.remove_pod("r")
    await hear(world, part, "force-released", token=token)
    assert world.deleted() == ["uid-p", "uid-q"]


async def test_the_end_of_another_holders_pod_changes_nothing(world):
    part, _ = await holding(world)
    world.add_pod("q", containers(), acquire_semaphore="s")
    world.hold(S, "q")
    await world.show(part, S)
    world.remove_pod("q")
    await hear(world, part, "expired")
    assert world.deleted() == ["uid-p"]


async def test_nothing_is_remembered_of_a_pod_that_has_gone(world):
    part, _ = await holding(world, on_lost="continue")
    await hear(world, part, "expired")
    world.remove_pod("p")
    assert not (part._held)
    assert not (part._objects)
    assert not (part._lost)
    assert not (part._pod_refs)


async def test_the_expiry_of_a_key_concerns_its_own_pod(world):
    part = started(world)
    world.handle(S).define(1, keyed=True)
    for name in ("a", "b"):
        world.add_pod(name, containers(), acquire_semaphore=f"s/{name}", on_lost="delete-pod")
        world.hold(f"{S}/{name}", "same", pod=name)
        await world.show(part, f"{S}/{name}")
    await hear(world, part, "expired", holder="same", key="a")
    assert world.deleted() == ["uid-a"]


async def test_a_keepers_report_counts_once_and_only_for_a_lease_that_was_seen(world):
    part, _ = await holding(world, on_lost="continue")
    await hear(world, part, "lost", "semaphore/other", detail=lost_detail("it has ended", "uid-p"))
    await hear(world, part, "lost", detail=lost_detail("it has ended", "uid-unknown"))
    await hear(world, part, "lost")
    await hear(world, part, "granted", detail=lost_detail("it has ended", "uid-p"))
    assert world.recorder == []
    await hear(world, part, "lost", detail=lost_detail("it has\nended", "uid-p"))
    await hear(world, part, "expired")
    (message,) = messages(world)
    assert message.startswith("lost its lease of semaphore/s: its keeper reports that it has")
    assert "\n" not in message
    assert (world.recorder.calls, part.still_running()) == (1, {"etl": 1})


@pytest.mark.parametrize("host,counts", [("warehouse", True), ("", False)])
async def test_a_report_in_a_shared_namespace_counts_only_for_a_pod_that_acquires_there(world, host, counts):
    part, name = started(world), f"warehouse:{S}"
    world.handle(name).define(1)
    more = {"acquire_namespace": host} if host else {}
    world.add_pod("p", containers(), acquire_semaphore="s", on_lost="delete-pod", **more)
    world.hold(name, "@etl/p", pod="p")
    await world.show(part, name)
    await hear(world, part, "lost", name, detail=lost_detail("it has ended", "uid-p"))
    assert world.deleted() == ["uid-p"] * counts
    assert all(ref(name).relative_to("etl") in message for message in messages(world))


async def test_only_leases_of_annotations_count_in_the_metric(world):
    part, _ = await holding(world, on_lost="continue", acquire_semaphore="other")
    await hear(world, part, "lost", detail=lost_detail("it has ended", "uid-p"))
    assert (len(world.recorder), part.still_running()) == (1, {})


@pytest.mark.parametrize(
    "patch,others,is_lost",
    [(KEEPER_DOWN, 0, True), ({}, 0, False), (KEEPER_DOWN, 2, False)],
    ids=["keeper down", "the keeper notices it", "not all holders are listed"],
)
async def test_a_reset_is_a_loss_that_a_keeper_which_is_down_cannot_report(world, patch, others, is_lost):
    part, _ = await holding(world, patch)
    world.handle(S).reset()
    for number in range(others):
        world.hold(S, f"other-{number}")
    await world.show(part, S, holders=1)
    assert messages(world) == [f"lost its lease of semaphore/s: the object was reset or made anew{DELETED}"] * is_lost


@pytest.mark.parametrize("end", ["release", "reset, and held again", "another kind"])
async def test_other_snapshots_are_no_loss(world, end):
    part, _ = await holding(world, KEEPER_DOWN)
    if end == "release":
        world.handle(S).release("p")
    elif end == "another kind":
        part.note(ref(S), None)
    else:
        world.handle(S).reset()
        world.hold(S, "p")
    await world.show(part, S)
    assert world.recorder == []


async def test_a_signalled_pod_is_deleted_when_its_keeper_dies_later(world):
    part, _ = await holding(world, on_lost="signal")
    await hear(world, part, "expired")
    world.change_pod("p", {"metadata": {"labels": {"team": "a"}}})
    await world.wait(1)
    assert world.recorder.calls == 1
    world.change_pod("p", KEEPER_DOWN)
    await world.wait(1)
    assert (messages(world), world.api.calls) == ([EXPIRED, EXPIRED + DELETED], ["patch Pod", "delete Pod"])


@pytest.mark.parametrize(
    "on_lost,outcome,stops", [("signal", "", "only its keeper's signal"), ("delete-pod", DELETED, "no deletion")]
)
async def test_a_node_that_fails_afterwards_is_named(world, on_lost, outcome, stops):
    part, _ = await holding(world, on_lost=on_lost)
    await hear(world, part, "expired")
    node_fails(world, "node-2")
    await world.wait(1)
    assert world.recorder.calls == 1
    node_fails(world)
    await world.wait(1)
    stranded = f"; its node node-1 is not ready, so {stops} stops the app: check that the node is off"
    assert messages(world) == [EXPIRED + outcome, EXPIRED + outcome + stranded]
    assert world.api.calls == ["patch Pod", "delete Pod"] * bool(outcome)


@pytest.mark.parametrize("row", [{"uid": "uid-p"}, {"members": [{"uid": "uid-q"}, {"uid": "uid-p"}]}])
@pytest.mark.parametrize("event", [{"kind": "expired"}, {"kind": "force-released", "token": 7}])
async def test_a_new_leader_knows_the_leases_in_the_statuses(world, row, event):
    world.add_pod("p", containers(), acquire_semaphore="s", on_lost="delete-pod")
    world.add_resource("barrier/b", {})
    world.add_resource(S, {}, {"holders": [{"holder": "laptop", "token": 6}, {"holder": "p", "token": 7, **row}]})
    part = started(world)
    await world.wait()
    await hear(world, part, **event)
    assert world.deleted() == ["uid-p"]


async def test_a_replica_that_leads_again_prefers_what_it_has_seen_to_an_older_status(world):
    part, token = await holding(world)
    await world.stop()
    world.add_resource(S, {}, {"holders": [{"holder": "p", "token": token - 1, "uid": "uid-p"}]})
    world.start(part)
    await world.wait()
    await hear(world, part, "force-released", token=token)
    assert world.deleted() == ["uid-p"]


async def test_a_report_about_a_pod_that_holds_nothing_is_ignored(world):
    world.add_pod("p", containers(), acquire_semaphore="s", on_lost="delete-pod")
    await hear(world, started(world), "lost", detail=lost_detail("it has ended", "uid-p"))
    assert (world.deleted(), world.recorder) == ([], [])


async def test_a_new_leader_deletes_nothing_for_a_new_epoch_that_it_cannot_date(world):
    world.add_pod("p", containers(), KEEPER_DOWN, acquire_semaphore="s", on_lost="delete-pod")
    world.add_resource(S, {}, {"holders": [{"holder": "p", "uid": "uid-p", "token": 1}]})
    part = started(world)
    world.handle(S).define(3)
    await world.wait(1)
    await world.show(part, S)
    assert world.deleted() == []


async def test_the_reset_of_a_key_deletes_every_holder_whose_keeper_is_down(world):
    part, key = started(world), f"{S}/k"
    world.handle(S).define(2, keyed=True)
    for name in "pq":
        world.add_pod(name, KEEPER_DOWN, acquire_semaphore="s/k", on_lost="delete-pod")
        world.hold(key, name)
    await world.show(part, key)
    await world.wait(1)
    world.handle(key).reset()
    await world.show(part, key)
    assert world.deleted() == ["uid-p", "uid-q"]
