"""Complete checks: at the start and at intervals everything is listed and reconciled, in case an event was missed.

They also find objects without a resource: koncli has created them, or their resource was deleted while no controller
was running.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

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
RETRY: Final = 5.0
"""Seconds until the next attempt after a failed check."""
SETTLE: Final = 2.0
"""Seconds for which requests for an early check are collected."""


T = TypeVar("T")


async def retry(work: Callable[[], Awaitable[T]], purpose: str) -> T:
    """Return the result of `work`, repeated until it raises no `ApiError`. Log each new error with the purpose."""
    logged = ""
    while True:
        try:
            return await work()
        except ApiError as error:
            if str(error) != logged:
                log.warning("%s: %s", purpose, error)
            logged = str(error)
            await asyncio.sleep(STARTUP_RETRY)


async def kinds_in_use(api: KubernetesClient) -> set[str]:
    """Return the kinds of Konductor that have resources.

    Raises `ApiError` if the API does not answer, or does not serve one of them.
    """
    used = set()
    for kind in SPECS:
        try:
            if await api.has_any(kind):
                used.add(str(kind))
        except ApiError as error:
            if error.status != 404:
                raise
            raise ApiError(f"it does not know {kind.plural}.{GROUP}: apply the CRDs of this version") from None
    return used


async def refresh(cache: ClusterCache, api: KubernetesClient) -> int:
    """Update Konductor's resources in the cache by complete lists; return the number of changes. Raises `ApiError`."""
    changed = 0
    for kind in SPECS:
        earlier = {key: each for key, each in cache.resources.items.items() if key.kind == kind}
        listed = await api.list(kind, partial(Resource.of, kind))
        changed += cache.resources.replace(earlier, {each.key: each for each in listed})
    return changed


class Sweeper:
    """Runs a complete check every `interval` seconds, and soon after `request`. `add` is called with each object."""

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
        """When the last check ended, by the event loop's clock."""

    def request(self) -> None:
        """Request a check within seconds."""
        self._requested.set()

    async def run(self) -> None:
        """Check until cancelled."""
        logged = ""
        while True:
            try:
                await self._sweep()
                pause, logged = self._interval, ""
            except (ApiError, Unavailable) as error:
                if logged != str(error):
                    log.warning("cannot check all objects, retrying every %g s: %s", RETRY, error)
                pause, logged = RETRY, str(error)
            with suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    await self._requested.wait()
                    await asyncio.sleep(min(SETTLE, pause))
            self._requested.clear()

    async def _sweep(self) -> None:
        if changed := await refresh(self._cache, self._api):
            log.debug("the lists had %d changes that the watches had not reported", changed)
        for key in tuple(self._cache.resources.items):
            self._add(key)
        marked = await self._store.run(namespace_markers.marked(self._store.system))
        for namespace in {*self._cache.namespaces.items, *marked}:
            async with self._error_reporter.contained(namespace, "cannot list the objects"):
                for key in await self._store.objects(namespace):
                    if self._cache.resource(key) is None:
                        self._add(key)
        self.done_at = asyncio.get_running_loop().time()
