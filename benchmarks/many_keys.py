"""Keys without end: memory over a million ids, the longest call that reads keys, and grants beside waiting ones.

A client locks and unlocks the keys of one mutex in pipelined batches of 1,000. Redis keeps the reply to each release
for a minute, so peak memory depends on how many keys are used per minute, not on their total number.
"""

import time
from itertools import count
from typing import TYPE_CHECKING, Any, Final

from benchmarks.figures import Line, at_most, line, ratios
from benchmarks.harness import NAMESPACE, interleave
from konductor_core.flows.acquisition.permits import RELEASE, AcquireRequest
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import MEMORY_TTL
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Iterable

    import redis

    from benchmarks.harness import Place
    from konductor_core import Konductor
    from konductor_core.flows.protocol.steps import Call

__all__ = ["TITLE", "run"]

TITLE: Final = "Many keys"
LIMIT: Final = 10_000
MIB: Final = 2**20
ALONE, BESIDE = "a key and a shared semaphore", "… while 1,000 requests wait for 50 other keys"


def run(place: Place) -> list[Line]:
    """Measure the three, each with objects of its own."""
    with place.konductor() as k, place.client() as client:
        ids = place.options.rounds(1_000_000, 30_000)
        return [*_ids(client, k, ids), *_reads(client, k), *_grants(client, k, place.options.rounds(40, 10))]


def _ask(mode: str, holder: str, *objects: ObjectKeys) -> Call:
    return AcquireRequest(objects, (1,) * len(objects), holder, owner=Owner(), ttl_ms=3_600_000).call(mode)


def _send(client: redis.Redis, calls: Iterable[Call]) -> list[Any]:
    pipeline = client.pipeline(transaction=False)
    for call in calls:
        pipeline.fcall(call.function, 1, call.key, *call.args)
    return pipeline.execute()


def _used(client: redis.Redis) -> float:
    return float(client.info("memory")["used_memory"]) / MIB


def _ids(client: redis.Redis, k: Konductor, ids: int) -> list[Line]:
    """Lock and unlock each id once. The replies that Redis remembers for retries are part of the largest figure."""
    k.mutex("message").define(keyed=True)
    before, most, began = _used(client), 0.0, time.monotonic()
    for first in range(0, ids, 1_000):
        keys = [ObjectKeys(NAMESPACE, Kind.MUTEX, "message", str(each)) for each in range(first, first + 1_000)]
        _send(client, (_ask("try", "worker", each) for each in keys))
        pipeline = client.pipeline(transaction=False)
        for each in keys:
            pipeline.fcall(RELEASE, 1, each.meta, f"r{each.key}", "worker", "", "released", "")
        pipeline.execute()
        most = max(most, _used(client) - before)
    rate = ids / (time.monotonic() - began)
    lines = [Line(f"{ids:,} ids locked and unlocked", rate, "a second"), Line("… the most memory", most, "MiB")]
    if ids > 3 * LIMIT:
        time.sleep(MEMORY_TTL / 1000 + 10)
        lines.append(Line("… memory a minute later", _used(client) - before, "MiB"))
    return [*lines, Line("… keys that are left", k.mutex("message").keys(1).total, target=at_most(LIMIT))]


def _reads(client: redis.Redis, k: Konductor) -> list[Line]:
    """Read all of 10,000 keys that are held. Redis itself times the calls."""
    k.mutex("held").define(keyed=True)
    _send(client, (_ask("try", "worker", ObjectKeys(NAMESPACE, Kind.MUTEX, "held", str(n))) for n in range(LIMIT)))
    client.config_set("slowlog-log-slower-than", 200, "slowlog-max-len", 10_000)
    client.slowlog_reset()
    found = k.driver.run(read_keys(ObjectKeys(NAMESPACE, Kind.MUTEX, "held"), LIMIT, 100, items=1_000, waiters=1_000))
    logged = client.execute_command("SLOWLOG GET", -1)  # type: ignore[no-untyped-call]
    calls = [each["duration"] / 1000 for each in logged if b"keys_read" in each["command"]]
    return [
        line(f"a call of a read of {len(found.statuses):,} keys", calls, "ms"),
        Line("… the longest", max(calls), "ms", target=at_most(10)),
    ]


def _grants(client: redis.Redis, k: Konductor, rounds: int) -> list[Line]:
    """Time a customer's request, with and without throttled customers that name the same semaphore."""
    customers = count()

    def acquire(name: str) -> None:
        with k.acquire_all({f"semaphore/rate-{name}/new-{next(customers)}": 1, f"semaphore/{name}": 1}, timeout=0):
            pass

    for name in ("calm", "crowded"):
        k.semaphore(f"rate-{name}").define(1, window="1h", keyed=True)
        k.semaphore(name).define(100)
    shared = ObjectKeys(NAMESPACE, Kind.SEMAPHORE, "crowded")
    keys = [ObjectKeys(NAMESPACE, Kind.SEMAPHORE, "rate-crowded", str(number)) for number in range(50)]
    _send(client, (_ask("try", "first", each) for each in keys))
    _send(client, (_ask("wait", f"w{number}", keys[number % 50], shared) for number in range(1_000)))
    seconds = interleave({ALONE: lambda: acquire("calm"), BESIDE: lambda: acquire("crowded")}, rounds=rounds, each=50)
    lines = [line(name, [each * 1e6 for each in times], "µs") for name, times in seconds.items()]
    return [*lines, line("… with them / without", ratios(seconds[BESIDE], seconds[ALONE]), target=at_most(1.1))]
