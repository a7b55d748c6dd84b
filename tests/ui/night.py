"""A night of the ETL pipeline on which much is stuck: for tests of whole pages, and for the pictures of the docs."""

from typing import TYPE_CHECKING, Final

from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.support.failed_jobs import failed, report
from tests.ui.serving import deadlock, hold, listen, queue

if TYPE_CHECKING:
    from konductor_core import Konductor

__all__ = ["PAGES", "build", "fail_shard"]

LATE: Final = "extract-analytics-7xq9d"
"""The pod that three others wait for."""
PAGES: Final = {
    "namespaces": "/",
    "overview": "/etl",
    "pipeline": "/etl/pipeline",
    "deadlock": "/etl/mutex/orders",
    "semaphore": "/etl/semaphore/load-concurrency",
    "barrier": "/etl/barrier/extract-complete",
    "keys": "/etl/mutex/partitions",
    "holder": "/etl/holder?name=report-daily-w3c5f",
    "error": "/etl/nothing/here",
}
"""A page of each kind."""


def build(k: Konductor) -> None:
    """Make the objects, holders and waiters. They wait for a minute."""
    k.barrier("extract-complete").define(5, timeout="2h", labels={"stage": "extract"})
    for pod in ("customers-x7k2p", "orders-qn4vd", "products-b9w5t", "inventory-j2m8r"):
        k.barrier("extract-complete").arrive(f"extract-{pod}")
    keys = ObjectKeys(k.namespace, Kind.BARRIER, "extract-complete")
    k.driver.run(pod_arrivals.expect(keys, {"3f1c2f9e-0d6b-4c55-9a51-7e2f6b1d8c40": LATE}))
    listen(k, "extract-complete", "transform-customers-8fj2k", "transform-products-l4n7r", "transform-activity-c9b3x")
    k.barrier("transform-complete").define(3, timeout="1h", labels={"stage": "transform"})
    k.semaphore("load-concurrency").define(2, ttl="30m", labels={"stage": "load"})
    hold(k, "semaphore/load-concurrency", "load-warehouse-2bqmx", "load-analytics-9hzt4")
    queue(k, "semaphore/load-concurrency", "load-marketing-kq7zc", "load-finance-m2xv8")
    deadlock(k, "merge-orders-4wq8n", "merge-customers-p5d2j")
    queue(k, "mutex/orders", "report-daily-w3c5f")
    k.mutex("partitions").define(keyed=True, labels={"team": "data"})
    for key in ("2026-12-23", "2026-12-24"):
        k.mutex("partitions", key=key).lock(holder=f"compact-{key[-2:]}", timeout=0)
    k.once("schema-v12").define()
    k.once("schema-v12").begin(holder="migrate-z5t2n").complete("v12")


def fail_shard(k: Konductor, run: str = "2026-12-26") -> None:
    """Make a run of three stages, of which the last waits first. One shard of the first has failed."""
    extract, transform, load = (f"{name}-29971863" for name in ("extract", "transform", "load"))
    loads = [f"{load}-{index}" for index in range(3)]
    for stage, expected, waiting in (
        ("loaded", loads, ["report-29971863"]),
        ("transformed", [transform], loads),
        ("extracted", [f"{extract}-{index}" for index in range(4)], [transform]),
    ):
        k.barrier(stage).define(len(expected), keyed=True, timeout="6h")
        listen(k, f"{stage}/{run}", *(f"{name}-x7k2p" for name in waiting))
        keys = ObjectKeys(k.namespace, Kind.BARRIER, stage, run)
        k.driver.run(pod_arrivals.expect(keys, {name: name for name in expected}))
    for index in (0, 1, 3):
        k.barrier("extracted", key=run).arrive(f"{extract}-{index}")
    shard = {"id": f"{extract}-2", "name": f"{extract}-2", "pod": f"{extract}-2-jjjm5"}
    report(k, f"barrier/extracted/{run}", failed(**shard, job=extract, cron_job="extract"))
