"""Pods that arrive at the barrier `b`, and what it has counted."""

from typing import TYPE_CHECKING, Any

from konductor_core.controller.datastore.store import RedisStore
from konductor_core.settings.config import Settings
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from konductor_core.controller.controller import Controller


def arriving(at: str = "b", **more: str) -> dict[str, Any]:
    """Return the metadata of a pod that arrives. Keywords are further annotations without their prefix."""
    others = {f"konductor.io/{name.replace('_', '-')}": value for name, value in more.items()}
    return {"annotations": {"konductor.io/arrive-barrier": at, **others}}


async def arrivals(stage: Stage, name: str = "b") -> list[str]:
    return [each.id for each in (await stage.konductor.barrier(name).status()).arrivals]


async def arrived(stage: Stage, *wanted: str, name: str = "b") -> None:
    """Wait until exactly these have arrived."""

    async def is_so() -> bool:
        return set(await arrivals(stage, name)) == set(wanted)

    await eventually(is_so, f"{wanted} have arrived")


async def server_time(stage: Stage, shift: float = 0.0) -> str:
    """Return the time of Redis plus `seconds`, in RFC 3339."""
    async with RedisStore(Settings.load({"redis_url": stage.redis_url}, {"HOSTNAME": "h"})) as store:
        return rfc3339(await store.now_ms("etl") + int(shift * 1000))


async def quiet(stage: Stage, controller: Controller) -> None:
    """Wait until a later pod has arrived and all earlier ones were checked."""
    await stage.konductor.barrier("last").define(1)
    await pods.new(stage, "last", metadata=arriving("last"))
    await pods.end(stage, "last")
    await arrived(stage, pods.uid_of(stage, "last"), name="last")
    await eventually(lambda: not controller.pods.arrivals._queue.backlog(), "the queue is empty")


B = Kind.BARRIER


async def defined(stage, **spec):
    await stage.api.apply(B, "b", spec)
    await stage.shown("b", phase="Waiting")
