"""`Replace` and `maxHold` stop the very pod that holds, and only if the pod and the resource have asked for it."""

import pytest

from konductor_core.controller.pods.stopping.stop_requests import StopRequestHandler
from konductor_core.kube_client import Forbidden, Invalid
from konductor_core.pods.annotations import STOPPED
from konductor_core.values.process import Owner
from tests.controller.wiring.replica import M, Replica, _without_sockets  # noqa: F401 - a fixture
from tests.controller.wiring.world import DELETING, containers, pod_key, ref

pytestmark = pytest.mark.skipping_loop


def superseded(world, name="mutex/m", holder="old", **terms):
    """Let `old` hold a mutex that `new` asks for, and return the running part."""
    parent = name.removesuffix("/k")
    world.handle(parent).define(on_conflict="Replace", keyed=parent != name)
    world.add_resource(parent, {"onConflict": "Replace"})
    world.hold(name, holder, **terms)
    return world.start(StopRequestHandler(world.cache, world.stopper(), world.recorder))


async def replace(world, part, name="mutex/m"):
    await world.wait(1)
    world.queue(name, "new")
    await world.show(part, name)


@pytest.mark.parametrize("name", ["m", "m/k"])
async def test_the_holder_is_told_marked_and_deleted(world, name):
    world.add_pod("old", acquire_mutex=name)
    part = superseded(world, f"mutex/{name}")
    await world.show(part, f"mutex/{name}")
    assert world.deleted() == []
    await replace(world, part, f"mutex/{name}")
    assert world.deleted() == ["uid-old"]
    assert world.pod("old")["metadata"]["annotations"][STOPPED] == "Superseded"
    message = f"is superseded at mutex/{name} by new, and being deleted"
    assert world.recorder == [(pod_key("old"), "uid-old", "Superseded", message)]


async def test_a_guest_is_deleted_in_its_own_namespace(world):
    world.add_pod("team-b:old", acquire_mutex="m", acquire_namespace="warehouse")
    world.add_pod("warehouse:old", uid="uid-namesake", acquire_mutex="m")
    await replace(world, superseded(world, "warehouse:mutex/m", "@team-b/old", pod="old"), "warehouse:mutex/m")
    assert world.deleted() == ["uid-old"]
    assert world.recorder[0].message.startswith(f"is superseded at {ref('warehouse:mutex/m').relative_to('team-b')} ")


async def test_each_pod_of_a_shared_lease_is_deleted(world):
    for name in ("a", "b"):
        world.add_pod(name, acquire_mutex="m")
    part = superseded(world, holder="both", pod="a")
    world.hold("mutex/m", "both", pod="b")
    await replace(world, part)
    assert world.deleted() == ["uid-a", "uid-b"]


@pytest.mark.parametrize("watched", [True, False], ids=["seen", "not seen yet"])
async def test_a_later_pod_of_the_same_name_is_neither_marked_nor_deleted(world, watched):
    world.add_pod("old", acquire_mutex="m")
    part = superseded(world)
    world.add_pod("old", uid="uid-later", acquire_mutex="m", watched=watched)
    await replace(world, part)
    assert world.deleted() == []
    assert STOPPED not in world.pod("old")["metadata"]["annotations"]
    assert "uid-later" not in [notice.uid for notice in world.recorder]
    assert world.retries() == []


@pytest.mark.parametrize(
    "change",
    [
        {"status": {"phase": "Succeeded"}},
        DELETING,
        {"metadata": {"annotations": {"konductor.io/acquire-mutex": None}}},
        {"metadata": {"annotations": {"konductor.io/acquire-mutex": "other"}}},
        {"metadata": {"annotations": {"konductor.io/ttl": "soon"}}},
    ],
    ids=["ended", "terminating", "locks by itself", "names another mutex", "invalid annotations"],
)
async def test_a_pod_that_has_ended_or_has_not_asked_for_the_mutex_is_left_alone(world, change):
    world.add_pod("old", change, acquire_mutex="m")
    await replace(world, superseded(world))
    assert (world.api.calls, world.recorder) == ([], [])


@pytest.mark.parametrize("spec", [None, {"onConflict": "Queue"}])
async def test_replace_in_redis_alone_deletes_nothing(world, spec):
    world.add_pod("old", acquire_mutex="m")
    part = superseded(world)
    world.cache.resources.put(ref("mutex/m"), None)
    if spec:
        world.add_resource("mutex/m", spec)
    await replace(world, part)
    assert world.api.calls == []


