"""Pods that hold leases or share a hold, and what becomes of them."""

from konductor_core.flows.acquisition import permits
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.stage import eventually

M = ObjectKeys("etl", Kind.MUTEX, "m")


async def member(stage, name, holder, *, ttl_ms=600_000, annotations=None, **terms):
    """Create a pod that has joined a lease, and return its uid."""
    uid = await pods.new(stage, name, metadata={"annotations": annotations or {}})
    request = permits.AcquireRequest((M,), (1,), holder, ttl_ms=ttl_ms, owner=Owner(name, uid), **terms)
    await stage.konductor.driver.run(permits.acquire(request, 0))
    return uid


async def holding(stage, wanted):
    """Wait until these holders have these pods."""

    async def is_so():
        status = await stage.konductor.mutex("m").status()
        return {each.holder: [user.pod for user in each.users] for each in status.holders} == wanted

    await eventually(is_so, f"the holders are {wanted}")


S = ObjectKeys("etl", Kind.SEMAPHORE, "s")
RUNS, WAITS = {"running": {}}, {"waiting": {"reason": "CrashLoopBackOff"}}


def states(keeper=RUNS):
    return {
        "phase": "Running",
        "initContainerStatuses": [{"name": "konductor-keeper", "state": keeper}],
        "containerStatuses": [{"name": "app", "state": RUNS}],
    }


async def holder(stage, on_lost, *, name="p", policy="Never", status=None, keys=S):
    """Create a pod with a lease that the controller has seen; return its uid."""
    annotations = {"konductor.io/acquire-semaphore": keys.id.partition("/")[2], "konductor.io/on-lost": on_lost}
    spec, status = {"restartPolicy": policy}, status or states()
    uid = await pods.new(stage, name, metadata={"annotations": annotations}, spec=spec, status=status)
    await pods.acquire(stage, name, pod=name, uid=uid, keys=keys)
    await eventually(
        lambda: name in str(stage.api.status(Kind.SEMAPHORE, "s").get("keys" if keys.key else "holders")), "it is shown"
    )
    return uid


async def expire(stage, name="p", key=None):
    await stage.konductor.semaphore("s", key=key).renew(name, ttl="100ms")


async def told(stage, name="p"):
    await eventually(lambda: stage.api.events(name), "there is an Event")
    event = stage.api.events(name)[0]
    assert (event["reason"], event["type"]) == ("LeaseLost", "Warning")
    return event["message"]


def exists(stage, name="p"):
    return stage.api.get_object(PODS, "etl", name) is not None
