"""Metrics and Events of a shared namespace."""

from typing import TYPE_CHECKING

from konductor_core import Konductor
from konductor_core.controller.observability.monitoring import Metrics
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.guests import SHARED_WITH
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.controller.emulation.pods import PODS
from tests.controller.stage import Stage, eventually
from tests.ui.serving import queue

if TYPE_CHECKING:
    import pytest

    from konductor_core.models import Status
    from tests.support.servers import Server


def exported(status: Status, part: str) -> list[str]:
    metrics = Metrics(10)
    metrics.note(status.ref, status)
    return [line for line in metrics.text().decode().splitlines() if part in line and not line.startswith("#")]


def test_use_and_waits_have_a_series_for_each_namespace(any_server: Server) -> None:
    with Konductor(any_server.url, namespace="etl") as k:
        k.semaphore("db").define(4)
        queue(k, "semaphore/db", "own")
        assert exported(k.semaphore("db").status(), "_namespace") == []
        k.semaphore("db").define(4, max_per_namespace=2)
        queue(k, "semaphore/db", "@a/x", "@a/y", permits=2)
        assert exported(k.semaphore("db").status(), "_namespace") == [
            'konductor_semaphore_max_per_namespace{name="db",namespace="etl"} 2.0',
            'konductor_semaphore_namespace_in_use{holder_namespace="a",name="db",namespace="etl"} 2.0',
            'konductor_semaphore_namespace_in_use{holder_namespace="etl",name="db",namespace="etl"} 1.0',
            'konductor_semaphore_namespace_waiting{holder_namespace="a",name="db",namespace="etl"} 1.0',
            'konductor_semaphore_namespace_waiting{holder_namespace="etl",name="db",namespace="etl"} 0.0',
        ]


def test_invented_namespaces_are_summed_in_one_series(any_server: Server) -> None:
    with Konductor(any_server.url, namespace="etl") as k:
        k.mutex("m").define()
        queue(k, "mutex/m", *(f"@n{number}/x" for number in range(121)))
        lines = exported(k.mutex("m").status(), "konductor_mutex_namespace_waiting")
    assert len(lines) == 21
    assert 'holder_namespace="_other"' in lines[-1]
    assert sum(float(line.split()[1]) for line in lines) == 120


async def test_only_an_invited_guests_pod_is_told_of_its_long_wait(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, seconds in (("INTERVAL", 0.2), ("LONG", 0.5)):
        monkeypatch.setattr(f"konductor_core.controller.pods.reporting.long_waits.{name}", seconds)
    async with Stage(any_server.url) as stage:
        await stage.api.apply(Kind.MUTEX, "m", {})
        for holder, namespace in (("hangs", "etl"), ("@stranger/load", "stranger"), ("@team-a/load", "team-a")):
            if namespace != "etl":
                await stage.api._send("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
            body = {"metadata": {"labels": {COORDINATED_LABEL: "true"}}, "spec": {}, "status": {"phase": "Running"}}
            await stage.api.add(PODS, "load", namespace, **body)
            await stage.konductor.mutex("m").define()
            request = AcquireRequest((ObjectKeys("etl", Kind.MUTEX, "m"),), (1,), holder, owner=Owner("load"))
            await stage.konductor.driver.call(request.call("wait"))
        await stage.api._send("PATCH", "/api/v1/namespaces/etl", {"metadata": {"annotations": {SHARED_WITH: "team-a"}}})

        def told(namespace: str) -> list[str]:
            found = [each for each in stage.api.events("load") if each["involvedObject"]["namespace"] == namespace]
            return [each["message"] for each in found if each["reason"] == "LongWait"]

        async with stage.controller():
            await eventually(lambda: told("team-a"), "the guest's pod has an Event")
    assert told("team-a")[0].startswith("in namespace etl: Cause: hangs has held mutex/m")
    assert ". @team-a/load has waited for mutex/m" in told("team-a")[0]
    assert told("stranger") == told("etl") == []  # the stranger has waited longer, so its turn came first
