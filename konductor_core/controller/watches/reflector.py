"""Lists and watches of the Kubernetes API that keep a table of the `ClusterCache` current.

A `Reflector` works like that of client-go. It lists the objects of a *scope* (a kind, optionally narrowed by namespace
and selectors), then watches them from the list's `resourceVersion` on. Each watch continues where the one before it
ended, so that no change is missed, deletions included. If the server no longer has that version, a new list shows what
has changed or was deleted in the meantime.
"""

import asyncio
import logging
import random
from collections import defaultdict
from contextlib import aclosing
from typing import TYPE_CHECKING, Any, Final

from konductor_core.flows.protocol.unreadable import may_be_bug
from konductor_core.kube_client import GONE, ApiError, Scope

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from konductor_core.controller.watches.cluster_cache import Table
    from konductor_core.kube_client import KubernetesClient

__all__ = ["NamespaceReflectors", "Reflector", "read_or_skip"]

log = logging.getLogger(__name__)

SHORTEST_PAUSE: Final = 0.1
"""The pause in seconds between two watches, before jitter. It doubles with each failure in a row."""
LONGEST_PAUSE: Final = 10.0
"""The limit of that doubling, in seconds."""
NAMESPACES: Final = 10
"""Namespaces in which a kind is watched one by one. With more, one watch of the whole cluster costs less.

That watch stays until half as many are left, because each change between the two ways lists all objects again.
"""


def read_or_skip[T](kind: str, body: Mapping[str, Any], make: Callable[[Mapping[str, Any]], T]) -> T | None:
    """Return `make(body)`. If that raises, log it and return None, so that one bad object does not hide the others."""
    try:
        return make(body)
    except Exception:
        log.exception("skipping %s %s, which cannot be read", kind, body["metadata"].get("name"))
        return None


class Reflector:
    """Keeps the objects of one scope current in a table, which other reflectors may share."""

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
        """Turns an object's JSON into an entry of the table."""
        self._keep = keep
        """Returns whether an entry belongs in the table."""
        self._stored: dict[Any, Any] = {}
        """The entries that this reflector has put into the table."""
        self._version = ""
        """The `resourceVersion` from which the next watch continues. Empty if a new list is needed."""
        self.synced = asyncio.Event()
        """Set after the first complete list."""

    async def run(self) -> None:
        """List and watch until cancelled, also while the API is away for hours."""
        failures = 0
        logged_error = ""
        while True:
            retry_after = 0.0
            try:
                if not self._version:
                    await self._list()
                await self._watch()
                failures = 0
                logged_error = ""
            except Exception as error:  # no reply may end the controller
                failures += 1
                status = None
                if isinstance(error, ApiError):
                    status = error.status
                    retry_after = error.retry_after
                # List again unless this is a single `ApiError` other than 410 Gone. After an outage, the server may be
                # back with an earlier state.
                if status in {GONE, None} or failures > 1:
                    self._version = ""
                if status != GONE and str(error) != logged_error:
                    logged_error = str(error)
                    log.warning(
                        "watching %s: %s; retrying until it works", self._scope.kind, error, exc_info=may_be_bug(error)
                    )
            pause = min(LONGEST_PAUSE, SHORTEST_PAUSE * 2.0 ** min(failures, 10))
            await asyncio.sleep(max(retry_after, pause * random.uniform(0.5, 1.0)))

    def forget(self) -> None:
        """Remove the objects of this scope from the table."""
        for key in tuple(self._stored):
            self._put(key, None)

    async def _list(self) -> None:
        """List the scope, and replace this reflector's entries in the table with the result."""
        listed, self._version = await self._api.snapshot(self._scope, self._parse)
        entries = {entry.key: entry for entry in listed if entry is not None and self._keep(entry)}
        for key in self._stored.keys() - entries.keys():
            self._put(key, None)
        for key, entry in entries.items():
            self._put(key, entry)
        self.synced.set()

    async def _watch(self) -> None:
        """Apply all changes until the server ends the watch."""
        async with aclosing(self._api.watch(self._scope, self._version)) as changes:
            async for change, body in changes:
                self._version = body["metadata"]["resourceVersion"]
                if change == "BOOKMARK":
                    continue
                entry = self._parse(body)
                if entry is not None:
                    is_kept = change != "DELETED" and self._keep(entry)
                    self._put(entry.key, entry if is_kept else None)

    def _parse(self, body: Mapping[str, Any]) -> Any:  # noqa: ANN401 - of any table
        return read_or_skip(self._scope.kind, body, self._make)

    def _put(self, key: Any, value: Any) -> None:  # noqa: ANN401 - of any table
        """Store an entry. If `value` is None, remove the entry, unless another reflector has replaced it since."""
        former = self._stored.pop(key, None)
        if value is not None:
            self._stored[key] = value
            self._table.put(key, value)
        elif former is not None and self._table.items.get(key) == former:
            self._table.put(key, None)


class NamespaceReflectors:
    """Keeps the objects of some kinds current, in only those namespaces that `want` has last named for each kind.

    `makers` has, for each kind, the function that turns an object's JSON into an entry of the table. The label selector
    `labels` and the filter `keep` narrow the objects further.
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
        """The namespaces in which each kind is to be watched. The empty name stands for the whole cluster."""
        self._tasks: asyncio.TaskGroup | None = None
        """The task group of the reflectors. None while `run` is not running."""
        self._running: dict[Scope, tuple[Reflector, asyncio.Task[None]]] = {}

    def want(self, kind: str, namespaces: Collection[str]) -> None:
        """Watch a kind in exactly these namespaces, or in the whole cluster if they are many: see `NAMESPACES`."""
        max_namespaces = NAMESPACES // 2 if "" in self._wanted[kind] else NAMESPACES
        self._wanted[kind] = frozenset(namespaces if len(namespaces) <= max_namespaces else [""])
        if self._tasks is not None:
            self._start_and_stop(self._tasks)

    def covers(self, kind: str, namespace: str) -> bool:
        """Return whether the table has all objects of a kind in a namespace."""
        for scope in (self._scope(kind, namespace), self._scope(kind, "")):
            if scope in self._running:
                reflector, _task = self._running[scope]
                if reflector.synced.is_set():
                    return True
        return False

    async def synced(self) -> None:
        """Wait until the table has all objects that are wanted now."""
        for reflector, _ in tuple(self._running.values()):
            await reflector.synced.wait()

    async def run(self) -> None:
        """Watch until cancelled, then forget all objects."""
        try:
            async with asyncio.TaskGroup() as tasks:
                self._tasks = tasks
                try:
                    self._start_and_stop(tasks)
                    await asyncio.Event().wait()
                finally:
                    # The group now waits for its tasks to end, and would refuse one that `want` starts meanwhile.
                    self._tasks = None
        finally:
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
