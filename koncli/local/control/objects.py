"""Manages the objects of a local run in Redis: its resources of Konductor's kinds, such as a Mutex or a Barrier.

It creates them, follows their statuses, releases the *leases* (granted locks and permits) of ended pods, and deletes
them after the run.
"""

from __future__ import annotations

import contextlib
import threading
from typing import TYPE_CHECKING, Any, Final

from koncli.follow import NO_CHANGE_DUE, Follower
from konductor_core.errors import Denied, NotFound, Unavailable
from konductor_core.flows.maintenance.reclaiming import reclaim
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.local.manifests.documents import Documents
    from konductor_core import Konductor
    from konductor_core.models import Status

RETRY_S: Final = 1.0
"""Pause after an error of Redis."""
_CLOSING_TIMEOUT_S: Final = 5.0
KEYS: Final = 1_000
"""The most keys that are read of one keyed object. A *key* is an independent copy of the object, such as one per
table."""


class RunObjects:
    """The Konductor objects of a run, in all its namespaces. Its calls block: the runner makes them in threads."""

    def __init__(self, client: Konductor, documents: Documents) -> None:
        self.namespaces = documents.namespaces
        """The namespaces that have manifests. Only their objects are followed."""
        self._client = client
        self._documents = documents
        self._used_namespaces = documents.used_namespaces
        """The names of `namespaces`, and of further ones in which the run's pods acquire or change objects."""
        self._created: list[ObjectRef] = []
        self._followers = [self._follower(namespace) for namespace in self.namespaces.names]
        self._on_change: Callable[[Status], None] = lambda _: None
        self._threads: list[threading.Thread] = []
        self.existing: set[ObjectRef] = set()
        """Objects that the run must not change, because they existed before it."""
        self.statuses: dict[ObjectRef, Status] = {}
        """The last known status of each object of the manifests."""

    def define(self, *, use_existing: bool) -> list[str]:
        """Create or update the objects; return a line such as `mutex/db created` for each.

        Raises `Unavailable` without Redis. Unless `use_existing` is set, raises `Denied` if an object that the run will
        change exists already.
        """
        self.existing = set() if use_existing else set(self._listed())
        if conflicts := sorted(self.existing & self._documents.changed):
            places = " and ".join(
                f"{', '.join(ref.id for ref in conflicts if ref.namespace == namespace)} in namespace {namespace}"
                for namespace in sorted({ref.namespace for ref in conflicts})
            )
            alternative = "Redis" if len(self._used_namespaces) > 1 else "namespace with -n"
            raise Denied(
                f"{places} of {self._client.settings.redis.display} would be changed by this run",
                hint=f"choose another {alternative}, or allow the change with --use-existing",
            )
        lines = []
        for ref, manifest in self._documents.objects_by_ref.items():
            action = str(self._handle(ref).define_spec(manifest.spec, labels=manifest.labels).action)
            if action == "created":
                self._created.append(ref)
            self.statuses[ref] = self._handle(ref).status()
            lines.append(f"{self.namespaces.label(ref)} {action}")
        return lines

    def follow(self, on_change: Callable[[Status], None], on_nudge: Callable[[], None]) -> None:
        """Keep `statuses` up to date in a thread for each namespace, which calls `on_change` with each new status.

        The thread calls `on_nudge` when any object of its namespace changes, and when such a change may have been
        missed.
        """
        self._on_change = on_change
        self._threads = [
            threading.Thread(target=_follow_until_stopped, args=(follower, on_nudge), daemon=True)
            for follower in self._followers
        ]
        for thread in self._threads:
            thread.start()

    def release(self, uid: str) -> list[str]:
        """Release the leases that the ended pod with this uid still holds; return a line for each."""
        lines = []
        for object_ref in self._listed():
            with contextlib.suppress(NotFound):  # deleted since it was listed
                for status in self._statuses_with_keys(object_ref):
                    ref = status.ref
                    keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
                    for lease in getattr(status, "holders", ()):  # not every kind has holders
                        if any(user.uid == uid for user in lease.users):
                            self._client.driver.run(reclaim(keys, lease.holder, lease.token, uid))
                            lines.append(f"{self.namespaces.label(ref)}: released what {lease.holder} still held")
        return lines

    def refresh(self) -> None:
        """Read all objects of the manifests once more, as far as they can be read, and report no more changes."""
        self._on_change = lambda _: None
        for ref in self.statuses:
            self._read(ref)

    def close(self, *, delete: bool) -> None:
        """Stop following; with `delete`, remove the objects that this run created."""
        for follower in self._followers:
            follower.stopped.set()
        for thread in self._threads:
            thread.join(_CLOSING_TIMEOUT_S)
        if delete:
            for ref in self._created:
                self._handle(ref).delete()

    def _listed(self) -> list[ObjectRef]:
        """Return all objects that Redis has in the namespaces that the run uses, also those of others."""
        return [
            ObjectRef(kind, namespace, name)
            for namespace in self._used_namespaces
            for kind, name in self._client.in_namespace(namespace).objects()
        ]

    def _statuses_with_keys(self, ref: ObjectRef) -> list[Status]:
        """Return the status of an object and, if it is keyed, those of its keys. Raises `NotFound`."""
        status = self._handle(ref).status()
        key_statuses = self._handle(ref).keys(KEYS).statuses if status.spec.keyed else ()
        return [status, *key_statuses]

    def _follower(self, namespace: str) -> Follower:
        """Return a `Follower` that reads the manifests' objects of one namespace, and no others, when they change."""

        def manifest_objects() -> list[tuple[Kind, str]]:
            return [(Kind(ref.kind), ref.name) for ref in self.statuses if ref.namespace == namespace]

        def read_changed(kind_and_name: tuple[Kind, str]) -> int:
            kind, name = kind_and_name
            return self._read(ObjectRef(kind, namespace, name))

        return Follower(
            self._client.in_namespace(namespace),
            find=manifest_objects,
            read=read_changed,
            wants=lambda _other_object: False,  # by default, it would follow every object that changes
        )

    def _read(self, ref: ObjectRef) -> int:
        """Read one object; return the milliseconds until it changes by itself, or `NO_CHANGE_DUE`."""
        try:
            status: Status = self._handle(ref).status()
        except NotFound, Unavailable:  # keep the last known status
            return NO_CHANGE_DUE
        self.statuses[ref] = status
        self._on_change(status)
        return status.next_change_ms

    def _handle(self, ref: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own class
        """Return the client's handle of an object, such as `client.mutex(name)`."""
        return getattr(self._client.in_namespace(ref.namespace), ref.kind.lower())(ref.name, key=ref.key or None)


def _follow_until_stopped(follower: Follower, on_nudge: Callable[[], None]) -> None:
    """Run a follower in this thread, and begin again after an error of Redis."""
    while not follower.stopped.is_set():
        with contextlib.suppress(Unavailable):
            for changed in follower.rounds():
                if changed:
                    on_nudge()
        follower.stopped.wait(RETRY_S)
