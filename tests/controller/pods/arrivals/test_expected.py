"""The status of a barrier names the pods that will arrive there, until they have."""

from typing import TYPE_CHECKING

from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

ARRIVES = {"annotations": {"konductor.io/arrive-barrier": "b"}}


async def test_pods_are_missing_from_their_start_until_they_succeed_or_are_deleted(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        for name in ("early", "failing", "deleted"):
            await pods.new(stage, name, metadata=ARRIVES)
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 3})

        async def has(missing: set[str], arrived: set[str]) -> None:
            def is_so() -> bool:
                status = stage.api.status(Kind.BARRIER, "b")
                return [{each["name"] for each in status.get(part, ())} for part in ("missing", "arrivals")] == [
                    missing,
                    arrived,
                ]

            await eventually(is_so, f"{missing} are missing, and {arrived} have arrived")

        await has({"early", "failing", "deleted"}, set())
        await pods.end(stage, "early")
        await pods.end(stage, "failing", "Failed")
        await pods.delete(stage, "deleted")
        await has({"failing"}, {"early"})
        await stage.konductor.barrier("b").reset()
        await has({"failing"}, set())
