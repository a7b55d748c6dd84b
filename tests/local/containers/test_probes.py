"""Probes of a running container, and what they report."""

import asyncio
from typing import TYPE_CHECKING

import pytest

from koncli.local.containers import probes
from koncli.local.containers.probes import Prober, read_probes
from koncli.local.fields import Fields, Refusals

if TYPE_CHECKING:
    from koncli.local.containers.process import Launch


def broken(command: tuple[str, ...]) -> Launch:
    """A launcher on a machine that cannot start another process."""
    raise OSError(11, "Resource temporarily unavailable")


def test_a_probe_that_cannot_run_counts_as_failed_and_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probes, "REPORT_S", 0.5)
    probe = {"exec": {"command": ["ready"]}, "periodSeconds": 1, "failureThreshold": 2}
    found = read_probes(Fields({"startupProbe": probe}, "here", Refusals()), {})
    said: list[str] = []
    why = asyncio.run(Prober(found, broken, lambda: None, lambda _: None, said.append).run())
    assert why == "did not start in time: ready: Resource temporarily unavailable"
    assert said[0].startswith("still fails its startup probe after")


@pytest.mark.parametrize("port", ["http", "8080", 8080])
def test_the_port_of_a_probe_is_a_number_or_a_name(port: str | int) -> None:
    found = read_probes(Fields({"livenessProbe": {"tcpSocket": {"port": port}}}, "here", Refusals()), {"http": 8080})
    assert found.liveness is not None
    assert str(found.liveness.action) == "127.0.0.1:8080"
