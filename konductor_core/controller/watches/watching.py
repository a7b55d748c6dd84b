"""kopf's watches of Konductor's custom resources: applies their events to the cache, and keeps them running.

Importing this module replaces two internal functions of kopf with wrappers that retry after an error.
"""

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
    """kopf's settings for an operator whose failed watches start again, instead of ending the process."""

    before_restart: Callable[[str, WatchEnded], Awaitable[None]]
    """Awaited with the kind and the error before a watch starts again. The kind is empty if discovery has failed."""
    after_relist: Callable[[], None]
    """Called when a kind has been listed again. kopf has no event for a resource that was deleted before that list."""
    started_kinds: set[str] = field(default_factory=set)
    """The kinds whose watch has been started at least once."""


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
    """Wait until a failed watch or discovery may start again. For another operator's settings, raise the error."""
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
    """The seconds between kopf's attempts at one request. They never end, since the API may be away for hours."""

    def __iter__(self) -> Iterator[float]:
        """Return a new sequence, so that each request starts with the shortest pause."""
        return itertools.chain((0.5, 1, 2, 3, 5), itertools.repeat(8.0))


class NoDiffBase(kopf.DiffBaseStorage):
    """Turns off kopf's comparison of objects. Otherwise kopf would copy each object twice to find its changes."""

    def build(self, **_: object) -> kopf.BodyEssence:
        """Return an empty essence for every object."""
        return kopf.BodyEssence()

    def fetch(self, **_: object) -> None:
        """Return None: no earlier state is stored."""

    def store(self, **_: object) -> None:
        """Write no annotation."""


class ResourceWatcher:
    """Applies kopf's events for all of Konductor's kinds to the cache."""

    def __init__(self, cache: ClusterCache) -> None:
        self._cache = cache
        self.heard: set[str] = set()
        """The kinds for which an event has arrived. Their watches are running, so later changes will be seen."""
        self._new_kind_heard = asyncio.Event()

    async def hears(self, kinds: Collection[str]) -> bool:
        """Wait for an event of each of these kinds; return False if one is still missing after two seconds."""
        with suppress(TimeoutError):
            async with asyncio.timeout(HEARD_WITHIN):
                while not self.heard.issuperset(kinds):
                    self._new_kind_heard.clear()
                    await self._new_kind_heard.wait()
        return self.heard.issuperset(kinds)

    def apply(self, resource: Resource, event: str | None) -> None:
        """Apply one event to the cache, unless the cache has a newer version of the resource.

        `event` is the type, such as "DELETED". It is None for a resource in the list with which a watch starts.
        """
        key = resource.key
        if key.kind not in self.heard:
            self.heard.add(key.kind)
            self._new_kind_heard.set()
        current = self._cache.resource(key)
        if current is None or not is_older(resource.version, current.version):
            self._cache.resources.put(key, None if event == "DELETED" else resource)


def is_older(version: str, current: str) -> bool:
    """Return whether an event's `resourceVersion` is older than the `current` one in the cache.

    That happens because the controller caches the replies to its own writes before their events arrive.
    """
    return version.isdigit() and current.isdigit() and int(version) < int(current)
