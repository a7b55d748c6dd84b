"""A run that stands still says why, once, and again when its time is over."""

import asyncio
from typing import TYPE_CHECKING

from koncli.local.display import standstill
from konductor_core import AsyncKonductor
from tests.local.running import job, konductor

if TYPE_CHECKING:
    import pytest

    from tests.local.running import Local
    from tests.support.servers import Server


def test_the_reason_is_printed_once_until_something_changes(
    valkey_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(standstill, "AFTER_S", 0.2)
    said: list[str] = []

    async def stand() -> None:
        lines: asyncio.Queue[str] = asyncio.Queue()
        async with AsyncKonductor(valkey_server.url, namespace="etl") as k:
            watched = standstill.Standstill(k, list, lines.put_nowait)
            waiting = asyncio.create_task(k.barrier("absent").wait("60s"))
            watching = asyncio.create_task(watched.run())
            for _ in range(2):
                said.extend([await asyncio.wait_for(lines.get(), 20) for _ in range(2)])
                await asyncio.sleep(3 * standstill.AFTER_S)
                assert lines.empty()
                watched.moved()
            for task in (waiting, watching):
                task.cancel()
            await asyncio.gather(waiting, watching, return_exceptions=True)

    asyncio.run(stand())
    assert said[0] == said[2] == "the run stands still:"
    assert said[1].startswith("  barrier/absent: 1 waiting for ")


def test_a_run_that_is_out_of_time_says_what_it_waits_for(local: Local) -> None:
    load = job("load", "echo never")
    load["spec"]["template"]["metadata"] = {"annotations": {"konductor.io/wait-barrier": "extracted"}}
    running = local.start(konductor("Barrier", "extracted", expected=1), load, args=("--timeout", "6s"))
    result = running.finish()
    assert result.code == 3
    at = result.lines.index("-- when the time was over:")
    assert result.lines[at + 1].startswith("--   barrier/extracted: 1 waiting for ")
    assert "never: barrier/extracted expects 1 arrival" in result.err
