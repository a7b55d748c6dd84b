"""The HTTP handlers: `/mutate` and `/validate` for the API server, and probes and metrics for another port.

The decisions in `admit` do no I/O. These handlers first look up what a decision needs from the cluster, and afterwards
run the checks that need further lookups. Each review is answered with an AdmissionReview or a JSON error.
"""

import asyncio
import logging
import time
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import product
from time import perf_counter
from typing import TYPE_CHECKING, Any, Final, Literal

from aiohttp import web
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, generate_latest

from konductor_core.errors import InvalidInput, KonductorError
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.values.installation import ID_NAMESPACE
from konductor_core.values.shapes import mapping
from konductor_webhook.admit import gate_search, is_new_pod, mutate, validate
from konductor_webhook.injection.connection import is_enabled, namespace_may_decide
from konductor_webhook.injection.environment import PodJob
from konductor_webhook.kube.cluster import ApiError
from konductor_webhook.review import Verdict, answer, read
from konductor_webhook.server.budget import Budget
from konductor_webhook.server.configuration import MUTATE, VALIDATE, is_sent_for_its_namespace
from konductor_webhook.validation.templates import TEMPLATES, acquire_namespace, is_known, parse_annotations

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.kube.deletions import TombstoneWriter
    from konductor_webhook.kube.lookups import GateLookup, JobLookup
    from konductor_webhook.kube.references import NamespaceLimits, ObjectLookup
    from konductor_webhook.review import Request
    from konductor_webhook.server.rotation import Certificate

__all__ = ["MAX_BODY", "Metrics", "Namespaces", "Server"]

log = logging.getLogger(__name__)

MAX_BODY: Final = 4 * 1024 * 1024
"""Bytes of the largest review. Real ones are smaller, because etcd limits objects to 1.5 MiB."""

MAX_BODIES: Final = 3 * MAX_BODY
"""Bytes of all reviews that are read and answered at one time. A parsed review takes ten times its size and more."""

_BODY_TIMEOUT_S: Final = 5.0

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

_OUTCOMES: Final = ("allowed", "changed", "refused", "malformed", "failed")
_BUCKETS: Final = (0.001, 0.0025, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 1.0)
_ENABLED: Final = {"labels": {ENABLED_LABEL: "true"}}
"""The metadata of a namespace in which all pods get the connection to Redis."""


type Namespaces = Callable[[str], Awaitable[dict[str, Any] | None]]
"""A function that returns the Namespace with a name, or None if it does not exist."""


class Metrics:
    """The metrics of one server, in a registry of its own."""

    def __init__(self) -> None:
        self.registry = CollectorRegistry()
        self.reviews = Counter(
            "konductor_webhook_reviews",
            "Requests by path and outcome: allowed, changed, refused, malformed or failed.",
            ("path", "outcome"),
            registry=self.registry,
        )
        for path, outcome in product((MUTATE, VALIDATE), _OUTCOMES):
            # Start each series at 0: Prometheus does not see the increase of a series that begins with 1.
            self.reviews.labels(path, outcome)
        self.seconds = Histogram(
            "konductor_webhook_review_seconds",
            "Time to answer a review.",
            ("path",),
            buckets=_BUCKETS,
            registry=self.registry,
        )
        self.expires = Gauge(
            "konductor_webhook_certificate_expires_timestamp_seconds",
            "Expiry of the certificate in use.",
            registry=self.registry,
        )


