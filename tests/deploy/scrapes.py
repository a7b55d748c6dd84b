"""Prometheus without a server: simulated replicas, the series that it would record of them, and the chart's alerts.

The replicas export their metrics with the code of the controller and the webhook, on a clock that the test moves.
"""

import json
import subprocess
from collections import defaultdict
from functools import cache
from typing import TYPE_CHECKING, Any, Final

import yaml

from konductor_core.controller.observability.monitoring import Metrics
from konductor_core.controller.observability.stalls import StallDetector
from konductor_core.models import SPECS, STATUSES, Holder, Listener, Waiter
from konductor_core.pods.annotations import CONTROLLER, SYSTEM_NAMESPACE
from konductor_core.values.identity import Kind, ObjectRef
from konductor_webhook.server.app import Metrics as WebhookMetrics
from tests.deploy.rendering import named, render
from tests.support import needs

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from pathlib import Path

    from prometheus_client import CollectorRegistry

__all__ = ["BIRTH_MS", "Replica", "Timeline", "check"]

MINUTE: Final = 60
BIRTH_MS: Final = 1_800_000_000_000
"""The time of Redis at minute 0."""
STANDBY: Final = ObjectRef(Kind.SEMAPHORE, SYSTEM_NAMESPACE, CONTROLLER)
FIRING: Final = 'count by (alertname, kind, namespace, name) (ALERTS{alertstate="firing"})'


class Replica(Metrics):
    """The metrics of one replica of the controller, which reaches Redis and the API."""

    def __init__(self, timeline: Timeline) -> None:
        super().__init__(3, StallDetector(STANDBY, clock=lambda: timeline.minute * MINUTE))
        self._timeline = timeline
        for gauge in (self.redis_up, self.redis_writable, self.api_up):
            gauge.set(1)
        self.redis_servers.set(3)

    def lead(self, *, leads: bool = True) -> None:
        """Become the active replica, or a standby."""
        self.active.set(leads)
        if not leads:
            self.forget_objects()

    def show(self, kind: Kind, name: str, *, namespace: str = "etl", waited: int | None = None, **fields: Any) -> None:
        """Take over a snapshot of an object. `waited` is for how many minutes a request waits."""
        now_ms = BIRTH_MS + self._timeline.minute * MINUTE * 1000
        if waited is not None:
            since: dict[str, Any] = {"holder": "w", "request": "r", "since_ms": now_ms - waited * MINUTE * 1000}
            is_queue = kind in {Kind.SEMAPHORE, Kind.MUTEX, Kind.RWMUTEX, Kind.LEASE}
            waiter = Waiter(permits=1, position=1, **since) if is_queue else Listener(**since)
            fields |= {"waiting": 1, "waiters": (waiter,)}
        spec = SPECS[kind].from_dict(fields.pop("spec", {}))
        defaults: dict[str, Any] = {
            "name": name,
            "namespace": namespace,
            "epoch": "1",
            "owner": "cli",
            "created_ms": BIRTH_MS,
            "now_ms": now_ms,
            "next_change_ms": -1,
            "spec": spec,
            "waiting": 0,
            **_NEEDED.get(kind, _LEASED),
        }
        key, status = ObjectRef(kind, namespace, name), STATUSES[kind](**defaults | fields)
        self.stalls.note(key, status)
        self.note(key, status)


_LEASED: Final[dict[str, Any]] = {"holders_total": 1, "holders": (Holder(holder="h", permits=1, token=1, since_ms=0),)}
_NEEDED: Final[dict[Kind, dict[str, Any]]] = {
    Kind.SEMAPHORE: {**_LEASED, "in_use": 1},
    Kind.BARRIER: {"phase": "Waiting", "arrived": 0, "arrivals_total": 0},
    Kind.GATE: {"phase": "Waiting", "verdict": "Waiting", "met": 0, "total": 1},
    Kind.WAITGROUP: {
        "phase": "Waiting",
        "counter": 1,
        "added": 1,
        "anonymous": 1,
        "round": 1,
        "finished_total": 0,
        "members_total": 0,
    },
}