@pytest.mark.parametrize("uid", ["", "uid-old"], ids=["outside pods", "gone"])
async def test_a_holder_without_a_pod_costs_no_call(world, uid):
    part = superseded(world, uid=uid)
    await replace(world, part)
    part.note(ref("mutex/m"), None)
    await world.wait()
    assert world.api.calls == []


async def test_a_pod_that_vanishes_meanwhile_is_no_failure(world):
    world.add_pod("old", acquire_mutex="m")
    part = superseded(world)
    world.remove_pod("old", watched=False)
    await replace(world, part)
    assert (world.api.calls, world.retries()) == (["patch Pod", "delete Pod"], [])


async def test_the_deletion_is_repeated_after_an_outage_with_one_event(world):
    world.add_pod("old", acquire_mutex="m")
    part = superseded(world)
    world.api.is_down = True
    await replace(world, part)
    world.queue("mutex/m", "newer")
    await world.show(part, "mutex/m")
    world.api.is_down = False
    await world.wait(1)
    assert (world.deleted(), len(world.recorder)) == (["uid-old"], 1)


@pytest.mark.parametrize("spec, deleted", [({"maxHold": "1m"}, ["uid-old"]), ({}, [])], ids=["asked", "only in Redis"])
async def test_max_hold_deletes_only_the_holder_that_has_exceeded_it(world, spec, deleted):
    world.handle("semaphore/s").define(2, "1h", max_hold="1m")
    world.add_resource("semaphore/s", {"permits": 2, **spec})
    part = world.start(StopRequestHandler(world.cache, world.stopper(), world.recorder))
    for name in ("old", "young"):
        world.add_pod(name, acquire_semaphore="s")
        world.hold("semaphore/s", name)
        await world.wait(40)
    await world.show(part, "semaphore/s")
    assert world.deleted() == deleted
    message = "is past the maxHold of semaphore/s, which is 1m, and being deleted"
    assert world.recorder == [(pod_key("old"), uid, "MaxHoldExceeded", message) for uid in deleted]


async def test_max_hold_deletes_every_overdue_holder_whichever_of_its_objects_may_ask(world):
    for name, spec in (("semaphore/only-in-redis", {}), ("semaphore/s", {"maxHold": "1m"})):
        world.handle(name).define(2, "1h", max_hold="1m", keyed=True)
        world.add_resource(name, {"permits": 2, **spec})
    names = ("semaphore/only-in-redis/k", "semaphore/s/k")
    for pod in "ab":
        world.add_pod(pod, acquire_semaphore="only-in-redis/k, s/k")
        world.hold(" ".join(names), pod)
    await world.wait(61)
    part = StopRequestHandler(world.cache, world.stopper(), world.recorder)
    for name in names:
        await world.show(part, name)
    world.start(part)
    await world.wait()
    assert world.deleted() == ["uid-a", "uid-b"]


# ---- the pods of Jobs

OF_JOB = {"metadata": {"ownerReferences": [{"kind": "Job", "name": "test", "uid": "uid-test", "controller": True}]}}
WORKS = (OF_JOB, containers())


async def overdue(world, *patches, **annotations):
    world.handle("mutex/m").define(max_hold="1m")
    world.add_resource("mutex/m", {"maxHold": "1m"})
    world.add_pod("old", *patches, acquire_mutex="m", **annotations)
    world.hold("mutex/m", "old")
    await world.wait(61)
    part = world.start(StopRequestHandler(world.cache, world.stopper(), world.recorder))
    await world.show(part, "mutex/m")
    return part


@pytest.mark.parametrize("sidecar", ["true", "false"])
@pytest.mark.parametrize("spec", [{}, {"restartPolicy": "OnFailure"}, {"activeDeadlineSeconds": 3600}], ids=str)
async def test_max_hold_stops_the_pod_of_a_job_by_its_deadline(world, spec, sidecar):
    part = await overdue(world, *WORKS, {"spec": spec}, sidecar=sidecar)
    assert world.pod("old")["spec"]["activeDeadlineSeconds"] == 1
    assert world.pod("old")["metadata"]["annotations"][STOPPED] == "MaxHoldExceeded"
    assert not world.cache.pod(pod_key("old")).is_active  # so the end of its lease is no loss
    await world.show(part, "mutex/m")
    world.end_pod("old")
    await world.wait(600)
    assert world.api.calls == ["patch Pod"]
    assert [each.message for each in world.recorder] == [
        "is past the maxHold of mutex/m, which is 1m, and being stopped"
    ]


