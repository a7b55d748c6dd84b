"""Metrics for Prometheus, and the HTTP server with `/healthz`, `/readyz`, `/metrics` and `/status`.

Only the active replica exports metrics of objects. Each kind has metrics for a limited number of objects, so that the
number of labels stays bounded.

`/healthz` checks progress: it fails when something is stuck and a restart may help. An unavailable Redis or Kubernetes
API is no reason to restart; `/status` and `/metrics` report it.
"""

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from aiohttp import web
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, generate_latest

from konductor_core.controller.observability.condition_waits import Series
from konductor_core.controller.observability.object_metrics import OBJECT, ObjectMetrics
from konductor_core.controller.observability.stalls import StallDetector

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.kube_client import RbacRule
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["HttpServer", "Metrics"]

SECONDS: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
"""The histogram buckets, in seconds, for the duration and the lag of reconciliations."""
WAITS: Final = (1.0, 10.0, 60.0, 300.0, 1_800.0, 3_600.0, 14_400.0, 86_400.0)
"""The histogram buckets, in seconds, for the time that pods wait behind their scheduling gate."""


class Metrics:
    """All Prometheus metrics of a replica. At most `limit` objects of each kind have series of their own."""

    def __init__(self, limit: int, stalls: StallDetector | None = None) -> None:
        self.registry = CollectorRegistry()
        self.stalls = stalls or StallDetector()
        self._objects = ObjectMetrics(limit, self.stalls)
        self.hold_times = self._objects.hold_times
        self.registry.register(self._objects)
        gauge = partial(Gauge, registry=self.registry)
        counter = partial(Counter, registry=self.registry)
        histogram = partial(Histogram, registry=self.registry)
        self.active = gauge("konductor_active", "1 if this replica is the active one.")
        self.backlog = gauge(
            "konductor_backlog", "Reconciliations and status patches that are pending; 0 on a standby."
        )
        self.redis_up = gauge("konductor_redis_up", "1 if Redis answered the last check.")
        self.redis_writable = gauge("konductor_redis_writable", "1 if Redis accepted the write of the last check.")
        self.redis_memory = gauge(
            "konductor_redis_memory_used_ratio", "Used part of maxmemory, on the fullest master; 0 without a limit."
        )
        self.redis_connections = gauge(
            "konductor_redis_connections_used_ratio", "Used part of maxclients, on the fullest server; 0 if unknown."
        )
        self.redis_servers = gauge("konductor_redis_servers", "Masters and their connected replicas; 0 if unknown.")
        self.redis_evicts = gauge("konductor_redis_evicts", "1 if Redis evicts keys when it is full.")
        self.api_up = gauge("konductor_api_up", "1 if the Kubernetes API answered the last call.")
        self.lag = histogram(
            "konductor_lag_seconds",
            "Time from when a reconciliation or status patch was due to its end.",
            buckets=SECONDS,
        )
        self.reconcile = histogram(
            "konductor_reconcile_seconds", "Duration of the reconciliation of an object.", buckets=SECONDS
        )
        self.failures = counter("konductor_reconcile_failures", "Failed reconciliations.")
        self.redis_errors = counter("konductor_redis_errors", "Calls that failed because Redis was unavailable.")
        self.api_requests = counter(
            "konductor_api_requests",
            "Calls of the Kubernetes API by HTTP status; code 0 is no answer.",
            ("verb", "resource", "code"),
        )
        self.namespace_failures = counter(
            "konductor_namespace_failures",
            "Failures that concern one namespace, such as content in Redis that Konductor did not write.",
            ("namespace",),
        )
        self.disabled = gauge(
            "konductor_namespace_disabled",
            "1 if the pods of a namespace cannot use Redis, because it takes too much of it.",
            ("namespace",),
        )
        self.unscheduled = gauge("konductor_unscheduled_pods", "Pods that wait unscheduled.")
        self.condition_waits = gauge(
            "konductor_wait_for_seconds",
            "Longest present wait of a pod for a resource in its wait-for, or for one that refuses its request. "
            "The state is failed, stalled or ordinary. The waiter is app if the pod always restarts, and else batch. "
            "At most 100 series for each namespace.",
            Series._fields,
        )
        self.without_lease = gauge(
            "konductor_pods_without_lease", "Pods that run on after the loss of a lease.", ("namespace",)
        )
        self.gated = histogram(
            "konductor_unscheduled_seconds",
            "Time from the creation of a pod until its scheduling gate was removed.",
            buckets=WAITS,
        )
        self.nudges = counter("konductor_nudges", "Messages about changed objects.")
        self.data_losses = counter("konductor_data_losses", "Namespaces whose data Redis had lost; it was restored.")
        self.failed_arrivals = gauge(
            "konductor_failed_arrivals",
            "Arrivals that failed Jobs owe to an object that cannot open without them. "
            "Superseded work and its waiters do not count.",
            OBJECT,
        )

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Store the metrics of an object's snapshot from Redis, or remove them if `status` is None."""
        self._objects.note(ref, status)

    def note_keys(self, ref: ObjectRef, keys: KeysStatus) -> None:
        """Store the metrics of the keys of a keyed object, which are its independent copies."""
        self._objects.note_keys(ref, keys)

    def forget_objects(self) -> None:
        """Remove the metrics of all objects and namespaces, because another replica exports them now."""
        self._objects.clear()
        self.disabled.clear()
        self.stalls.clear()
        self.failed_arrivals.clear()

    def reconciled(self, _key: ObjectRef, waited: float, took: float, ok: bool) -> None:  # noqa: FBT001 - observer of a WorkQueue
        """Record a reconciliation: the seconds it was overdue, and the seconds it took."""
        self.lag.observe(waited + took)
        self.reconcile.observe(took)
        if not ok:
            self.failures.inc()

    def wrote_status(self, _key: ObjectRef, waited: float, took: float, ok: bool) -> None:  # noqa: FBT001 - observer of a WorkQueue
        """Record an attempt to write a status: the seconds it was overdue, and the seconds it took."""
        self.lag.observe(waited + took)
        if not ok:
            self.failures.inc()

    def called(self, rule: RbacRule, status: int) -> None:
        """Record a call of the Kubernetes API. `status` is the HTTP status, or 0 if there was no answer."""
        self.api_requests.labels(rule.verb, rule.resource, str(status)).inc()
        self.api_up.set(status not in {0, 500, 502, 503, 504})

    def text(self) -> bytes:
        """Return all metrics in the text format of Prometheus."""
        return generate_latest(self.registry)

    def summary(self) -> Mapping[str, int]:
        """Return the number of known objects of each kind."""
        return self._objects.summary()


