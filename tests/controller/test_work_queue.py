"""The work queue: due times, backoff, retries. Time passes only while the event loop would sleep."""

import asyncio
import itertools
import logging
from typing import TYPE_CHECKING, Any, Self

import pytest

from konductor_core.controller.work_queue import WorkQueue
from tests.controller.stage import eventually

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

pytestmark = pytest.mark.skipping_loop


class Desk:
    """Runs a work queue and records the time of each call."""

    def __init__(self, work: Callable[[str], Awaitable[float | None]] | None = None, **options: Any) -> None:
        self.done: list[tuple[float, str]] = []
        self._work = work
        self.queue: WorkQueue[str] = WorkQueue(self.look, **options)

    async def look(self, key: str) -> float | None:
        self.done.append((self.queue._backoffs[key].started, key))  # by now the clock may be further
        return await self._work(key) if self._work else None

    async def __aenter__(self) -> Self:
        self._task = asyncio.create_task(self.queue.run())
        return self

    async def __aexit__(self, *_: object) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    async def times(self, count: int) -> list[float]:
        await eventually(lambda: len(self.done) >= count, f"{count} looks")
        return [moment for moment, _ in self.done]


async def test_an_idle_key_is_worked_on_at_once_and_again_after_its_backoff() -> None:
    async with Desk(spacing=2.0, longest_spacing=2.0) as desk:
        began = asyncio.get_running_loop().time()
        desk.queue.add("a")
        await desk.times(1)
        for _ in range(100):
            desk.queue.add("a")
        first, second = await desk.times(2)
        assert (first - began, second - first) == pytest.approx((0.0, 2.0))
        assert "a" not in desk.queue


async def test_the_backoff_grows_during_a_burst():
    async with Desk(spacing=0.05, longest_spacing=0.2) as desk:
        while len(desk.done) < 6:
            desk.queue.add("a")
            await asyncio.sleep(0.005)
        times = await desk.times(6)
        gaps = [later - earlier for earlier, later in itertools.pairwise(times)]
        assert gaps[0] < 0.1
        assert all(0.2 <= round(gap, 6) < 0.3 for gap in gaps[2:])


async def test_a_burst_costs_fewer_than_two_calls_a_second():
    async with Desk() as desk:
        for _ in range(1_000):
            desk.queue.add("a")
            await asyncio.sleep(0.01)
        assert 10 < len(desk.done) < 20


async def test_keys_do_not_wait_for_each_other() -> None:
    held = asyncio.Event()

    async def work(key: str) -> None:
        if key == "slow":
            await held.wait()

    async with Desk(work, workers=2) as desk:
        desk.queue.add("slow")
        for key in "abc":
            desk.queue.add(key)
        await desk.times(4)
        held.set()


async def test_a_namespace_with_thousands_of_due_keys_delays_no_other() -> None:
    async def work(_: str) -> None:
        await asyncio.sleep(0.001)

    async with Desk(work, workers=4, group=lambda key: key[0]) as desk:
        for number in range(5_000):
            desk.queue.add(f"flood-{number}")
        await desk.times(10)
        for key in ("a", "b"):
            desk.queue.add(key)
        done = len(desk.done)
        await desk.times(done + 20)
        assert {"a", "b"} <= {key for _, key in desk.done[: done + 10]}


async def test_a_key_that_is_added_during_its_work_is_worked_on_again() -> None:
    begun, held = asyncio.Event(), asyncio.Event()

    async def work(_: str) -> None:
        begun.set()
        await held.wait()

    async with Desk(work, spacing=0.01) as desk:
        desk.queue.add("a")
        await begun.wait()
        desk.queue.add("a")
        await asyncio.sleep(0.05)
        assert len(desk.done) == 1
        held.set()
        await desk.times(2)


async def test_a_key_is_due_again_after_the_returned_delay() -> None:
    moments = iter([0.15])

    async def work(_: str) -> float | None:
        return next(moments, None)

    async with Desk(work, spacing=0.01) as desk:
        desk.queue.add("a")
        first, second = await desk.times(2)
        assert second - first == pytest.approx(0.15)


async def test_the_earlier_of_two_delays_counts() -> None:
    async with Desk() as desk:
        desk.queue.add("a", 60.0)
        desk.queue.add("a", 0.05)
        await desk.times(1)
        assert "a" not in desk.queue


async def test_a_failing_key_is_retried_and_delays_no_others(caplog: pytest.LogCaptureFixture) -> None:
    failures = iter([ValueError("first"), ValueError("second")])

    async def work(key: str) -> None:
        if key == "bad" and (error := next(failures, None)):
            raise error

    async with Desk(work, spacing=0.01) as desk:
        desk.queue.add("bad")
        desk.queue.add("good")
        times = await desk.times(4)
        assert [key for _, key in desk.done].count("bad") == 3
        assert times[-1] - times[0] == pytest.approx(1.5)  # after 0.5 s, and then 1 s
    assert [record.exc_info is not None for record in caplog.records] == [True]


