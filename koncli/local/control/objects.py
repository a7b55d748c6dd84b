"""Manages the objects of a local run in Redis: its resources of Konductor's kinds, such as a Mutex or a Barrier.

It creates them, follows their statuses, releases the *leases* (granted locks and permits) of ended pods, and deletes
them after the run.
"""

import contextlib
import threading
import time
from typing import TYPE_CHECKING, Any, Final

from koncli.follow import NO_CHANGE_DUE, Follower
from koncli.local.control.leases import LeaseReleaser
from koncli.local.control.pacing import pause_s
from konductor_core.errors import Denied, NotFound, Unavailable
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.local.manifests.documents import Documents
    from konductor_core import Konductor
    from konductor_core.models import Status

RETRY_S: Final = 1.0
"""Pause after an error of Redis."""
_CLOSING_TIMEOUT_S: Final = 5.0
_LISTS: Final = ("arrivals", "finished", "members", "missing", "holders", "waiters", "listeners")
"""The fields of a status that grow with the number of pods."""


class _NudgedFollower(Follower):
    """A `Follower` that also reports the nudges of objects that it does not follow."""

    on_nudge: Callable[[tuple[Kind, str]], None]

    def nudged(self, key: tuple[Kind, str]) -> None:
        self.on_nudge(key)
        super().nudged(key)


class RunObjects:
    """The Konductor objects of a run, in all its namespaces. Its calls block: the runner makes them in threads."""

    def __init__(self, client: Konductor, documents: Documents, *, owns_server: bool = False) -> None:
        self.namespaces = documents.namespaces
        """The namespaces that have manifests. Only their objects are followed."""
        self._client = client
        self._documents = documents
        self._used_namespaces = documents.used_namespaces
        """The names of `namespaces`, and of further ones in which the run's pods acquire or change objects."""
        self._releaser = LeaseReleaser(client, self._used_namespaces, owns_server=owns_server)
        self._created: list[ObjectRef] = []
        self._followers = [self._follower(namespace) for namespace in self.namespaces.names]
        self._on_change: Callable[[Status], None] = lambda _: None
        self._on_nudge: Callable[[ObjectRef | None], None] = lambda _: None
        self._paused_until: dict[ObjectRef, float] = {}
        """For each object, the monotonic time before which it is not read again, because its lists are long."""
        self._postponed: set[ObjectRef] = set()
        """The objects that have changed during such a pause."""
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

    def follow(self, on_change: Callable[[Status], None], on_nudge: Callable[[ObjectRef | None], None]) -> None:
        """Keep `statuses` up to date in a thread for each namespace, which calls `on_change` with each new status.

        The thread calls `on_nudge` with each object of its namespace that changes, and with None when such a change may
        have been missed.
        """
        self._on_change = on_change
        self._on_nudge = on_nudge
        self._threads = [
            threading.Thread(target=_follow_until_stopped, args=(follower,), daemon=True)
            for follower in self._followers
        ]
        for thread in self._threads:
            thread.start()

    def release(self, uid: str) -> list[str]:
        """Release the leases that the ended pod with this uid still holds; return a line for each."""
        return [
            f"{self.namespaces.label(ref)}: released what {holder} still held"
            for ref, holder in self._releaser.release(uid)
        ]

    def refresh(self) -> None:
        """Read all objects of the manifests once more, as far as they can be read, and report no more changes."""
        for ref in list(self._postponed):
            self._read(ref)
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

    def _follower(self, namespace: str) -> Follower:
        """Return a `Follower` that reads the manifests' objects of one namespace, and no others, when they change."""

        def manifest_objects() -> list[tuple[Kind, str]]:
            self._on_nudge(None)  # the follower calls this after each new connection
            return [(Kind(ref.kind), ref.name) for ref in self.statuses if ref.namespace == namespace]

        def read_changed(kind_and_name: tuple[Kind, str]) -> int:
            kind, name = kind_and_name
            ref = ObjectRef(kind, namespace, name)
            pause_left_s = self._paused_until.get(ref, 0.0) - time.monotonic()
            if pause_left_s > 0:
                self._postponed.add(ref)
                return round(1000 * pause_left_s)
            return self._read(ref)

        follower = _NudgedFollower(
            self._client.in_namespace(namespace),
            find=manifest_objects,
            read=read_changed,
            wants=lambda _other_object: False,  # by default, it would follow every object that changes
        )
        follower.on_nudge = lambda key: self._on_nudge(ObjectRef(key[0], namespace, key[1]))
        return follower

    def _read(self, ref: ObjectRef) -> int:
        """Read one object; return the milliseconds until it changes by itself, or `NO_CHANGE_DUE`."""
        try:
            status: Status = self._handle(ref).status()
        except NotFound, Unavailable:  # keep the last known status
            return NO_CHANGE_DUE
        self.statuses[ref] = status
        self._postponed.discard(ref)
        self._paused_until[ref] = time.monotonic() + pause_s(sum(len(getattr(status, name, ())) for name in _LISTS))
        self._on_change(status)
        return status.next_change_ms

    def _handle(self, ref: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own class
        """Return the client's handle of an object, such as `client.mutex(name)`."""
        return getattr(self._client.in_namespace(ref.namespace), ref.kind.lower())(ref.name, key=ref.key or None)


def _follow_until_stopped(follower: Follower) -> None:
    """Run a follower in this thread, and begin again after an error of Redis."""
    while not follower.stopped.is_set():
        with contextlib.suppress(Unavailable):
            for _ in follower.rounds():
                pass
        follower.stopped.wait(RETRY_S)
