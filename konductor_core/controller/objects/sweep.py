"""The *sweep*: at the start and at intervals, lists all objects and queues them, in case a change was missed.

A sweep also finds the objects in Redis that have no custom resource: koncli has created them, or their resource was
deleted while no controller was running.
"""

import asyncio
import logging
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from konductor_core.controller.watches.cluster_cache import Resource
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.kube_client import ApiError
from konductor_core.models import SPECS
from konductor_core.values.identity import GROUP

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["Sweeper", "kinds_in_use", "refresh", "retry"]

log = logging.getLogger(__name__)

STARTUP_RETRY: Final = 2.0
"""Seconds between the attempts of `retry`."""
RETRY: Final = 5.0
"""Seconds until the next attempt after a failed sweep."""
SETTLE: Final = 2.0
"""Seconds by which a requested sweep is delayed, so that one sweep serves a burst of requests."""


async def retry[T](work: Callable[[], Awaitable[T]], purpose: str) -> T:
    """Call `work` until it raises no `ApiError`, and return its result. Log each new error after the text `purpose`."""
    logged_error = ""
    while True:
        try:
            return await work()
        except ApiError as error:
            if str(error) != logged_error:
                log.warning("%s: %s", purpose, error)
            logged_error = str(error)
            await asyncio.sleep(STARTUP_RETRY)


async def kinds_in_use(api: KubernetesClient) -> set[str]:
    """Return the kinds of Konductor that have resources.

    Raises `ApiError` if the API does not answer, or does not serve one of them.
    """
    used_kinds = set()
    for kind in SPECS:
        try:
            if await api.has_any(kind):
                used_kinds.add(str(kind))
        except ApiError as error:
            if error.status != 404:
                raise
            raise ApiError(f"it does not know {kind.plural}.{GROUP}: apply the CRDs of this version") from None
    return used_kinds


async def refresh(cache: ClusterCache, api: KubernetesClient) -> int:
    """Update Konductor's resources in the cache by complete lists; return the number of changes. Raises `ApiError`."""
    change_count = 0
    for kind in SPECS:
        earlier = {ref: resource for ref, resource in cache.resources.items.items() if ref.kind == kind}
        resources = await api.list(kind, partial(Resource.of, kind))
        change_count += cache.resources.replace(earlier, {resource.key: resource for resource in resources})
    return change_count


class Sweeper:
    """Sweeps every `interval` seconds, and soon after a `request`. A sweep calls `add` with each object."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        error_reporter: ErrorReporter,
        *,
        add: Callable[[ObjectRef], None],
        interval: float,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._error_reporter = error_reporter
        self._add = add
        self._interval = interval
        self._requested = asyncio.Event()
        self.done_at: float | None = None
        """When the last sweep ended, by the event loop's clock. None before the first."""

    def request(self) -> None:
        """Request a sweep within seconds."""
        self._requested.set()

    async def run(self) -> None:
        """Sweep until cancelled."""
        logged_error = ""
        while True:
            try:
                await self._sweep()
                pause = self._interval
                logged_error = ""
            except (ApiError, Unavailable) as error:
                if logged_error != str(error):
                    log.warning("cannot check all objects, retrying every %g s: %s", RETRY, error)
                pause = RETRY
                logged_error = str(error)
            with suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    await self._requested.wait()
                    await asyncio.sleep(min(SETTLE, pause))
            self._requested.clear()

    async def _sweep(self) -> None:
        """Refresh the cache from the API, then queue all resources, and all objects in Redis that have no resource."""
        if change_count := await refresh(self._cache, self._api):
            log.debug("the lists had %d changes that the watches had not reported", change_count)
        for ref in tuple(self._cache.resources.items):
            self._add(ref)
        # Redis may still have objects of a namespace that the cluster no longer has.
        marked_namespaces = await self._store.run(namespace_markers.marked(self._store.system))
        for namespace in {*self._cache.namespaces.items, *marked_namespaces}:
            async with self._error_reporter.contained(namespace, "cannot list the objects"):
                for ref in await self._store.objects(namespace):
                    if self._cache.resource(ref) is None:
                        self._add(ref)
        self.done_at = asyncio.get_running_loop().time()
