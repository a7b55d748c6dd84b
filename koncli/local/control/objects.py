"""Manages the objects of a local run in Redis: its resources of Konductor's kinds, such as a Mutex or a Barrier.

It creates them, keeps their last statuses, and deletes them after the run.
"""

from typing import TYPE_CHECKING, Any

from konductor_core.errors import Denied
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.local.manifests.documents import Documents
    from konductor_core import Konductor
    from konductor_core.models import Status


class RunObjects:
    """The Konductor objects of a run. `define` and `delete` block. `on_change` is called with each new status."""

    def __init__(self, client: Konductor, documents: Documents, on_change: Callable[[Status], None]) -> None:
        self._client = client
        self._documents = documents
        self._on_change = on_change
        self._used_namespaces = documents.used_namespaces
        """The namespaces that have manifests, and further ones in which the run's pods acquire or change objects."""
        self._created: list[ObjectRef] = []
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
                hint=f"choose another {alternative}, or go on from their present state with --use-existing: "
                "a barrier that is open then lets its waiters start at once",
            )
        lines = []
        for ref, manifest in self._documents.objects_by_ref.items():
            action = str(self._handle(ref).define_spec(manifest.spec, labels=manifest.labels).action)
            if action == "created":
                self._created.append(ref)
            self.statuses[ref] = self._handle(ref).status()
            lines.append(f"{self._documents.namespaces.label(ref)} {action}")
        return lines

    def note(self, status: Status) -> None:
        """Keep and report the status of an object, if it is one of the manifests."""
        if status.ref in self.statuses:
            self.statuses[status.ref] = status
            self._on_change(status)

    def delete(self) -> None:
        """Remove the objects that this run has created."""
        for ref in self._created:
            self._handle(ref).delete()

    def _listed(self) -> list[ObjectRef]:
        """Return all objects that Redis has in the namespaces that the run uses, also those of others."""
        return [
            ObjectRef(kind, namespace, name)
            for namespace in self._used_namespaces
            for kind, name in self._client.in_namespace(namespace).objects()
        ]

    def _handle(self, ref: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own class
        """Return the client's handle of an object, such as `client.mutex(name)`."""
        return getattr(self._client.in_namespace(ref.namespace), ref.kind.lower())(ref.name, key=ref.key or None)
