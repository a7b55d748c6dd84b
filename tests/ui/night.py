"""A night of the ETL pipeline on which much is stuck: for tests of whole pages, and for the pictures of the docs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.flows import upkeep
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.ui.serving import deadlock, hold, listen, queue

if TYPE_CHECKING:
    from konductor_core import Konductor

__all__ = ["PAGES", "build"]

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
    k.driver.run(upkeep.expect(keys, {"3f1c2f9e-0d6b-4c55-9a51-7e2f6b1d8c40": LATE}))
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
