"""Leases held around functions, generators and blocks: for as long as the body runs, however it ends."""

import asyncio
import gc
import pickle
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from copy import copy
from itertools import count
from typing import TYPE_CHECKING

import pytest

from konductor_core import AsyncKonductor, InvalidInput, Konductor, LeaseLost, NotHolder, WaitTimeout
from konductor_core.flows.protocol import waiting
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterator
    from contextlib import AbstractContextManager
    from types import FrameType

    from tests.races.conftest import Place
    from tests.support.servers import Server


@pytest.fixture
def k(any_server: Server) -> Iterator[Konductor]:
    with Konductor(any_server.url, namespace="races") as konductor:
        konductor.semaphore("one").define(permits=1)
        konductor.mutex("lock").define()
        konductor.lease("leader").define()
        yield konductor


def in_use(k: Konductor) -> int:
    return k.semaphore("one").status().in_use


def held(k: Konductor) -> list[int]:
    return [len(k.permits(ref).status().holders) for ref in ("mutex/lock", "semaphore/one", "lease/leader")]


def run(k: Konductor, work: Callable[[AsyncKonductor], Awaitable[None]]) -> None:
    async def main() -> None:
        async with AsyncKonductor(settings=k.settings) as konductor:
            await work(konductor)

    asyncio.run(main())


# ---- decorators


def test_a_guarded_generator_holds_from_its_first_value_to_its_end(k: Konductor) -> None:
    @k.semaphore("one").guard()
    def rows() -> Generator[int, str, str]:
        sent = yield in_use(k)
        return sent

    generator = rows()
    assert in_use(k) == 0
    assert next(generator) == 1
    with pytest.raises(StopIteration, match="sent"):
        generator.send("sent")
    assert in_use(k) == 0


def test_a_guarded_generator_that_is_left_half_read_gives_back(k: Konductor) -> None:
    @k.semaphore("one").guard()
    def rows() -> Generator[int]:
        yield from range(10)

    generator = rows()
    next(generator)
    generator.close()
    assert in_use(k) == 0


def test_a_sync_guard_refuses_what_would_run_without_its_lease(k: Konductor) -> None:
    async def job() -> None:
        """Run in an event loop."""

    async def rows() -> AsyncGenerator[int]:
        yield 1

    for function in (job, rows):
        with pytest.raises(TypeError, match="is async: use the guard of an AsyncKonductor"):
            k.semaphore("one").guard()(function)
    with pytest.raises(TypeError, match="returned a coroutine, which would run without the lease"):
        _ = k.semaphore("one").guard()(lambda: job())()  # noqa: PLW0108 - it hides that it is one
    assert in_use(k) == 0


def test_a_misspelt_argument_of_a_guard_is_an_error_at_the_first_call_and_to_type_checkers(k: Konductor) -> None:
    guard = k.semaphore("one").guard(timout="10m")  # type: ignore[call-arg]
    with pytest.raises(TypeError, match="timout"):
        guard(lambda: None)()


def test_an_async_guard_holds_for_coroutines_and_async_generators(k: Konductor) -> None:
    async def work(konductor: AsyncKonductor) -> None:
        guard = konductor.semaphore("one").guard()

        @guard
        async def job() -> int:
            await asyncio.sleep(0)
            return in_use(k)

        @guard
        async def rows() -> AsyncGenerator[object, str]:
            try:
                sent = yield in_use(k)
                yield sent
            except ZeroDivisionError:
                yield "caught"

        assert await job() == 1
        values = rows()
        assert [await anext(values), await values.asend("sent"), await values.athrow(ZeroDivisionError)] == [
            1,
            "sent",
            "caught",
        ]
        assert in_use(k) == 1
        assert [value async for value in values] == []
        assert in_use(k) == 0
        with pytest.raises(TypeError, match="is not async"):
            guard(lambda: None)

    run(k, work)


# ---- blocks


