"""The data on which the commands are timed. A *shape* is one way to be large, such as many keys or a deep pipeline."""

from itertools import cycle
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import yaml

from benchmarks.growth import send_requests
from benchmarks.harness import NAMESPACE
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    import redis

    from konductor_core import Konductor

__all__ = ["SHAPES", "Shape", "Site"]

LEASES_PER_HISTORY: Final = 50

type Manifest = dict[str, Any]


class Site(NamedTuple):
    """An empty Redis, and the folder in which the commands run."""

    k: Konductor
    client: redis.Redis
    folder: Path

    def write(self, manifests: Iterable[Manifest]) -> None:
        """Write the file `all.yaml`."""
        (self.folder / "all.yaml").write_text(yaml.safe_dump_all(manifests), encoding="utf-8")


class Shape(NamedTuple):
    """One way to be large, and the commands whose cost depends on it."""

    description: str
    usual_size: int
    build: Callable[[Site, int], dict[str, str] | None]
    """Creates the data at a size. It may return values for the names in braces in `lines`."""
    lines: tuple[str, ...]
    """The commands, in the order in which they run. `{N}` is the size, and `{URL}` that of Redis."""


# --------------------------------------------------------------------- manifests


def _resource(kind: str, name: str, **spec: object) -> Manifest:
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def _job(name: str, **annotations: str) -> Manifest:
    """Return a Job that ends at once. `wait_for="job/a"` is the annotation `konductor.io/wait-for`."""
    named = {f"konductor.io/{word.replace('_', '-')}": value for word, value in annotations.items() if value}
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "busybox", "command": ["true"]}]}
    template = {"metadata": {"annotations": named}, "spec": pod}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": template}}


def _cron_job(name: str, schedule: str, stage: str = "", wait_for: str = "") -> Manifest:
    """Return a CronJob whose run is the scheduled date, and whose Jobs have the label `stage`."""
    job = _job(name, run="$(scheduled:%Y-%m-%d)", wait_for=wait_for)
    template = {"metadata": {"labels": {"stage": stage or name}}, "spec": job["spec"]}
    return {**job, "kind": "CronJob", "spec": {"schedule": schedule, "jobTemplate": template}}


def _objects(site: Site, size: int) -> None:
    specs: list[tuple[str, dict[str, Any]]] = [
        ("Mutex", {}),
        ("Semaphore", {"permits": 3}),
        ("Barrier", {"expected": 2, "keyed": True}),
        ("Gate", {"conditions": [{"type": "Job", "name": "load"}]}),
    ]
    site.write(_resource(kind, f"o{n}", **spec) for n, (kind, spec) in zip(range(size), cycle(specs)))


def _gates(site: Site, size: int) -> None:
    site.write(_resource("Gate", f"g{n + 1}", conditions=[{"type": "Gate", "name": f"g{n}"}]) for n in range(size))


def _wide_pipeline(site: Site, size: int) -> None:
    """Half of the Jobs arrive at a barrier. The others wait for it, and then share a semaphore."""
    half = size // 2
    site.write(
        [
            _resource("Barrier", "extracted", expected=half),
            _resource("Semaphore", "database", permits=5),
            *(_job(f"extract-{n}", arrive_barrier="extracted") for n in range(half)),
            *(_job(f"load-{n}", wait_barrier="extracted", acquire_semaphore="database") for n in range(half)),
        ]
    )


def _deep_pipeline(site: Site, size: int) -> None:
    site.write(_job(f"j{n}", wait_for=f"job/j{n - 1}" if n else "") for n in range(size))


def _stages(site: Site, size: int) -> None:
    """Each Job waits at the barrier of the Job before it, and takes one of two mutexes."""
    jobs = [
        _job(f"j{n}", wait_barrier=f"b{n - 1}" if n else "", arrive_barrier=f"b{n}", acquire_mutex=f"m{n % 2}")
        for n in range(size)
    ]
    barriers = [_resource("Barrier", f"b{n}", expected=1) for n in range(size)]
    site.write([_resource("Mutex", "m0"), _resource("Mutex", "m1"), *barriers, *jobs])


def _cron_chain(site: Site, size: int) -> None:
    site.write(_cron_job(f"c{n}", _schedule(n), wait_for=f"cronjob/c{n - 1}" if n else "") for n in range(size))


