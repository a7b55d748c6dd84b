"""Shows that a namespace still works beside a hostile one."""

from typing import TYPE_CHECKING

from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from tests.controller.stage import Stage

B, S = Kind.BARRIER, Kind.SEMAPHORE


async def runs(stage: Stage, name: str) -> None:
    """Show that the controller still defines and shows the objects of the other namespace."""
    await stage.api.apply(B, name, {"expected": 1})
    await stage.shown(name, arrived=0)
    await stage.konductor.barrier(name).arrive("x")
    await stage.shown(name, phase="Open")