async def lose_lease(world, how):
    """Let the working pod of a Job be superseded, or lose its lock."""
    replica = await Replica(world).lead()
    await replica.apply(M, onConflict="Replace")
    world.add_pod("old", *WORKS, acquire_mutex="m", on_lost="delete-pod")
    world.hold(M, "old")
    await replica.notice(M)
    {
        "Replace": lambda: world.queue(M, "new"),
        "force-release": lambda: world.handle(M).force_release("old"),
        "reset": lambda: world.handle(M).reset(),
    }[how]()
    await replica.notice(M)


@pytest.mark.parametrize(
    "how,reason", [("Replace", "Superseded"), ("force-release", "LeaseLost"), ("reset", "LeaseLost")]
)
async def test_a_jobs_pod_is_stopped_by_its_deadline_and_keeps_the_reason_if_it_must_be_deleted(world, how, reason):
    await lose_lease(world, how)
    assert (world.deleted(), world.pod("old")["spec"]["activeDeadlineSeconds"]) == ([], 1)
    await world.wait(100)
    assert (world.deleted(), world.pod("old")["metadata"]["annotations"][STOPPED]) == (["uid-old"], reason)
    assert {event["reason"] for event in world.events() if event["involvedObject"]["kind"] == "Pod"} == {reason}


async def test_a_pod_that_has_released_just_before_a_reset_is_not_stopped(world):
    replica = await Replica(world).lead()
    await replica.apply(M)
    world.add_pod("old", *WORKS, acquire_mutex="m", on_lost="delete-pod", api="true")
    lease = world.hold(M, "old")
    await replica.notice(M)
    world.k.as_pod(owner=Owner("old", "uid-old")).permits(M).release("old", lease.token)
    world.handle(M).reset()
    await replica.notice(M)
    await world.wait(100)
    assert STOPPED not in world.pod("old")["metadata"]["annotations"]


async def test_a_running_pod_without_the_webhooks_on_lost_works_on(world):
    replica = await Replica(world).lead()
    await replica.apply(M)
    world.add_pod("old", *WORKS, acquire_mutex="m")
    world.hold(M, "old")
    await replica.notice(M)
    world.handle(M).force_release("old")
    await replica.notice(M)
    assert STOPPED not in world.pod("old")["metadata"]["annotations"]
    assert ["works on" in event["message"] for event in world.events() if event["reason"] == "LeaseLost"] == [True]


@pytest.mark.parametrize("patch", [OF_JOB, containers()], ids=["not started", "without a Job"])
async def test_max_hold_deletes_other_pods(world, patch):
    await overdue(world, patch)
    assert world.deleted() == ["uid-old"]


@pytest.mark.parametrize("refusal", [Invalid, Forbidden])
async def test_a_pod_is_marked_and_deleted_if_a_policy_refuses_its_deadline(world, refusal):
    def refuse_first(_verb):
        if len(world.api.calls) == 1:
            raise refusal("denied by team-policy")

    world.api.before_call = refuse_first
    await overdue(world, *WORKS)
    assert (world.deleted(), world.retries()) == (["uid-old"], [])
    assert world.pod("old")["metadata"]["annotations"][STOPPED] == "MaxHoldExceeded"
    assert "team-policy" in world.recorder[-1].message


async def test_an_outage_of_the_api_is_no_reason_to_delete(world):
    world.api.is_down = True
    await overdue(world, *WORKS)
    world.api.is_down = False
    await world.wait(5)
    assert (world.deleted(), world.pod("old")["spec"]["activeDeadlineSeconds"]) == ([], 1)


@pytest.mark.parametrize("has_new_leader", [False, True])
async def test_a_pod_that_outlives_its_deadline_and_its_grace_period_is_deleted(world, has_new_leader):
    part = await overdue(world, *WORKS, {"spec": {"terminationGracePeriodSeconds": 300}})
    if has_new_leader:
        await world.stop()
        part = world.start(StopRequestHandler(world.cache, world.stopper(), world.recorder))
    for _ in range(2):
        await world.show(part, "mutex/m")
        await world.wait(175)
    assert world.deleted() == []
    await world.wait(15)
    assert world.deleted() == ["uid-old"]


async def test_a_main_container_that_exits_with_0_at_the_deadline_has_failed(world):
    await overdue(world, *WORKS, {"spec": {"containers": [{"name": "app"}]}}, main_container="app")
    world.change_pod("old", containers(app={"terminated": {"exitCode": 0}}))
    stopping = world.cache.pod(pod_key("old")).attempt
    world.change_pod("old", {"status": {"phase": "Failed", "reason": "DeadlineExceeded"}})
    ended = world.cache.pod(pod_key("old")).attempt.after(stopping)
    assert not stopping.has_succeeded
    assert (ended.phase, ended.why, ended.gone) == ("Failed", "the pod was stopped (MaxHoldExceeded)", False)
    assert world.deleted() == []