def test_handles_hold_in_a_block(k: Konductor) -> None:
    with k.mutex("lock") as lock, k.semaphore("one") as permit, k.lease("leader"):
        assert (lock.ref, permit.ref) == ("mutex/lock", "semaphore/one")
        assert held(k) == [1, 1, 1]
    assert held(k) == [0, 0, 0]


def test_a_lease_may_be_released_before_the_end_of_its_block(k: Konductor) -> None:
    with k.semaphore("one") as permit, k.acquire_all({"mutex/lock": 1, "lease/leader": 1}) as leases:
        permit.release()
        leases.release()
        assert (permit.expires_in, leases.expires_in) == (0, 0)
        assert held(k) == [0, 0, 0]

    async def work(konductor: AsyncKonductor) -> None:
        async with konductor.semaphore("one") as permit, konductor.mutex("lock").lock() as lock:
            await permit.release()
            await lock.release()
            assert (permit.expires_in, lock.expires_in) == (0, 0)

    run(k, work)


def test_a_block_whose_lease_another_block_has_released_ends_with_an_error(k: Konductor) -> None:
    lease = k.mutex("lock").lock()
    with pytest.raises(LeaseLost, match="mutex/lock was lost while held"), lease, lease:
        assert held(k) == [1, 0, 0]
    with pytest.raises(LeaseLost, match="mutex/lock was lost while held"), lease:
        assert held(k) == [0, 0, 0]


def test_threads_that_share_a_handle_exclude_each_other(k: Konductor) -> None:
    lock, inside, crowds = k.mutex("lock"), set[int](), []

    def enter(number: int) -> None:
        for _ in range(5):
            with lock:
                inside.add(number)
                crowds.append(len(inside))
                inside.remove(number)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(enter, range(4)))
    assert crowds == [1] * 20


def test_handles_hold_in_an_async_block(k: Konductor) -> None:
    async def work(konductor: AsyncKonductor) -> None:
        async with konductor.mutex("lock"), konductor.semaphore("one"), konductor.lease("leader"):
            assert held(k) == [1, 1, 1]

    run(k, work)
    assert held(k) == [0, 0, 0]


def test_a_block_in_an_async_generator_that_another_task_closes_gives_back(k: Konductor) -> None:
    async def work(konductor: AsyncKonductor) -> None:
        async def rows() -> AsyncGenerator[int]:
            async with konductor.semaphore("one"):
                yield 1

        values = rows()
        await anext(values)
        await asyncio.create_task(values.aclose())
        assert in_use(k) == 0

    run(k, work)


@pytest.mark.parametrize("renew", [False, True])
def test_a_block_that_is_cancelled_at_its_end_gives_back(k: Konductor, *, renew: bool) -> None:
    """At each turn of the event loop, and cancelled a second time while it gives back."""

    async def work(konductor: AsyncKonductor) -> None:
        async def block(ready: asyncio.Event) -> None:
            async with konductor.semaphore("one").acquire(ttl="5m", timeout=PATIENCE, renew=renew):
                ready.set()

        for turns in range(30):
            ready = asyncio.Event()
            task = asyncio.create_task(block(ready))
            await ready.wait()
            for _ in range(turns % 10):
                await asyncio.sleep(0)
            task.cancel()
            if turns % 2:
                await asyncio.sleep(0)
                task.cancel()
            await asyncio.wait({task})
            async with konductor.semaphore("one").acquire(timeout=PATIENCE):
                pass  # else it would be held for five minutes

    run(k, work)


@pytest.mark.parametrize("several", [False, True])
def test_a_block_that_a_signal_interrupts_at_its_end_gives_back(place: Place, *, several: bool) -> None:
    """As Celery does when a task has taken too long: the signal raises an exception, at any moment."""
    place.k.semaphore("one").define(permits=1)
    place.k.mutex("lock").define()
    ended = place.worker_pool.start("be_interrupted_at_the_end", several=several).hear("ended")
    assert ended["interrupted"] > 10
    assert ended["kept"] <= ended["interrupted"] / 25  # nothing catches one before `__exit__` begins


