"""A Kubernetes API in memory, on which a local run's controller works.

It has what the controller's parts for pods rely on: versions, preconditions, merge patches, selectors and watches. It
has no validation, no defaults and no garbage collection.
"""

import asyncio
import itertools
import uuid
from collections import defaultdict
from typing import TYPE_CHECKING, Any, override

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.kube_client import TIMEOUT, Conflict, KubernetesClient, ObjectMissing, Scope
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Collection, Mapping, Sequence

    from konductor_core.kube_client import ServedKind

type Body = dict[str, Any]
"""An object of the API as JSON. A stored body is never changed, only replaced."""


class MemoryApi(KubernetesClient):
    """Answers calls from its `objects`. A deleted pod stays, with a `deletionTimestamp`."""

    def __init__(self) -> None:
        self.objects: dict[ObjectRef, Body] = {}
        self.pod_handlers: list[Callable[[ObjectRef, Body], None]] = []
        """Called with each new version of a pod, before the write returns."""
        self._versions = itertools.count(1)
        self._watches: defaultdict[Scope, list[asyncio.Queue[tuple[str, Body]]]] = defaultdict(list)

    @property
    def is_delivering(self) -> bool:
        """True while a watch has changes that its reader has not taken."""
        return any(not changes.empty() for queues in self._watches.values() for changes in queues)

    def put(self, key: ObjectRef, body: Body) -> None:
        """Store an object as a new version, with the name and the namespace of `key`."""
        metadata = {"name": key.name, "namespace": key.namespace, "resourceVersion": str(next(self._versions))}
        self.objects[key] = body = merged(body, {"metadata": metadata})
        self._announce("MODIFIED", key, body)
        if key.kind == "Pod":
            for handler in self.pod_handlers:
                handler(key, body)

    def update(self, key: ObjectRef, patch: Mapping[str, Any]) -> None:
        """Apply a merge patch to an object. A patch that changes nothing makes no new version."""
        body = merged(self.objects.get(key), patch)
        if body != self.objects.get(key):
            self.put(key, body)

    def _announce(self, change: str, key: ObjectRef, body: Body) -> None:
        for scope, queues in self._watches.items():
            for changes in queues if _covers(scope, key, body) else ():
                changes.put_nowait((change, body))

    def _listed(self, scope: Scope) -> list[Body]:
        return [body for key, body in self.objects.items() if _covers(scope, key, body)]

    @override
    async def discover(self, groups: Collection[str]) -> dict[str, Sequence[ServedKind]]:
        return dict.fromkeys(groups, ())

    @override
    async def watch(self, scope: Scope, version: str) -> AsyncGenerator[tuple[str, Body]]:
        changes: asyncio.Queue[tuple[str, Body]] = asyncio.Queue()
        for body in self._listed(scope):
            if int(body["metadata"]["resourceVersion"]) > int(version):  # it has changed since the caller's list
                changes.put_nowait(("MODIFIED", body))
        self._watches[scope].append(changes)
        try:
            while True:
                yield await changes.get()
        finally:
            self._watches[scope].remove(changes)

    @override
    async def _call(
        self,
        verb: str,
        kind: str,
        namespace: str = "",
        name: str = "",
        *,
        part: str = "",
        body: Any = None,
        query: Mapping[str, str] | None = None,
        within: float = TIMEOUT,
    ) -> Body:
        if verb == "list":
            query = query or {}
            scope = Scope(kind, namespace, query.get("labelSelector", ""), query.get("fieldSelector", ""))
            return {"items": self._listed(scope), "metadata": {"resourceVersion": str(next(self._versions))}}
        key = ObjectRef(kind, namespace, name or body["metadata"]["name"])
        if verb == "create":
            if key in self.objects:
                raise Conflict(f"{key} exists", 409)
            metadata = {"uid": str(uuid.uuid4()), "creationTimestamp": rfc3339(wall_clock_ms())}
            self.put(key, merged(body, {"metadata": metadata}))
        elif key not in self.objects:
            raise ObjectMissing(f"{key} not found", 404)
        elif verb != "get":
            self._write(verb, key, body)
        return self.objects.get(key, {})

    def _write(self, verb: str, key: ObjectRef, body: Body) -> None:
        """Patch or delete an object. Raises `Conflict` if `body` names another uid or version."""
        metadata = self.objects[key]["metadata"]
        expected = body.get("preconditions") or body.get("metadata") or {}
        for field in ("uid", "resourceVersion"):
            if field in expected and expected[field] != metadata[field]:
                raise Conflict(f"{key} has another {field}", 409)
        if verb == "patch":
            self.update(key, body)
        elif key.kind != "Pod":
            self._announce("DELETED", key, self.objects.pop(key))
        elif "deletionTimestamp" not in metadata:
            self.update(key, {"metadata": {"deletionTimestamp": rfc3339(wall_clock_ms())}})


def merged(document: Any, patch: Any) -> Any:  # noqa: ANN401 - JSON
    """Return a document after a JSON merge patch, in which None removes a field."""
    if not isinstance(patch, dict):
        return patch
    changed = {name: merged((document or {}).get(name), value) for name, value in patch.items()}
    return {name: value for name, value in {**(document or {}), **changed}.items() if value is not None}


def _covers(scope: Scope, key: ObjectRef, body: Body) -> bool:
    """Return whether an object is in a scope. A selector has terms such as `app=shop`, or only a label's name."""
    if scope.kind != key.kind or scope.namespace not in {"", key.namespace}:
        return False
    labels = body["metadata"].get("labels", {})
    for term in filter(None, scope.labels.split(",")):
        label, equals, value = term.partition("=")
        if label not in labels or (equals and labels[label] != value):
            return False
    for term in filter(None, scope.fields.split(",")):
        path, _, value = term.partition("=")
        section, _, field = path.rpartition(".")
        if (body.get(section, {}) if section else body).get(field) != value:
            return False
    return True