@dataclass(slots=True)
class Server:
    """The request handlers of one webhook replica. If a lookup is None, the checks that need it are left out."""

    defaults: Defaults
    certificate: Certificate
    jobs: JobLookup | None = None
    """Looks up the Job that owns a pod."""
    gates: GateLookup | None = None
    """Searches for dependency cycles among Gates."""
    namespaces: Namespaces | None = None
    limits: NamespaceLimits | None = None
    """Looks up a namespace's LimitRanges and ResourceQuotas."""
    objects: ObjectLookup | None = None
    """Looks up the semaphores, barriers and other objects that annotations name."""
    deletions: TombstoneWriter | None = None
    """Records how a pod or Job ended, as it is deleted."""
    stall_s: float = 300.0
    """The liveness probe fails if the certificate has not been checked for this long."""
    state: Literal["no certificate yet", "ok", "ending"] = "no certificate yet"
    """The answer to the readiness probe. Only "ok" is ready."""
    metrics: Metrics = field(default_factory=Metrics)
    budget: Budget = field(default_factory=lambda: Budget(MAX_BODIES))
    """Lets a request wait while the bodies of the other reviews in progress are too large in sum."""
    _enabled_namespaces: set[str] = field(default_factory=set, init=False)
    """The namespaces that had the label `konductor.io/enabled=true` when they were last read for a pod."""

    def admission(self) -> web.Application:
        """Return the application for the API server."""
        app = web.Application(client_max_size=MAX_BODY)
        app.router.add_post(MUTATE, self._handler(MUTATE, self._mutate))
        app.router.add_post(VALIDATE, self._handler(VALIDATE, self._validate))
        return app

    def health(self) -> web.Application:
        """Return the application for probes and Prometheus."""
        app = web.Application()
        app.router.add_get("/healthz", self._healthz)
        app.router.add_get("/readyz", self._readyz)
        app.router.add_get("/metrics", self._metrics)
        return app

    def _handler(
        self, path: str, decide: Callable[[Request], Awaitable[Verdict]]
    ) -> Callable[[web.Request], Awaitable[web.Response]]:
        """Return the handler of a path. It reads a body within limits of size and time, and passes it on."""

        async def handle(request: web.Request) -> web.Response:
            if request.content_type != "application/json":
                return self._error(path, 415, InvalidInput("the content type is not application/json: send JSON"))
            size = MAX_BODY if request.content_length is None else request.content_length
            if size > MAX_BODY:
                return self._error(path, 413, InvalidInput(f"the review is larger than {MAX_BODY} bytes"))
            async with self.budget.reserve(size):
                try:
                    async with asyncio.timeout(_BODY_TIMEOUT_S):
                        body = await request.read()
                except TimeoutError:
                    return self._error(path, 408, InvalidInput("the review did not arrive in time: send it again"))
                except web.HTTPRequestEntityTooLarge:
                    return self._error(path, 413, InvalidInput(f"the review is larger than {MAX_BODY} bytes"))
                return await self._review(path, decide, body)

        return handle

    async def _mutate(self, request: Request) -> Verdict:
        """Look up what the injection of a new pod depends on, inject, and check the objects that the pod names."""
        if not is_new_pod(request):
            return Verdict()
        admitted_ms = time.time_ns() // 1_000_000  # noqa: TID251 - a pod gets its creation time after admission

        # Look up what the injection depends on.
        job = PodJob(scheduled="the webhook has no access to the Kubernetes API")
        if self.jobs is not None:
            with suppress(InvalidInput):  # `mutate` reports a malformed pod
                job = await self.jobs.of(request.namespace, request.object)
        await self._read_installation()
        defaults = await self._with_limits(request)
        with suppress(InvalidInput):
            if namespace_may_decide(request.object, defaults.connect):  # which containers get the Redis password
                defaults = replace(defaults, namespace=await self._enabled_label(request))
        if self.objects is not None:
            with suppress(InvalidInput):
                # `windows` are the pod's semaphores that are rate limits. Their permits need no sidecar.
                defaults = replace(defaults, windows=await self.objects.with_window(request.namespace, request.object))

        verdict = mutate(request, defaults, replace(job, admitted_ms=admitted_ms))

        # Check the objects that an admitted pod names.
        if self.objects is not None and verdict.requested is not None:
            try:
                await self.objects.check_sharing(request.namespace, verdict.requested)
                await self.objects.check_hold(request.namespace, verdict.requested)
            except InvalidInput as error:
                return Verdict(refusal=error.message)
            # No user sees the warnings of a pod that a controller creates. They were shown for its template.
            if not mapping(request.object, "metadata").get("ownerReferences"):
                warnings = await self.objects.pod_warnings(request.namespace, verdict.requested)
                return _with_warnings(verdict, warnings)
        return verdict

    async def _enabled_label(self, request: Request) -> Json:
        """Return the metadata of a new pod's namespace, reduced to the label `ENABLED_LABEL`; empty if it is unknown.

        The label is read for each pod, because a pod that follows `kubectl label` at once must see the change. If the
        read fails, a namespace that was enabled at the last read still counts as enabled.
        """
        if is_sent_for_its_namespace(request.object):
            return _ENABLED
        metadata = (await self._with_namespace(request, self.defaults)).namespace
        if is_enabled(metadata):
            self._enabled_namespaces.add(request.namespace)
        elif metadata:
            self._enabled_namespaces.discard(request.namespace)
            return {"labels": {}}
        return _ENABLED if request.namespace in self._enabled_namespaces else {}

    async def _read_installation(self) -> None:
        """Put this cluster's ID into `defaults`. The ID never changes, so one successful read is enough.

        A pod that is admitted without the ID counts as this cluster's once a controller has seen the pod.
        """
        if self.defaults.installation or self.namespaces is None:
            return
        try:
            namespace = await self.namespaces(ID_NAMESPACE)
        except ApiError as error:
            log.warning("namespace %s: %s; a pod is admitted without the ID of this cluster", ID_NAMESPACE, error)
            return
        self.defaults = replace(self.defaults, installation=mapping(namespace or {}, "metadata").get("uid", ""))

    async def _with_limits(self, request: Request) -> Defaults:
        """Return the defaults with the limits of the request's namespace.

        For a pod with `spec.resources`, the cache is bypassed: its injection would be invalid under a new LimitRange
        that the webhook does not know yet.
        """
        if self.limits is None:
            return self.defaults
        return replace(self.defaults, limits=await self.limits.of(request.namespace, fresh=_has_pod_resources(request)))

    async def _validate(self, request: Request) -> Verdict:
        """Record a deletion, or validate the object and then run the checks that need other objects of the cluster."""
        if self.deletions is not None:
            warnings = await self.deletions.record(request)
            if warnings:
                return Verdict(warnings=warnings)
        verdict = validate(request, await self._defaults_in(request))
        if self.objects is not None and verdict.refusal is None:
            verdict, barrier_warnings, barrier_refusal = await asyncio.gather(
                self._with_references(self.objects, request, verdict),
                self.objects.open_barriers(request),
                self.objects.early_start_refusal(request),
            )
            if barrier_refusal:
                return Verdict(refusal=barrier_refusal)
            verdict = _with_warnings(verdict, barrier_warnings)

        # A new or changed Gate is checked for dependency cycles through the cluster's other Gates.
        if self.gates is None or verdict.refusal is not None:
            return verdict
        search = gate_search(request)
        if search is None:
            return verdict
        try:
            await self.gates.check(search)
        except InvalidInput as error:
            return Verdict(refusal=error.message)
        return verdict

    async def _with_references(self, objects: ObjectLookup, request: Request, verdict: Verdict) -> Verdict:
        """Return the verdict on a new or changed template, with the checks of the objects that it names.

        The template is refused if its pods may not acquire in the namespace that they name, or if the barrier of their
        `hold-until` might never end the hold. An update that keeps `acquire-namespace` only gets a warning. So a
        workload can still be changed, for example suspended, after that namespace has stopped sharing its locks.
        """
        where = TEMPLATES.get(request.kind)
        # `is_known`: the template was checked before, in the workload that owns this one, or before this update.
        if where is None or request.operation == "DELETE" or is_known(where, request.object, request.old):
            return verdict
        requested = parse_annotations(where, request.object)
        try:
            await objects.check_sharing(request.namespace, requested)
            await objects.check_hold(request.namespace, requested)
            warnings = await objects.warnings(request.namespace, requested, {**request.object, "kind": where.kind})
        except InvalidInput as error:
            if not request.old or acquire_namespace(where, request.old) != requested.acquire_namespace:
                return Verdict(refusal=f"{'.'.join(where.template)}: {error.message}")
            warnings = [f"its new pods are refused: {error.message}"]
        return _with_warnings(verdict, warnings)

    async def _defaults_in(self, request: Request) -> Defaults:
        """Return the defaults for a validation. For a workload, they have the limits and metadata of its namespace."""
        if request.kind not in TEMPLATES or request.operation == "DELETE":
            return self.defaults
        return await self._with_namespace(request, await self._with_limits(request))

    async def _with_namespace(self, request: Request, defaults: Defaults) -> Defaults:
        """Return `defaults` with the metadata of the request's namespace, if that can be read."""
        if self.namespaces is None:
            return defaults
        try:
            namespace = await self.namespaces(request.namespace)
        except ApiError as error:
            log.warning("namespace %s: %s; the review goes on without it", request.namespace, error)
            return defaults
        return replace(defaults, namespace=mapping(namespace or {}, "metadata"))

    async def _review(self, path: str, decide: Callable[[Request], Awaitable[Verdict]], body: bytes) -> web.Response:
        """Parse a body, have `decide` judge it, and count the outcome. Every error becomes an error response."""
        started_at = perf_counter()
        try:
            request = read(body)
            verdict = await decide(request)
            response_body = answer(request, verdict)
        except InvalidInput as error:
            return self._error(path, 400, error)
        except RecursionError:
            return self._error(path, 400, InvalidInput("the review is nested too deeply: flatten it"))
        except Exception:
            log.exception("a review could not be answered")
            return self._error(path, 500, KonductorError("the review could not be answered: see the webhook's log"))
        self.metrics.reviews.labels(path, _outcome_label(verdict)).inc()
        self.metrics.seconds.labels(path).observe(perf_counter() - started_at)
        if verdict.refusal is not None:
            log.info("refused %s %s in %s: %s", request.operation, request.resource, request.namespace, verdict.refusal)
        return web.Response(body=response_body, content_type="application/json")

    def _error(self, path: str, status: int, error: KonductorError) -> web.Response:
        """Count a request that gets no AdmissionReview, and return its JSON error."""
        self.metrics.reviews.labels(path, "malformed" if status < 500 else "failed").inc()
        return web.json_response(error.to_dict(), status=status)

    async def _healthz(self, _: web.Request) -> web.Response:
        stalled = asyncio.get_running_loop().time() - self.certificate.looked_at > self.stall_s
        return web.Response(text="stalled\n" if stalled else "ok\n", status=503 if stalled else 200)

    async def _readyz(self, _: web.Request) -> web.Response:
        return web.Response(text=f"{self.state}\n", status=200 if self.state == "ok" else 503)

    async def _metrics(self, _: web.Request) -> web.Response:
        if self.certificate.expires is not None:
            self.metrics.expires.set(self.certificate.expires.timestamp())
        return web.Response(body=generate_latest(self.metrics.registry), headers={"Content-Type": CONTENT_TYPE})


def _has_pod_resources(request: Request) -> bool:
    """Return whether the request's pod or pod template sets `spec.resources`. It may be malformed."""
    pod_path = TEMPLATES[request.kind].template if request.kind in TEMPLATES else ()
    value: Any = request.object
    for key in (*pod_path, "spec", "resources"):
        value = value.get(key) if isinstance(value, dict) else None
    return bool(value)


def _with_warnings(verdict: Verdict, warnings: list[str]) -> Verdict:
    return replace(verdict, warnings=(*verdict.warnings, *(f"konductor: {warning}" for warning in warnings)))


def _outcome_label(verdict: Verdict) -> str:
    if verdict.refusal is not None:
        return "refused"
    return "changed" if verdict.patch else "allowed"