async def test_an_outage_is_logged_once_for_all_keys(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.WARNING)

    async def work(_: str) -> None:
        raise ConnectionError("away")

    desk = Desk(work)
    desk.queue = WorkQueue(desk.look, outages=(ConnectionError,))
    async with desk:
        for key in "abcdef":
            desk.queue.add(key)
        await desk.times(6)
    assert len(caplog.records) == 1


async def test_keys_that_are_due_at_the_end_are_worked_on_in_the_next_run() -> None:
    held = asyncio.Event()

    async def work(_: str) -> None:
        await held.wait()

    desk = Desk(work, spacing=0.01)
    async with desk:
        desk.queue.add("a")
        await desk.times(1)
    held.set()
    async with desk:
        await desk.times(2)


async def test_work_that_does_not_end_is_a_stall() -> None:
    held = asyncio.Event()

    async def work(_: str) -> None:
        await held.wait()

    async with Desk(work, workers=1) as desk:
        desk.queue.add("a")
        desk.queue.add("b")
        await desk.times(1)
        await eventually(lambda: desk.queue.stalled() > 0.1, "nothing is finished")
        held.set()
        await eventually(lambda: desk.queue.stalled() == 0.0, "all is done")


async def test_a_backlog_is_no_stall_while_keys_are_finished() -> None:
    async def work(_: str) -> None:
        await asyncio.sleep(0.01)

    async with Desk(work, workers=1) as desk:
        for number in range(100):
            desk.queue.add(str(number))
        began, longest = asyncio.get_running_loop().time(), 0.0
        while len(desk.done) < 100:
            longest = max(longest, desk.queue.stalled())
            await asyncio.sleep(0.005)
        assert longest < (asyncio.get_running_loop().time() - began) / 2


async def test_neither_the_time_without_a_run_nor_the_last_look_at_a_key_counts_as_a_stall() -> None:
    begun, held = asyncio.Event(), asyncio.Event()

    async def work(key: str) -> None:
        if key == "slow":
            begun.set()
            await held.wait()

    desk = Desk(work)
    desk.queue.add("slow")
    desk.queue.add("a")
    await asyncio.sleep(0.2)
    assert desk.queue.stalled() == 0.0
    async with desk:
        await begun.wait()
        assert desk.queue.stalled() == 0.0
        held.set()
        await desk.times(2)
        await asyncio.sleep(0.2)
        begun.clear()
        held.clear()
        desk.queue.add("slow")
        await begun.wait()
        assert desk.queue.stalled() == 0.0
        held.set()


async def one_second(_key):
    await asyncio.sleep(1)


async def test_a_due_key_waits_for_no_routine_key():
    async with Desk(one_second, workers=4) as desk:
        for number in range(100):
            desk.queue.add_low_priority(f"routine-{number}")
        await asyncio.sleep(2.5)
        added = asyncio.get_running_loop().time()
        desk.queue.add("routine-99")
        await eventually(lambda: not desk.queue.backlog(), "all are done", 100)
    assert [moment for moment, key in desk.done if key == "routine-99"] == [pytest.approx(added)]
    assert len(desk.done) == 100


async def test_routine_keys_are_done_while_others_are_always_due():
    async def again(key):
        await asyncio.sleep(1)
        return 0.0 if key.startswith("busy") else None

    async with Desk(again, workers=4, group=lambda key: key) as desk:
        for number in range(20):
            desk.queue.add(f"busy-{number}")
        for number in range(10):
            desk.queue.add_low_priority(f"routine-{number}")
        await asyncio.sleep(10.5)
    assert sum(key.startswith("routine") for _, key in desk.done) == 10


async def test_a_key_that_falls_due_during_its_routine_work_waits_for_the_end_of_that():
    async with Desk(one_second, workers=4) as desk:
        desk.queue.add("a", 0.5)
        desk.queue.add_low_priority("a")
        await asyncio.sleep(5)
    first, second = (moment for moment, _ in desk.done)
    assert second - first == pytest.approx(1, abs=0.1)


async def test_a_key_whose_task_is_cancelled_before_it_has_begun_is_worked_on_in_the_next_run():
    desk = Desk()
    desk.queue.add("a")
    async with desk:
        await asyncio.sleep(0)  # `run` has taken the key, and its task has not begun
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()
    assert (desk.done, "a" in desk.queue) == ([], True)
    async with desk:
        await desk.times(1)


async def test_a_queue_that_never_runs_keeps_only_the_keys_that_are_not_forgotten():
    desk = Desk()
    for key in ("stays", *map(str, range(100))):
        desk.queue.add(key, 1.0)
    for key in map(str, range(100)):
        desk.queue.forget(key)
    assert len(desk.queue._heap) <= 2
    async with desk:
        await desk.times(1)
    assert [key for _, key in desk.done] == ["stays"]


async def test_an_idle_key_is_forgotten_when_its_backoff_is_over():
    async with Desk(spacing=2.0) as desk:
        desk.queue.add("a")
        await asyncio.sleep(1.9)
        assert list(desk.queue._backoffs) == ["a"]
        await asyncio.sleep(0.2)
        assert not desk.queue._backoffs
