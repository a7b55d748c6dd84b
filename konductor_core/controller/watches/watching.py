"""Watches of Konductor's custom resources: how kopf's events change the cache, and what keeps kopf watching."""

from __future__ import annotations

import asyncio
import itertools
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

import kopf
from kopf._cogs.clients import scanning, watching

from konductor_core.errors import KonductorError

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator

    from konductor_core.controller.watches.cluster_cache import ClusterCache, Resource

__all__ = ["EndlessBackoffs", "NoDiffBase", "ResourceWatcher", "RestartingSettings", "WatchEnded"]

HEARD_WITHIN: Final = 2.0
"""Seconds to wait for the first event of each kind."""


class WatchEnded(KonductorError):  # noqa: N818
    """kopf has given up a watch, after a reply such as a 404 or an error in the stream."""


@dataclass(kw_only=True)
class RestartingSettings(kopf.OperatorSettings):
    """Settings of an operator whose failed watches start again, once `before_restart` has returned for their kind.

    `after_relist` is called when a kind has been listed again. kopf has no event for what was deleted before that list.
    """

    before_restart: Callable[[str, WatchEnded], Awaitable[None]]
    after_relist: Callable[[], None]
    started_kinds: set[str] = field(default_factory=set)


async def _list_and_watch(**arguments: Any) -> AsyncIterator[Any]:  # noqa: ANN401 - passed on to kopf
    """Yield the events of one list and its watch. When this returns, kopf begins with a new list."""
    settings, kind = arguments["settings"], arguments["resource"].kind
    is_relist = False
    if isinstance(settings, RestartingSettings):
        is_relist = kind in settings.started_kinds
        settings.started_kinds.add(kind)
    try:
        async for event in _continuous_watch(**arguments):
            yield event
            if is_relist and event is watching.Bookmark.LISTED:
                settings.after_relist()
    except Exception as error:  # noqa: BLE001 - logged
        await _before_restart(settings, kind, error)


async def _discover_kinds(**arguments: Any) -> Collection[kopf.Resource]:  # noqa: ANN401 - passed on to kopf
    """Return the kinds that the API serves, after as many attempts as that takes."""
    while True:
        try:
            return await _scan_resources(**arguments)
        except Exception as error:  # noqa: BLE001 - logged
            await _before_restart(arguments["settings"], "", error)


async def _before_restart(settings: kopf.OperatorSettings, kind: str, error: Exception) -> None:
    if not isinstance(settings, RestartingSettings):  # another operator in this process
        raise error
    await settings.before_restart(kind, WatchEnded(f"the watches ended: {error}"))


# kopf ends the process when its discovery or one watch fails, and has no setting or handler for that. A fault of the
# API server would end all replicas at once. These two internals are why kopf's version has an upper bound.
_continuous_watch: Final = watching.continuous_watch
_scan_resources: Final = scanning.scan_resources
watching.continuous_watch = _list_and_watch
scanning.scan_resources = _discover_kinds


class EndlessBackoffs:
    """Seconds between kopf's attempts of a call. They never end, since an API server may be away for hours."""

    def __iter__(self) -> Iterator[float]:
        """Begin anew for each call."""
        return itertools.chain((0.5, 1, 2, 3, 5), itertools.repeat(8.0))


class NoDiffBase(kopf.DiffBaseStorage):
    """Stores nothing of an object and compares nothing: kopf would copy each object twice to find its changes."""

    def build(self, **_: object) -> kopf.BodyEssence:
        """Return the same for every object."""
        return kopf.BodyEssence()

    def fetch(self, **_: object) -> None:
        """Find nothing."""

    def store(self, **_: object) -> None:
        """Write no annotation."""


class ResourceWatcher:
    """Applies the events of all kinds of Konductor to the cache.

    `heard` has the kinds of which an event has arrived: their watches run, so later changes will be seen.
    """

    def __init__(self, cache: ClusterCache) -> None:
        self._cache = cache
        self.heard: set[str] = set()
        self._heard_more = asyncio.Event()

    async def hears(self, kinds: Collection[str]) -> bool:
        """Wait for an event of each of these kinds; return False if one is still missing after two seconds."""
        with suppress(TimeoutError):
            async with asyncio.timeout(HEARD_WITHIN):
                while not self.heard.issuperset(kinds):
                    self._heard_more.clear()
                    await self._heard_more.wait()
        return self.heard.issuperset(kinds)

    def apply(self, resource: Resource, event: str | None) -> None:
        """Apply one event. Its type is None for an object in the list with which a watch starts."""
        key = resource.key
        if key.kind not in self.heard:
            self.heard.add(key.kind)
            self._heard_more.set()
        current = self._cache.resource(key)
        if current is None or not is_older(resource.version, current.version):
            self._cache.resources.put(key, None if event == "DELETED" else resource)


def is_older(version: str, current: str) -> bool:
    """Tell if an event is older than the known object: the controller knows its own writes before their events."""
    return version.isdigit() and current.isdigit() and int(version) < int(current)
