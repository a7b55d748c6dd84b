"""Reads the controller's metrics as Prometheus would, and has promtool evaluate the chart's alerts on them."""

import asyncio
import json
import re
import subprocess
import tempfile
import time
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Final

import yaml
from prometheus_client.parser import text_string_to_metric_families

from tests.deploy.rendering import ROOT
from tests.e2e.cluster import SYSTEM
from tests.support import needs

if TYPE_CHECKING:
    import aiohttp
    from prometheus_client.samples import Sample

ALERTS: Final = ROOT / "deploy/chart/files/alerts.yaml"
_PODS: Final = f"http://localhost/api/v1/namespaces/{SYSTEM}/pods"


class Metrics:
    """Scenarios that ask within one second share a scrape."""

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session
        self._lock = asyncio.Lock()
        self._pages: dict[str, str] = {}
        self._scraped_at = -inf

    async def of(self, namespaces: set[str]) -> dict[str, float]:
        """Return the series of some namespaces."""
        series = {}
        for namespace in namespaces:
            for _, sample in await self._samples(f'namespace="{namespace}"'):
                labels = ",".join(f"{name}={json.dumps(value)}" for name, value in sample.labels.items())
                series[f"{sample.name}{{{labels}}}"] = sample.value
        return series

    async def total(self, name: str) -> float:
        return sum(sample.value for _, sample in await self._samples(name) if sample.name == name)

    async def leader(self) -> str:
        return max(await self._samples("konductor_active "), key=lambda pair: pair[1].value)[0]

    async def _samples(self, text: str) -> list[tuple[str, Sample]]:
        """Return the samples whose lines have a text, each with its replica."""
        async with self._lock:
            if time.monotonic() > self._scraped_at + 1:
                self._pages = await self._scrape()
                self._scraped_at = time.monotonic()
        samples = []
        for replica, page in self._pages.items():
            lines = "\n".join(line for line in page.splitlines() if text in line)
            for family in text_string_to_metric_families(lines):
                samples += [(replica, sample) for sample in family.samples]
        return samples

    async def _scrape(self) -> dict[str, str]:
        selector = {"labelSelector": "app.kubernetes.io/component=controller"}
        async with self._session.get(_PODS, params=selector, raise_for_status=True) as response:
            replicas = [pod["metadata"]["name"] for pod in (await response.json())["items"]]
        pages = {}
        for replica in replicas:
            async with self._session.get(f"{_PODS}/{replica}:8080/proxy/metrics") as response:
                if response.ok:  # a new replica does not listen yet
                    pages[replica] = await response.text()
        assert pages, "the API server's proxy reaches the metrics of no controller"
        return pages


def alerts_met(scrapes: list[dict[str, float]]) -> list[str]:
    """Return the alerts about namespaces whose conditions any of these scrapes meets, however briefly."""
    # Each series begins with 0, so that the first count of a counter is an increase.
    series = [
        {"series": name, "values": " ".join(["0", *(str(scrape.get(name, "stale")) for scrape in scrapes)])}
        for name in set().union(*scrapes)
    ]
    query = 'count by (alertname) (last_over_time(ALERTS{namespace!=""}[1d]))'
    none_met = {"expr": query, "eval_time": f"{len(scrapes)}m", "exp_samples": []}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [none_met]}
    rules = {"groups": [{"name": "konductor", "rules": yaml.safe_load(ALERTS.read_bytes())}]}
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "rules.json").write_text(json.dumps(rules))
        Path(folder, "test.json").write_text(json.dumps({"rule_files": ["rules.json"], "tests": [test]}))
        command = [needs.program("promtool"), "test", "rules", "test.json"]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    names = sorted(set(re.findall(r'alertname="(\w+)"', done.stdout + done.stderr)))
    assert names or done.returncode == 0, done.stdout + done.stderr
    return names
