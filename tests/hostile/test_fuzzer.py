"""Random content under every key of one namespace, while the pipeline of another one runs."""

import asyncio
import itertools
import random
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest
import redis

from konductor_core import AsyncKonductor
from konductor_core.errors import KonductorError
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import NAMESPACES
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, guarded, label
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from pathlib import Path

    from tests.support.servers import Server

pytestmark = pytest.mark.extended


__all__ = ["guarded"]

KEYS = ("index", "dirty", "awaited", "seq", "marker", "mirrors", "guests", "hosts")
OBJECTS = (b"semaphore/s", b"barrier/b", b"gate/g", b"waitgroup/w", b"once/o", b"etl/barrier/b", b"../x", b"barrier/")
FIELDS = (
    *(b"epoch", b"permits", b"phase", b"cycle", b"conditions", b"labels", b"owner", b"deadline", b"created"),
    *(b"cap", b"shares", b"queued", b"shared", b"several"),
)
VALUES = (
    *(b"", b"junk", b"inf", b"nan", b"-1", b"9" * 400, b"a b c", b"\n", b"{}", b"[" * 2_000, b"cr/1", b"\x00\xff"),
    *(b"x" * 500_000, b'{"a": ' * 5_000, b"barrier/b", b"1e308", b"9007199254740993"),
)
SCORES = (0, -1, float("inf"), 1e300, 1.5)
NIGHTS, WRITES = 5, 500
"""The least of both."""
OPTIONS = ("--resync", "10s")


class Vandal(threading.Thread):
    """A tenant who writes as fast as it can. `admin` only finds the keys."""

    def __init__(self, url: str, admin: redis.Redis, seed: int) -> None:
        super().__init__(daemon=True)
        self._tenant = redis.Redis.from_url(url)
        self._admin = admin
        self._rng = random.Random(seed)
        self.is_told_to_stop = threading.Event()
        self.writes = 0

    def __enter__(self) -> None:
        self.start()

    def __exit__(self, *_: object) -> None:
        self.is_told_to_stop.set()
        self.join()

    def run(self) -> None:
        while not self.is_told_to_stop.is_set():
            found = list(self._admin.scan_iter("konductor:{evil}:*", count=1_000))
            for _ in range(50):
                with suppress(redis.ResponseError):  # it is full, or of another type since
                    self._write(found)
                    self.writes += 1

    def _write(self, found: list[bytes]) -> None:
        """Write a value of a random type into a key, mostly one that exists."""
        rng, client = self._rng, self._tenant
        key: Any = rng.choice(found or [b"konductor:{evil}:index"])
        if rng.random() < 0.3:
            key = f"konductor:{{evil}}:{rng.choice(KEYS)}"
        text, kind = rng.choice(VALUES), client.type(key)
        if rng.random() < 0.4:
            client.unlink(key)
            kind = rng.choice([b"hash", b"set", b"zset", b"list", b"string", b"stream"])
        if kind == b"hash":
            client.hset(key, rng.choice([*FIELDS, text]), text)
        elif kind == b"set":
            client.sadd(key, text, *rng.choices(OBJECTS, k=2))
        elif kind == b"zset":
            client.zadd(key, {text: rng.choice(SCORES), **{b"%d" % n: n for n in range(rng.choice([0, 900]))}})
        elif kind == b"list":
            client.rpush(key, text)
        elif kind == b"stream":
            client.xadd(key, {rng.choice([b"type", b"holder", text]): text})
        else:
            client.set(key, text)
        client.publish("konductor:{evil}:nudge", rng.choice([*OBJECTS, text]))


async def _use(evil: AsyncKonductor) -> None:
    """Use some kinds in the namespace `evil`. Errors are expected, but only those of Konductor."""
    for call in (
        lambda: evil.semaphore("s").acquire(timeout=0, ttl="1s"),
        lambda: evil.semaphore("s").acquire(timeout=0, ttl="1s", holder="@guest/a"),
        lambda: evil.barrier("b").arrive("x"),
        lambda: evil.waitgroup("w").add("x"),
        lambda: evil.once("o").begin(timeout=0),
    ):
        with suppress(KonductorError, TimeoutError):
            async with asyncio.timeout(0.2):
                await call()


async def _pipeline(stage: Stage, k: AsyncKonductor, night: int) -> None:
    """Run one night: two extracts arrive, a gate opens, and the load runs once."""
    await stage.api.apply(Kind.BARRIER, f"extracted-{night}", {"expected": 2})
    condition = {"type": "Barrier", "name": f"extracted-{night}"}
    await stage.api.apply(Kind.GATE, f"load-{night}", {"conditions": [condition]})
    for name in ("a", "b"):
        async with k.semaphore("database").acquire():
            await k.barrier(f"extracted-{night}").arrive(name, exist_timeout=PATIENCE)
    await k.gate(f"load-{night}").wait(timeout=PATIENCE)
    await stage.shown(f"load-{night}", Kind.GATE, phase="Open")


async def test_while_one_namespace_writes_random_content_the_pipeline_of_another_goes_on(
    guarded: Server, tmp_path: Path
) -> None:
    (tmp_path / "two").mkdir()
    async with Stage(guarded.url) as stage:
        await stage.api.add(NAMESPACES, "evil")
        async with process(stage, tmp_path, *OPTIONS) as first, process(stage, tmp_path / "two", *OPTIONS) as second:
            for each in (first, second):
                await eventually(each.is_ready, "it is ready", 60)
            await label(stage, "evil")
            await label(stage, "etl")
            for kind, name, spec in (
                (Kind.SEMAPHORE, "s", {"permits": 1}),
                (Kind.BARRIER, "b", {"expected": 2, "cyclic": True}),
                (Kind.WAITGROUP, "w", {}),
                (Kind.ONCE, "o", {}),
                (Kind.GATE, "g", {"conditions": [{"type": "Barrier", "name": "b"}]}),
                (Kind.SEMAPHORE, "keyed", {"permits": 1, "keyed": True}),
            ):
                await stage.api.apply(kind, name, spec, namespace="evil")
            await stage.api.apply(Kind.SEMAPHORE, "database", {"permits": 1})
            bad_url, url = await connected(stage, "evil"), await connected(stage)
            with guarded.client() as admin:
                vandal = Vandal(bad_url, admin, seed=20)
                async with (
                    AsyncKonductor(url, namespace="etl") as k,
                    AsyncKonductor(bad_url, namespace="evil") as evil,
                ):
                    with vandal:
                        for night in itertools.count():
                            if night >= NIGHTS and vandal.writes >= WRITES:
                                break
                            await _use(evil)
                            async with asyncio.timeout(PATIENCE):
                                await _pipeline(stage, k, night)
            for each in (first, second):
                assert each.process.poll() is None, "it runs since the start"
                await eventually(each.is_ready, "it is ready")
