"""Measure the worst that one namespace can do to the others, with a controller that applies its limits.

    python -m benchmarks.neighbour [--only NAME] [--docs]

A process of another namespace connects, acquires a permit and releases it, again and again. Meanwhile the hostile one
does its worst with the Redis user that it has. The longest time in which the first succeeded not once is the cost.
Redis has the settings of the chart. It, the controller and both namespaces share this machine.

Redis allows at most 1,000 connections, and no network policy protects it.
"""

import argparse
import asyncio
import multiprocessing
import socket
import sys
import tempfile
from contextlib import suppress
from itertools import count, pairwise
from pathlib import Path
from time import monotonic, sleep
from typing import TYPE_CHECKING, Final, NamedTuple

import redis

from benchmarks import report
from konductor_core import Konductor, KonductorError
from konductor_core.pods.annotations import CONNECTION_SECRET
from konductor_core.settings.redis_url import parse_redis_url
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import NAMESPACES
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, label
from tests.support.servers import Server

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from multiprocessing.synchronize import Event

ROOT: Final = Path(__file__).parent.parent
MEGABYTE: Final = 1 << 20
MAXCLIENTS: Final = 1_000
"""Fewer than in the chart, because one machine has to open them all."""
SECONDS: Final = 15
"""The length of each attack, unless its user is disabled before."""


def fill_memory(url: str, _port: int) -> None:
    """Write values of a megabyte, as fast as possible."""
    client = redis.Redis.from_url(url)
    for number in count():
        client.set(f"konductor:{{evil}}:junk-{number}", b"x" * (MEGABYTE - 1))


def take_connections(url: str, port: int) -> None:
    """Log in on as many connections as there are."""
    login = parse_redis_url(url)
    _take_all(port, f"AUTH {login.username} {login.password}\r\n".encode())


def take_connections_without_login(_url: str, port: int) -> None:
    """Open connections that never send a password."""
    _take_all(port, b"")


def _take_all(port: int, greeting: bytes) -> None:
    taken = []
    while True:
        with suppress(OSError):
            taken.append(socket.create_connection(("127.0.0.1", port)))
            taken[-1].sendall(greeting)


def call_with_long_names(url: str, _port: int) -> None:
    """List the holders of a semaphore whose names have 100 MB, less than the quota."""
    client, key = redis.Redis.from_url(url), "konductor:{evil}:semaphore:s"
    for number in range(100):
        client.zadd(f"{key}:leases", {b"%03d" % number + b"x" * (MEGABYTE - 9): 1e15})
    while True:
        with suppress(redis.ResponseError):
            client.fcall(FUNCTIONS["permit_read"], 1, key, 20_000, 0)


def send_messages(url: str, _port: int) -> None:
    """Announce changes of objects that do not exist."""
    client = redis.Redis.from_url(url)
    for start in count(step=1_000):
        with client.pipeline(transaction=False) as pipeline:
            for number in range(start, start + 1_000):
                pipeline.publish("konductor:{evil}:nudge", f"barrier/b-{number}")
            pipeline.execute()


def define_objects(url: str, _port: int) -> None:
    """Define barriers by the library, each of which gets a custom resource."""
    with Konductor(url, namespace="evil") as k:
        for number in count():
            k.barrier(f"b-{number}").define(2)


ATTACKS: Final[Mapping[str, Callable[[str, int], None]]] = {
    "writes 1 MB values without end": fill_memory,
    "takes all connections": take_connections,
    "takes all connections, without a login": take_connections_without_login,
    "lists 100 MB of names, in a loop": call_with_long_names,
    "sends messages about unknown objects": send_messages,
    "defines objects without end": define_objects,
}


class Cost(NamedTuple):
    """The longest pause of the others, the time from an arrival to its status, and that until the attack ended."""

    pause: float
    lag: float
    disabled: float | None


def _attack(name: str, url: str, port: int, is_ready: Event) -> None:
    """Run an attack, again after each error: connections are refused, and closed."""
    is_ready.set()
    while True:
        with suppress(redis.RedisError, KonductorError, OSError):
            ATTACKS[name](url, port)
        sleep(0.05)