@dataclass(kw_only=True)
class HttpServer:
    """Serves the probes, the metrics and the status of a replica."""

    stuck: Callable[[], Any]
    """An async probe of kopf that returns the reasons for which `/healthz` and `/readyz` fail."""
    unready: Callable[[], Any]
    """An async probe of kopf that returns the reasons for which only `/readyz` fails."""
    metrics: Callable[[], bytes]
    status: Callable[[], Mapping[str, Any]]

    async def run(self, host: str, port: int, listening: Callable[[int], None]) -> None:
        """Serve until cancelled. `listening` is called with the port. Raises `OSError` if it is in use."""
        app = web.Application()
        app.router.add_get("/healthz", self._healthz)
        app.router.add_get("/readyz", self._readyz)
        app.router.add_get("/metrics", self._serve_metrics)
        app.router.add_get("/status", self._serve_status)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=1.0)
        await runner.setup()
        try:
            site = web.TCPSite(runner, host, port)
            await site.start()
            listening(int(runner.addresses[0][1]))
            await asyncio.Event().wait()
        finally:
            await runner.cleanup()

    async def _healthz(self, _request: web.Request) -> web.Response:
        return _probe_response(await self.stuck())

    async def _readyz(self, _request: web.Request) -> web.Response:
        return _probe_response(await self.unready() + await self.stuck())

    async def _serve_metrics(self, _request: web.Request) -> web.Response:
        return web.Response(body=self.metrics(), headers={"Content-Type": "text/plain; version=0.0.4; charset=utf-8"})

    async def _serve_status(self, _request: web.Request) -> web.Response:
        return web.json_response(self.status())


def _probe_response(problems: list[str]) -> web.Response:
    if problems:
        return web.Response(status=503, text="".join(f"{problem}\n" for problem in problems))
    return web.Response(text="ok\n")