class Timeline:
    """A healthy installation, scraped each minute: an active replica, a standby that waits for its turn, a webhook."""

    def __init__(self) -> None:
        self.minute = 0
        self.active, self.standby, self.webhook = Replica(self), Replica(self), WebhookMetrics()
        self.webhook.expires.set(90 * 24 * 3600)
        self.active.lead()
        self.active.show(Kind.SEMAPHORE, CONTROLLER, namespace=SYSTEM_NAMESPACE, spec={"permits": 1}, waited=0)
        self.running: dict[str, CollectorRegistry] = {
            "controller-0": self.active.registry,
            "controller-1": self.standby.registry,
            "webhook-0": self.webhook.registry,
        }
        """The pods that Prometheus reaches."""
        self._series: defaultdict[str, dict[int, float]] = defaultdict(dict)

    def pass_by(self, minutes: int) -> None:
        """Let time pass, with a scrape of each running pod in each minute."""
        for _ in range(minutes):
            for pod, registry in self.running.items():
                for family in registry.collect():
                    for sample in family.samples:
                        if not sample.name.endswith("_created"):
                            self._series[_series(sample.name, sample.labels, pod)][self.minute] = float(sample.value)
            self.minute += 1

    def series(self) -> list[dict[str, str]]:
        """Return the series as `promtool` reads them. One that ends is stale from the next scrape on."""
        return [
            {"series": name, "values": " ".join(_sample(values, minute) for minute in range(self.minute))}
            for name, values in self._series.items()
        ]


@cache
def _keeps_labels() -> bool:
    """Tell if Prometheus keeps a replica's own labels where it adds labels of the same name."""
    (endpoint,) = named(render("everything"), "ServiceMonitor", "konductor")["spec"]["endpoints"]
    return bool(endpoint.get("honorLabels"))


def _series(name: str, labels: Mapping[str, str], pod: str) -> str:
    """Return a series with the labels that the Prometheus operator adds to it."""
    target = {"namespace": SYSTEM_NAMESPACE, "pod": pod, "job": pod.rpartition("-")[0]}
    own = labels if _keeps_labels() else {f"exported_{key}": value for key, value in labels.items()}
    return f"{name}{{{','.join(f'{key}={json.dumps(value)}' for key, value in {**target, **own}.items())}}}"


def _sample(values: Mapping[int, float], minute: int) -> str:
    if minute in values:
        return repr(values[minute])
    return "stale" if minute - 1 in values else "_"


def check(folder: Path, timeline: Timeline, expected: Mapping[int, Iterable[str]]) -> None:
    """Fail unless exactly the expected alerts fire at these minutes. Each is a name, or `Name Kind namespace/name`."""
    rules = named(render("everything", "redis.replicas=3"), "PrometheusRule", "konductor")["spec"]
    (folder / "rules.yaml").write_text(yaml.safe_dump(rules), encoding="utf-8")
    queries = [
        {
            "expr": FIRING,
            "eval_time": f"{minute}m",
            "exp_samples": [{"labels": _labels(alert), "value": 1} for alert in alerts],
        }
        for minute, alerts in expected.items()
    ]
    test = {"interval": "1m", "input_series": timeline.series(), "promql_expr_test": queries}
    document = {"rule_files": ["rules.yaml"], "evaluation_interval": "1m", "tests": [test]}
    (folder / "test.yaml").write_text(yaml.safe_dump(document), encoding="utf-8")
    command = [needs.program("promtool"), "test", "rules", str(folder / "test.yaml")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def _labels(alert: str) -> str:
    name, _, about = alert.partition(" ")
    kind, _, key = about.rpartition(" ")
    namespace, _, of = key.partition("/")
    labels = {"alertname": name, "kind": kind, "namespace": namespace, "name": of}
    return f"{{{','.join(f'{key}={json.dumps(value)}' for key, value in labels.items() if value)}}}"
