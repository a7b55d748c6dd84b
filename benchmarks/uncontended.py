"""One process acquires and releases a free permit, as threads do it and as tasks do."""

import asyncio
from typing import TYPE_CHECKING, Final

from redis.asyncio import Redis

from benchmarks.figures import Line, at_least, at_most, line, ratios
from benchmarks.harness import NAMESPACE, Place, interleave
from benchmarks.peers import EVAL, LOCK, PY_LOCK, TTL, eval_semaphore, python_redis_lock
from konductor_core import AsyncKonductor

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

__all__ = ["TITLE", "run"]

TITLE: Final = "Acquire and release, one process"
PAIRS: Final = 50
"""Pairs in a round."""
OURS: Final = "Konductor"
NAMED: Final = "Konductor with a named holder"
ASYNC: Final = "asyncio: "


def run(place: Place) -> list[Line]:
    """Time one pair after the other."""
    with place.konductor() as k:
        k.semaphore("x").define(4, ttl=TTL)
    rounds = place.options.rounds(60, 15)
    seconds = _in_threads(place, rounds) | _in_tasks(place, rounds)
    lines = [line(name, [each * 1e6 for each in times], "µs") for name, times in seconds.items()]
    for name, peer in ((OURS, PY_LOCK), (ASYNC + OURS, ASYNC + PY_LOCK)):
        lines.append(line(f"speed of {name} / {PY_LOCK}", ratios(seconds[peer], seconds[name]), "", at_least(0.85)))
    for runtime in ("", ASYNC):
        slower = ratios(seconds[runtime + NAMED], seconds[runtime + OURS])
        lines.append(line(f"{runtime}{NAMED} / without one", slower, "", at_most(1.3)))
    return lines


def _in_threads(place: Place, rounds: int) -> dict[str, list[float]]:
    client = place.client()
    lock = client.lock("lock", timeout=TTL)

    def redis_py() -> None:
        lock.acquire()
        lock.release()

    def redis_lock() -> None:
        with python_redis_lock(client, "other"):
            pass

    def semaphore_eval() -> None:
        with eval_semaphore(client, "semaphore", 4):
            pass

    with place.konductor() as k:
        semaphore = k.semaphore("x")
        contenders: dict[str, Callable[[], object]] = {
            OURS: lambda: semaphore.acquire().release(),
            NAMED: lambda: semaphore.acquire(holder="worker").release(),
            PY_LOCK: redis_py,
            LOCK: redis_lock,
            EVAL: semaphore_eval,
        }
        return interleave(contenders, rounds=rounds, each=PAIRS)


def _in_tasks(place: Place, rounds: int) -> dict[str, list[float]]:
    k, client = AsyncKonductor(place.url, namespace=NAMESPACE), Redis.from_url(place.url)
    semaphore, lock = k.semaphore("x"), client.lock("task", timeout=TTL)

    async def ours() -> None:
        await (await semaphore.acquire()).release()

    async def named() -> None:
        await (await semaphore.acquire(holder="worker")).release()

    async def redis_py() -> None:
        await lock.acquire()
        await lock.release()

    async def many(pair: Callable[[], Awaitable[None]]) -> None:
        for _ in range(PAIRS):
            await pair()

    with asyncio.Runner() as runner:
        contenders = {
            ASYNC + OURS: lambda: runner.run(many(ours)),
            ASYNC + NAMED: lambda: runner.run(many(named)),
            ASYNC + PY_LOCK: lambda: runner.run(many(redis_py)),
        }
        found = interleave(contenders, rounds=rounds, each=1)
        runner.run(k.close())
        runner.run(client.aclose())
    return {name: [each / PAIRS for each in times] for name, times in found.items()}