@pytest.mark.parametrize("renew", [False, True])
def test_a_process_ends_though_a_generator_holds_a_lease(k: Konductor, *, renew: bool) -> None:
    """The interpreter closes the generator when all threads but the first stand still."""
    program = f"""
from konductor_core import Konductor
k = Konductor({k.settings.redis_url!r}, namespace="races")
def rows():
    with k.semaphore("one").acquire(ttl="5m", renew={renew}):
        yield 1
        yield 2
half_read = rows()
next(half_read)
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=20)
    assert in_use(k) == 0


def test_a_long_result_of_a_once_is_shortened_and_a_longer_one_of_its_run_refused(k: Konductor) -> None:
    long = "x" * 1_001
    k.once("two").define()
    with pytest.raises(InvalidInput, match="use at most 1000 characters"), k.once("two").begin(ttl="5m") as run:
        run.complete(long)
    assert k.once("two").run(lambda: long) == long
    assert k.once("two").status().result == long[:-1]


def test_text_that_utf_8_cannot_encode_is_stored_with_escapes(k: Konductor) -> None:
    k.once("two").define()
    with pytest.raises(OSError, match="no such file"), k.once("two").begin(ttl="5m"):
        raise OSError("no such file: \udce9t\ud800")
    assert k.once("two").status().reason == r"no such file: \udce9t\ud800"


@pytest.mark.parametrize("ttl, reason", [(0, "a ttl of 0 never ends"), ("1ms", "too short")])
def test_a_renewal_refuses_the_ttls_that_an_acquire_refuses(k: Konductor, ttl: int | str, reason: str) -> None:
    with k.semaphore("one").acquire(ttl="5m") as lease, pytest.raises(InvalidInput, match=reason):
        lease.renew(ttl)


def test_an_object_gets_no_ttl_that_is_shorter_than_a_round_trip(k: Konductor) -> None:
    with pytest.raises(InvalidInput, match="'5ms' is too short"):
        k.semaphore("s").define(permits=1, ttl="5ms")
    with pytest.raises(InvalidInput, match="'5ms' is too short"):
        k.mutex("m").define(ttl="5ms")


# ---- other processes


def test_a_pickled_lease_can_be_read_and_nothing_else(k: Konductor) -> None:
    with k.semaphore("one").acquire(ttl="5m") as lease:
        copy = pickle.loads(pickle.dumps(lease))
        assert (copy.ref, copy.holder, copy.token) == (lease.ref, lease.holder, lease.token)
        assert copy.expires_in == pytest.approx(lease.expires_in, abs=1)
        for use in (copy.release, copy.renew, lambda: copy.lost):
            with pytest.raises(NotHolder, match="semaphore/one is held by another process"):
                use()
        assert in_use(k) == 1


def test_a_copy_of_a_lease_leaves_the_lease_itself_usable(k: Konductor) -> None:
    lease = k.semaphore("one").acquire(ttl="5m")
    with pytest.raises(NotHolder):
        copy(lease).release()
    lease.release()
    assert in_use(k) == 0


@pytest.mark.parametrize("ttl, boot, is_held", [("1h", None, True), ("1h", "another", False), (0, "another", True)])
def test_a_pickled_lease_has_no_time_left_by_the_clock_of_another_machine(k, monkeypatch, ttl, boot, is_held):
    k.mutex("lock").define()
    with k.semaphore("one").acquire(ttl=ttl, force=True) as lease:
        with k.acquire_all({"mutex/lock": 1}, ttl=ttl, force=True) as leases:
            pickled = [pickle.dumps(each) for each in (lease, leases)]
        if boot:
            monkeypatch.setattr("konductor_core.handles.lease_base.boot_id", lambda: boot)
        assert [pickle.loads(each).expires_in > 0 for each in pickled] == [is_held] * 2


def test_handles_and_guards_pickle(k: Konductor) -> None:
    for handle in (k, k.semaphore("one"), k.semaphore("one").guard()):
        copy = pickle.loads(pickle.dumps(handle))
        semaphore = copy.semaphore("one") if isinstance(copy, Konductor) else copy
        with semaphore:
            assert in_use(k) == 1
    assert pickle.loads(pickle.dumps(AsyncKonductor(settings=k.settings))).namespace == "races"


# ---- in words


def test_leases_and_handles_say_what_they_are(k: Konductor) -> None:
    lease = k.semaphore("one").acquire(ttl="5m", holder="loader-1")
    assert repr(lease) == f"<Lease of semaphore/one, holder loader-1, token {lease.token}, 5m left>"
    lease.release()
    assert repr(lease).endswith("released>")
    k.semaphore("one").acquire(ttl="5m", holder="loader-1")
    with pytest.raises(LeaseLost):
        lease.renew()
    assert "semaphore/one" in repr(k.semaphore("one"))
    client = Konductor("redis://me:secret@localhost:6379/0", namespace="etl")
    assert repr(client) == "<Konductor for namespace etl at redis://localhost:6379>"


def test_a_wait_for_what_does_not_exist_is_logged_unless_progress_is_watched(
    k: Konductor, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work(konductor: AsyncKonductor) -> None:
        with pytest.raises(WaitTimeout):
            await konductor.gate("none").wait(timeout=0.2)

    monkeypatch.setattr(waiting, "WARN_MISSING_AFTER", 0.1)
    with pytest.raises(WaitTimeout):
        k.mutex("none").lock(timeout=0.2, on_progress=print)
    assert caplog.messages == []
    with pytest.raises(WaitTimeout):
        k.mutex("none").lock(timeout=0.2)
    run(k, work)
    assert [message.partition(" in ")[0] for message in caplog.messages] == [
        "mutex/none does not exist",
        "gate/none does not exist",
    ]


def test_an_acquire_that_is_never_awaited_is_warned_of(k: Konductor) -> None:
    async def work(konductor: AsyncKonductor) -> None:
        for forget, name in (
            (lambda: konductor.mutex("lock").lock(), "AsyncMutex.lock"),
            (lambda: konductor.semaphore("one").acquire(), "AsyncSemaphore.acquire"),
            (lambda: konductor.rwmutex("rw").read(), "AsyncRWMutex.read"),
            (lambda: konductor.once("o").begin(), "AsyncOnce.begin"),
            (lambda: konductor.acquire_all({"mutex/lock": 1}), "AsyncKonductor.acquire_all"),
        ):
            with pytest.warns(RuntimeWarning, match=f"coroutine '{name}' was never awaited"):
                forget()

    run(k, work)


def test_tasks_take_an_acquire(k: Konductor) -> None:
    async def work(konductor: AsyncKonductor) -> None:
        semaphore = konductor.semaphore("one")
        await (await asyncio.create_task(semaphore.acquire())).release()
        async with asyncio.TaskGroup() as group:
            task = group.create_task(semaphore.acquire())
        await task.result().release()
        await (await asyncio.wait_for(semaphore.acquire(), PATIENCE)).release()
        [lease] = await asyncio.gather(semaphore.acquire())
        await lease.release()

    run(k, work)


@pytest.mark.parametrize("block", ["handle", "guard"])
def test_a_block_gives_back_whichever_call_at_its_end_a_signal_interrupts(k: Konductor, block: str) -> None:
    """Python runs signal handlers as calls begin. Nothing can catch an exception before `__exit__` has begun."""
    mutex = k.mutex("lock")
    held: AbstractContextManager[object] = mutex if block == "handle" else mutex.guard()
    calls: list[str] = []
    for number in count():
        calls = []

        def interrupt(frame: FrameType, event: str, _: object, calls: list[str] = calls, number: int = number) -> None:
            if event == "call" and frame.f_code.co_name not in {"__exit__", "_block"}:
                calls.append(frame.f_code.co_name)
                if len(calls) > number:
                    raise InterruptedError

        gc.disable()  # Python drops an exception in a callback that the collector runs for another test's garbage
        try:
            with held:
                sys.setprofile(interrupt)
        except InterruptedError:
            assert mutex.status().phase == "Unlocked", calls
        else:
            sys.setprofile(None)
            break
        finally:
            gc.enable()
    assert len(calls) > 10
