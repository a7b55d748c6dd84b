"""Pods on the emulated API, and their leases."""

from typing import TYPE_CHECKING, Any

from konductor_core.flows.acquisition import permits
from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.controller.emulation.api import JOBS, PODS

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.permits import LeaseState
    from tests.controller.stage import Stage

__all__ = ["acquire", "delete", "end", "job", "new", "uid_of"]


def uid_of(stage: Stage, name: str, namespace: str = "etl") -> str:
    found = stage.api.get_object(PODS, namespace, name)
    assert found is not None, f"there is no pod {name}"
    return str(found["metadata"]["uid"])


async def new(
    stage: Stage, name: str, phase: str = "Running", *, labelled: bool = True, namespace: str = "etl", **body: Any
) -> str:
    """Create a pod and return its uid. By default it has the label of the webhook."""
    labels = {COORDINATED_LABEL: "true"} if labelled else {}
    metadata = {"labels": labels, **body.pop("metadata", {})}
    await stage.api.add(PODS, name, namespace, **{"metadata": metadata, "spec": {}, "status": {"phase": phase}, **body})
    return uid_of(stage, name, namespace)


async def end(stage: Stage, name: str, phase: str = "Succeeded", finished: str = "") -> None:
    """End a pod. `finished` is the time at which its container ended, in RFC 3339."""
    status: dict[str, Any] = {"phase": phase}
    if finished:
        status["containerStatuses"] = [{"state": {"terminated": {"finishedAt": finished}}}]
    await stage.api._send("PATCH", f"/api/v1/namespaces/etl/pods/{name}", {"status": status})


async def delete(stage: Stage, name: str, namespace: str = "etl") -> None:
    await stage.api._send("DELETE", f"/api/v1/namespaces/{namespace}/pods/{name}", None)


async def job(
    stage: Stage, name: str, completions: int | None, metadata: dict[str, Any] | None = None, **spec: Any
) -> dict[str, Any]:
    """Create a Job and return the owner reference of its pods."""
    spec |= {} if completions is None else {"completions": completions}
    await stage.api.add(JOBS, name, "etl", metadata=metadata or {}, spec=spec)
    found = stage.api.get_object(JOBS, "etl", name)
    assert found is not None
    return {"kind": "Job", "name": name, "uid": found["metadata"]["uid"], "controller": True}


async def acquire(
    stage: Stage,
    holder: str,
    *,
    pod: str = "",
    uid: str = "",
    keys: ObjectKeys = ObjectKeys("etl", Kind.SEMAPHORE, "s"),  # noqa: B008 - never changed
    ttl_ms: int = 600_000,
    wait: bool = False,
    marked: bool = False,
) -> LeaseState:
    """Acquire one permit of an object, by default of the semaphore `s`, as a process in a pod does.

    A pod that is `marked` has the ID of the stage's cluster from the webhook.
    """
    owner = Owner(pod, uid, installation=stage.installation if marked else "")
    ask = permits.AcquireRequest((keys,), (1,), holder, ttl_ms=ttl_ms, owner=owner)
    return (await stage.konductor.driver.run(permits.acquire(ask, None if wait else 0)))[0]
