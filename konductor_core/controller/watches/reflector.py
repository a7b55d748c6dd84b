"""Lists and watches of the Kubernetes API that keep a table of the `ClusterCache` current.

A `Reflector` works like that of client-go. It lists the objects of a scope, then watches them from the version of the
list on. Each watch continues where the one before it ended, so that no change is missed, deletions included. If the
server no longer knows the version, a new list shows what has changed or was deleted in the meantime.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections import defaultdict
from contextlib import aclosing
from typing import TYPE_CHECKING, Any, Final, TypeVar

from konductor_core.flows.protocol.unreadable import may_be_bug
from konductor_core.kube_client import GONE, ApiError, Scope

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from konductor_core.controller.watches.cluster_cache import Table
    from konductor_core.kube_client import KubernetesClient

__all__ = ["NamespaceReflectors", "Reflector", "read_or_skip"]

log = logging.getLogger(__name__)

SHORTEST_PAUSE: Final = 0.1
LONGEST_PAUSE: Final = 10.0
"""Seconds between two watches. They grow while watches fail."""
NAMESPACES: Final = 10
"""Namespaces in which a kind is watched one by one. With more, one watch of the whole cluster costs less.

That watch stays until half as many are left, because each change between the two ways lists all objects again.
"""

T = TypeVar("T")


def read_or_skip(kind: str, body: Mapping[str, Any], make: Callable[[Mapping[str, Any]], T]) -> T | None:
    """Return the object in an answer of the API, or None if it cannot be read: it must not hide the others."""
    try:
        return make(body)
    except Exception:
        log.exception("skipping %s %s, which cannot be read", kind, body["metadata"].get("name"))
        return None


class Reflector:
    """Keeps the objects of one scope current in a table that others may share.

    `make` turns an answer of the API into an object of the table. Objects that `keep` refuses are left out. `synced` is
    set after the first complete list.
    """

    def __init__(
        self,
        api: KubernetesClient,
        scope: Scope,
        table: Table[Any, Any],
        make: Callable[[Mapping[str, Any]], Any],
        *,
        keep: Callable[[Any], bool] = lambda _: True,
    ) -> None:
        self._api = api
        self._scope = scope
        self._table = table
        self._make = make
        self._keep = keep
        self._known: dict[Any, Any] = {}
        self._version = ""
        self.synced = asyncio.Event()

    async def run(self) -> None:
        """List and watch until cancelled, also while the API is away for hours."""
        failures, logged = 0, ""
        while True:
            least = 0.0
            try:
                if not self._version:
                    await self._list()
                await self._watch()
                failures, logged = 0, ""
            except Exception as error:  # no reply may end the controller
                failures += 1
                status, least = (error.status, error.retry_after) if isinstance(error, ApiError) else (None, 0.0)
                if status in {GONE, None} or failures > 1:  # after an outage, the server may have an earlier state
                    self._version = ""
                if status != GONE and str(error) != logged:
                    logged = str(error)
                    log.warning(
                        "watching %s: %s; retrying until it works", self._scope.kind, error, exc_info=may_be_bug(error)
                    )
            pause = min(LONGEST_PAUSE, SHORTEST_PAUSE * 2.0 ** min(failures, 10))
            await asyncio.sleep(max(least, pause * random.uniform(0.5, 1.0)))

    def forget(self) -> None:
        """Remove the objects of this scope from the table."""
        for key in tuple(self._known):
            self._put(key, None)

    async def _list(self) -> None:
        listed, self._version = await self._api.snapshot(self._scope, self._read)
        found = {each.key: each for each in listed if each is not None and self._keep(each)}
        for key in self._known.keys() - found.keys():
            self._put(key, None)
        for key, each in found.items():
            self._put(key, each)
        self.synced.set()

    async def _watch(self) -> None:
        """Apply all changes until the server ends the watch."""
        async with aclosing(self._api.watch(self._scope, self._version)) as changes:
            async for change, body in changes:
                self._version = body["metadata"]["resourceVersion"]
                if change != "BOOKMARK" and (found := self._read(body)) is not None:
                    self._put(found.key, found if change != "DELETED" and self._keep(found) else None)

    def _read(self, body: Mapping[str, Any]) -> Any:  # noqa: ANN401 - of any table
        return read_or_skip(self._scope.kind, body, self._make)

    def _put(self, key: Any, value: Any) -> None:  # noqa: ANN401 - of any table
        """Store an object, or remove it if it is None and no other reflector has stored it since."""
        former = self._known.pop(key, None)
        if value is not None:
            self._known[key] = value
            self._table.put(key, value)
        elif former is not None and self._table.items.get(key) == former:
            self._table.put(key, None)


class NamespaceReflectors:
    """Keeps the objects of some kinds current in those namespaces where they matter at the time.

    `makers` has the function `make` of each kind. `labels` and `keep` narrow the objects further.
    """

    def __init__(
        self,
        api: KubernetesClient,
        table: Table[Any, Any],
        makers: Mapping[str, Callable[[Mapping[str, Any]], Any]],
        *,
        labels: str = "",
        keep: Callable[[Any], bool] = lambda _: True,
    ) -> None:
        self._api = api
        self._table = table
        self._makers = makers
        self._labels = labels
        self._keep = keep
        self._wanted: defaultdict[str, frozenset[str]] = defaultdict(frozenset)
        """The namespaces of each kind. The empty name stands for the whole cluster."""
        self._tasks: asyncio.TaskGroup | None = None
        self._running: dict[Scope, tuple[Reflector, asyncio.Task[None]]] = {}

    def want(self, kind: str, namespaces: Collection[str]) -> None:
        """Watch a kind in these namespaces, and in no others unless they are many."""
        most = NAMESPACES // 2 if "" in self._wanted[kind] else NAMESPACES
        self._wanted[kind] = frozenset(namespaces if len(namespaces) <= most else [""])
        if self._tasks is not None:
            self._start_and_stop(self._tasks)

    def covers(self, kind: str, namespace: str) -> bool:
        """Tell if the table has all objects of a kind in a namespace."""
        found = [self._running.get(self._scope(kind, each)) for each in (namespace, "")]
        return any(each is not None and each[0].synced.is_set() for each in found)

    async def synced(self) -> None:
        """Wait until the table has all objects that are wanted now."""
        for reflector, _ in tuple(self._running.values()):
            await reflector.synced.wait()

    async def run(self) -> None:
        """Watch until cancelled, then forget all objects."""
        try:
            async with asyncio.TaskGroup() as self._tasks:
                self._start_and_stop(self._tasks)
                await asyncio.Event().wait()
        finally:
            self._tasks = None
            for reflector, _ in self._running.values():
                reflector.forget()
            self._running.clear()

    def _start_and_stop(self, tasks: asyncio.TaskGroup) -> None:
        """Stop the watches that are no longer wanted, and start the missing ones."""
        scopes = self._scopes()
        for scope in self._running.keys() - scopes:
            reflector, task = self._running.pop(scope)
            task.cancel()
            reflector.forget()
        for scope in scopes - self._running.keys():
            reflector = Reflector(self._api, scope, self._table, self._makers[scope.kind], keep=self._keep)
            self._running[scope] = reflector, tasks.create_task(reflector.run())

    def _scope(self, kind: str, namespace: str) -> Scope:
        return Scope(kind, namespace, self._labels)

    def _scopes(self) -> set[Scope]:
        """Return what must be watched now."""
        return {self._scope(kind, namespace) for kind, namespaces in self._wanted.items() for namespace in namespaces}