def _succeed(url: str, moments: list[float], until: Callable[[], bool]) -> None:
    """Note each moment at which a new client has acquired and released a permit."""
    while not until():
        with suppress(KonductorError), Konductor(url, namespace="etl") as k:
            k.semaphore("s").acquire(timeout=0, ttl="1s").release()
            moments.append(monotonic())
        sleep(0.01)


async def measure(name: str) -> Cost:
    """Run one attack against a new Redis and a new controller."""
    directory = Path(tempfile.mkdtemp(prefix="konductor-bench-"))
    settings = _settings()
    options = {"requirepass": "sesame", **settings, "maxclients": str(MAXCLIENTS)}
    with Server("valkey", Path(tempfile.mkdtemp(prefix="konductor-bench-")), tcp=True, options=options) as server:
        async with Stage(server.tcp_url) as stage:
            limits = ("--redis-maxmemory", settings["maxmemory"])
            async with process(stage, directory, *limits) as controller:
                await eventually(controller.is_ready, "the controller is ready", 60)
                await stage.api.add(NAMESPACES, "evil")
                await label(stage, "evil")
                await stage.api.apply(Kind.SEMAPHORE, "s", {"permits": 1_000})
                evil, url = await connected(stage, "evil"), await connected(stage)
                return await _compare(stage, name, evil, url, server)


async def _compare(stage: Stage, name: str, evil: str, url: str, server: Server) -> Cost:
    context = multiprocessing.get_context("spawn")
    is_ready = context.Event()
    attacker = context.Process(target=_attack, args=(name, evil, server.port, is_ready), daemon=True)
    attacker.start()
    await asyncio.to_thread(is_ready.wait)
    began, lags, disabled = monotonic(), [0.0], None
    moments = [began]
    prober = asyncio.create_task(asyncio.to_thread(_succeed, url, moments, lambda: monotonic() > began + SECONDS))
    try:
        for number in count():
            if prober.done():
                break
            since = monotonic()
            await stage.api.apply(Kind.BARRIER, f"lag-{number}", {"expected": 1})
            await eventually(lambda: stage.api.status(Kind.BARRIER, f"lag-{number}"), "it has a status", 60)  # noqa: B023
            lags.append(monotonic() - since)
            if disabled is None and any(each["reason"] == "OverQuota" for each in stage.api.events(CONNECTION_SECRET)):
                disabled = monotonic() - began
            await asyncio.sleep(0.2)
        await prober
    finally:
        attacker.kill()
    moments.append(monotonic())
    return Cost(max(after - before for before, after in pairwise(moments)), max(lags), disabled)


def _settings() -> dict[str, str]:
    """Return the limits in the chart's configuration of Redis."""
    import yaml

    documents = yaml.safe_load_all((ROOT / "deploy/base/redis.yaml").read_text(encoding="utf-8"))
    text = next(each["data"]["redis.conf"] for each in documents if "redis.conf" in (each.get("data") or {}))
    lines = (line.split(" ", 1) for line in text.splitlines() if line and not line.startswith("#"))
    wanted = ("maxmemory", "proto-max-bulk-len", "client-output-buffer-limit")
    return {name: value for name, value in lines if name.startswith(wanted)}


def _row(name: str, cost: Cost) -> str:
    disabled = "" if cost.disabled is None else f"{cost.disabled:.1f} s"
    return f"| {name} | {cost.pause:.1f} s | {cost.lag:.1f} s | {disabled} |"


def main() -> int:
    """Run the attacks one after the other, and print the costs."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.neighbour", description=__doc__.partition("\n")[0])
    parser.add_argument("--only", choices=ATTACKS, help="run this attack")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    arguments = parser.parse_args()
    if arguments.docs and arguments.only:
        parser.error("--docs replaces the whole table: leave out --only")
    rows = [
        "| one namespace | longest outage of others | longest status delay | disabled after |",
        "|---|---:|---:|---:|",
    ]
    for name in [arguments.only] if arguments.only else ATTACKS:
        rows.append(_row(name, asyncio.run(measure(name))))
        print(rows[-1], flush=True)
    if arguments.docs:
        report.insert("neighbour", "\n".join(rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