def _cron_fan(site: Site, size: int) -> None:
    """Half of the CronJobs each wait for all CronJobs of the other half."""
    extracts = [_cron_job(f"extract-{n}", _schedule(n), "extract") for n in range(size // 2)]
    reports = [_cron_job(f"report-{n}", _schedule(size + n), wait_for="job[stage=extract]") for n in range(size // 2)]
    site.write([*extracts, *reports])


def _schedule(minute_of_day: int) -> str:
    return f"{minute_of_day % 60} {minute_of_day // 60} * * *"


# ------------------------------------------------------------------ data in Redis


def _request(holder: str, name: str, key: str = "", kind: Kind = Kind.MUTEX) -> AcquireRequest:
    """Return a request for one permit. If it has to wait, it stays in the queue for a minute."""
    return AcquireRequest((ObjectKeys(NAMESPACE, kind, name, key),), (1,), holder, owner=Owner(), ttl_ms=None)


def _nothing(_site: Site, _size: int) -> None:
    pass


def _keys(site: Site, size: int) -> None:
    site.k.mutex("table").define(keyed=True, ttl="1h")
    send_requests(site.client, (_request(f"w{n}", "table", f"k{n}") for n in range(size)))


def _crowd(site: Site, size: int) -> None:
    site.k.semaphore("pool").define(size, ttl="1h")
    send_requests(site.client, (_request(f"w{n}", "pool", kind=Kind.SEMAPHORE) for n in range(2 * size)))


def _participants(site: Site, size: int) -> None:
    site.k.barrier("stage").define(size + 1)
    site.k.waitgroup("batch").define()
    for n in range(size):
        site.k.barrier("stage").arrive(f"w{n}")
        site.k.waitgroup("batch").add(f"w{n}")


def _histories(site: Site, size: int) -> None:
    for n in range(size):
        mutex = site.k.mutex(f"m{n}")
        mutex.define()
        for lease_number in range(LEASES_PER_HISTORY):
            mutex.lock(holder=f"w{lease_number}", ttl="1h").release()


def _programs(site: Site, size: int) -> None:
    """One program without `holder=` has taken each mutex several times, so each lease has another holder."""
    for n in range(size):
        mutex = site.k.mutex(f"m{n}")
        mutex.define()
        for _ in range(LEASES_PER_HISTORY):
            mutex.lock(ttl="1h").release()
        mutex.lock(ttl="1h")


def _chain(site: Site, size: int) -> None:
    """Each worker holds a mutex, and waits for that of the one before."""
    for n in range(size):
        site.k.mutex(f"m{n}").define(ttl="1h")
    send_requests(site.client, (_request(f"w{n}", f"m{n}") for n in range(size)))
    send_requests(site.client, (_request(f"w{n + 1}", f"m{n}") for n in range(size)))


def _several(site: Site, size: int) -> dict[str, str]:
    for n in range(size):
        site.k.mutex(f"m{n}").define()
    names = [f"m{n}" for n in range(size)]
    return {
        "MUTEXES": " ".join(f"mutex/{name}" for name in names),
        "OPTIONS": " ".join(f"--mutex {name}" for name in names),
    }


_CHECK: Final = "check all.yaml"
_TOP: Final = "top --once"

SHAPES: Final = {
    "start": Shape("nothing", 1, _nothing, ("get",)),
    "objects": Shape(
        "objects of four kinds",
        200,
        _objects,
        (
            "apply -f all.yaml",
            "get",
            "get -o json",
            "get -o yaml",
            "events",
            "explain",
            _TOP,
            "ui /",
            "mutex watch --timeout 1ms",
            "doctor",
            "delete -f all.yaml",
        ),
    ),
    "gates": Shape("gates in a chain", 100, _gates, ("apply -f all.yaml", "explain gate/g{N}")),
    "keys": Shape(
        "held keys of a mutex",
        500,
        _keys,
        (
            "status mutex/table",
            "get mutex/table --keys",
            "history mutex/table",
            "explain",
            _TOP,
            "mutex delete table",
        ),
    ),
    "crowd": Shape(
        "holders, and as many waiters",
        500,
        _crowd,
        ("semaphore holders pool", "history semaphore/pool", "explain", _TOP, "semaphore reset pool"),
    ),
    "participants": Shape(
        "arrivals, and as many members", 300, _participants, ("status barrier/stage", "get -o json", "explain")
    ),
    "histories": Shape(
        f"mutexes with {LEASES_PER_HISTORY} past leases", 10, _histories, ("events", "events -o yaml", "ui /pipeline")
    ),
    "programs": Shape("mutexes of one program", 10, _programs, ("history mutex/m0", "explain", _TOP, "ui /pipeline")),
    "chain": Shape("waits in a chain", 200, _chain, ("explain w{N}", "explain -o json", _TOP, "ui /pipeline")),
    "several": Shape(
        "mutexes of one request",
        3,
        _several,
        ("acquire {MUTEXES} --ttl 1h", "renew {MUTEXES}", "release {MUTEXES}", "exec {OPTIONS} -- true"),
    ),
    "check-wide": Shape("Jobs at one barrier", 100, _wide_pipeline, (_CHECK,)),
    "check-deep": Shape("Jobs in a chain of `wait-for`", 100, _deep_pipeline, (_CHECK,)),
    "check-stages": Shape("Jobs in a chain of barriers", 50, _stages, (_CHECK,)),
    "check-cron-chain": Shape("CronJobs in a chain", 30, _cron_chain, (_CHECK,)),
    "check-cron-fan": Shape("CronJobs that await each other's label", 30, _cron_fan, (_CHECK,)),
    "local-wide": Shape("Jobs at one barrier", 10, _wide_pipeline, ("local run all.yaml --redis-url {URL}",)),
    "local-deep": Shape("Jobs in a chain of `wait-for`", 10, _deep_pipeline, ("local run all.yaml --redis-url {URL}",)),
    "rerun": Shape("failed Jobs", 30, _nothing, ("rerun chain {N}", "rerun fan {N}")),
    "backfill": Shape("Jobs of CronJobs", 30, _nothing, ("rerun missing {N}", "rerun backfill {N}", "rerun range {N}")),
}
"""By the name that `--only` takes."""
