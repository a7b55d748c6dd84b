"""The histogram of hold times."""

from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor
from konductor_core.controller.observability.monitoring import Metrics
from konductor_core.explain.past.lease_history import read_lease_history
from konductor_core.values.identity import Kind
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server


def sample(metrics: Metrics, part: str) -> float | None:
    labels = {"kind": "Mutex", "namespace": "etl", "name": "m"}
    return metrics.registry.get_sample_value(f"konductor_held_seconds_{part}", labels)


@pytest.mark.parametrize("key", [None, "orders"])
def test_a_new_replica_counts_each_lease_that_ends_from_then_on_once(any_server: Server, key: str | None) -> None:
    metrics = Metrics(10)
    with Konductor(any_server.url, namespace="etl") as k:
        whole, mutex = k.mutex("m"), k.mutex("m", key=key)
        whole.define(keyed=bool(key))
        mutex.lock(holder="before")
        mutex.unlock("before")
        mutex.lock(holder="across")
        granted_ms = mutex.status().now_ms
        while (status := whole.status()).now_ms < granted_ms + 2:
            pass
        metrics.note(status.ref, status)
        k.driver.run(metrics.hold_times.follow(status))
        assert sample(metrics, "count") == 0
        mutex.unlock("across")
        for _ in range(2):
            k.driver.run(metrics.hold_times.follow(whole.status()))
        held_ms = k.driver.run(read_lease_history(status.ref, None)).leases[-1].held_ms
    assert held_ms
    assert (sample(metrics, "count"), sample(metrics, "sum")) == (1, held_ms / 1000)
    metrics.note(status.ref, None)
    assert sample(metrics, "count") is None


@pytest.mark.parametrize("key", [None, "orders"])
async def test_the_controller_counts_leases_that_no_status_has_shown(any_server: Server, key: str | None) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(Kind.MUTEX, "m", {"keyed": bool(key)})
        await stage.shown("m", Kind.MUTEX, observedGeneration=1)
        mutex = stage.konductor.mutex("m", key=key)
        for _ in range(5):
            await mutex.lock(holder="load")
            await mutex.unlock("load")
        await eventually(lambda: sample(controller.metrics, "count") == 5, "all are counted")
