"""The shared namespace `warehouse` with the semaphore `s`, on the emulated API."""

from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import NAMESPACES
from tests.controller.stage import eventually

S = ObjectKeys("warehouse", Kind.SEMAPHORE, "s")


async def share(stage, guests):
    """Set the annotation of the warehouse, or remove it."""
    body = {"metadata": {"annotations": {"konductor.io/shared-with": guests}}}
    await stage.api._send("PATCH", "/api/v1/namespaces/warehouse", body)


async def warehouse(stage, guests="etl, team-b", **spec):
    """Create the namespaces `warehouse` and `team-b`, and the semaphore's resource."""
    await stage.api.add(NAMESPACES, "team-b")
    await stage.api.add(NAMESPACES, "warehouse", metadata={"annotations": {"konductor.io/shared-with": guests}})
    await stage.api.apply(Kind.SEMAPHORE, "s", {"permits": 4, **spec}, namespace="warehouse")


def shown(stage):
    """Return the holders in the semaphore's status."""
    return {each["holder"] for each in stage.api.status(Kind.SEMAPHORE, "s", "warehouse").get("holders", ())}


async def until_shown(stage, *holders):
    def is_so():
        return "epoch" in stage.api.status(Kind.SEMAPHORE, "s", "warehouse") and shown(stage) == set(holders)

    await eventually(is_so, f"exactly {holders} hold")


async def guest(stage, namespace, name="p", *, keys=S, **pod):
    """Create a pod that holds a permit, and return its uid."""
    uid = await pods.new(stage, name, namespace=namespace, **pod)
    await pods.acquire(stage, f"@{namespace}/{name}", pod=name, uid=uid, keys=keys, marked=pod.get("labelled", True))
    return uid
