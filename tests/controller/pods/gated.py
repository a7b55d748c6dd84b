"""Pods behind the scheduling gate, and the queue of their semaphore."""

from typing import TYPE_CHECKING

from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from konductor_core.models import SemaphoreStatus

GATE = "konductor.io/wait"


async def gated(stage: Stage, name: str, **annotations: str) -> str:
    """Create a pod that acquires a permit of `s`, or what its annotations say, and return its uid."""
    wanted = {"acquire_semaphore": "s", "ttl": "15s", **annotations, "wait_mode": "schedule"}
    found = {f"konductor.io/{each.replace('_', '-')}": text for each, text in wanted.items()}
    metadata = {"annotations": found, "creationTimestamp": "2020-01-01T00:00:00Z"}
    return await pods.new(stage, name, "Pending", metadata=metadata, spec={"schedulingGates": [{"name": GATE}]})


def is_gated(stage: Stage, name: str) -> bool:
    found = stage.api.get_object(PODS, "etl", name)
    assert found is not None
    return bool(found["spec"]["schedulingGates"])


async def scheduled(stage: Stage, name: str) -> None:
    """Give the pod a node, as the scheduler does."""
    await stage.api._send("PATCH", f"/api/v1/namespaces/etl/pods/{name}", {"spec": {"nodeName": "node-1"}})


async def status(stage: Stage, name: str = "s") -> SemaphoreStatus:
    return await stage.konductor.semaphore(name).status()


async def holders(stage: Stage, name: str = "s") -> list[str]:
    return [each.holder for each in (await status(stage, name)).holders]


async def waiters(stage: Stage) -> list[str]:
    return [each.holder for each in (await status(stage)).waiters]


async def until_waiting(stage: Stage, *names: str) -> None:
    async def are_waiting() -> bool:
        return await waiters(stage) == list(names)

    await eventually(are_waiting, f"{names} wait in this order")


LONG_AGO = "2020-01-01T00:00:00Z"


def gates(stage: Stage, name: str) -> list[str]:
    found = stage.api.get_object(PODS, "etl", name)
    assert found is not None
    return [each["name"] for each in found["spec"]["schedulingGates"]]


def annotated(annotations):
    return {"annotations": {f"konductor.io/{name}": value for name, value in annotations.items()}}
