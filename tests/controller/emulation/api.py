"""Emulated Kubernetes API (kmock) with uids, versions, generations and preconditions, which the controller needs."""

import itertools
import uuid
from collections.abc import AsyncIterator  # noqa: TC003 - kmock reads the signatures of its handlers
from contextvars import ContextVar
from functools import reduce
from typing import TYPE_CHECKING, Any, Final

import kmock

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.models import SPECS
from konductor_core.values.durations import SECOND, rfc3339
from konductor_core.values.identity import API_VERSION, GROUP, VERSION, Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import aiohttp.web

__all__ = ["Api", "resource_of"]

PODS: Final = kmock.resource("", "v1", "pods")
NAMESPACES: Final = kmock.resource("", "v1", "the-namespaces")
"""Under another name, since kmock takes `namespaces` in a path for the beginning of one."""
NODES: Final = kmock.resource("", "v1", "nodes")
EVENTS: Final = kmock.resource("", "v1", "events")
SECRETS: Final = kmock.resource("", "v1", "secrets")
CONFIG_MAPS: Final = kmock.resource("", "v1", "configmaps")
POLICIES: Final = kmock.resource("networking.k8s.io", "v1", "networkpolicies")
JOBS: Final = kmock.resource("batch", "v1", "jobs")
DEPLOYMENTS: Final = kmock.resource("apps", "v1", "deployments")
STATEFUL_SETS: Final = kmock.resource("apps", "v1", "statefulsets")
SERVICES: Final = kmock.resource("", "v1", "services")
ENDPOINT_SLICES: Final = kmock.resource("discovery.k8s.io", "v1", "endpointslices")
DAEMON_SETS: Final = kmock.resource("apps", "v1", "daemonsets")
REPLICA_SETS: Final = kmock.resource("apps", "v1", "replicasets")
CONTROLLER_REVISIONS: Final = kmock.resource("apps", "v1", "controllerrevisions")
CRON_JOBS: Final = kmock.resource("batch", "v1", "cronjobs")
WAIT_RECORDS: Final = kmock.resource(GROUP, VERSION, "waitrecords")
_SERVED: ContextVar[tuple[kmock.Request, ...]] = ContextVar("served", default=())
REMEMBERED_LISTS: Final = 200
WRITES: Final = {kmock.action.CREATE, kmock.action.UPDATE, kmock.action.DELETE}


def resource_of(kind: Kind) -> kmock.resource:
    """Return kmock's name for the resources of a kind."""
    return kmock.resource(GROUP, VERSION, kind.plural)


class Api(kmock.KubernetesEmulator):
    """The emulator, with the metadata that a real server keeps.

    `refuse` may return an HTTP status for a request, which then has no effect. `writes` has all accepted writes. With
    `continues`, a watch begins at the version that its client has seen, as a server's does, else with all objects.
    """

    def __init__(self) -> None:
        super().__init__()
        self.refuse: Callable[[kmock.Request], int | None] = lambda _: None
        self.writes: list[kmock.Request] = []
        self.continues = False
        self._versions = itertools.count(1)
        self._listed: dict[str, list[dict[str, Any]]] = {}
        """The objects of the latest lists, by the version of the list, for the watch that follows each."""
        for kind in SPECS:
            self.resources[resource_of(kind)] = kmock.ResourceInfo(
                kind=str(kind),
                singular=kind.key,
                verbs={"list", "watch", "get"},
                namespaced=True,
                subresources={"status"},
            )
        for resource, kind_name, namespaced in (
            (PODS, "Pod", True),
            (NAMESPACES, "Namespace", False),
            (kmock.resource("", "v1", "namespaces"), "Namespace", False),
            (NODES, "Node", False),
            (EVENTS, "Event", True),
            (SECRETS, "Secret", True),
            (CONFIG_MAPS, "ConfigMap", True),
            (POLICIES, "NetworkPolicy", True),
            (JOBS, "Job", True),
            (DEPLOYMENTS, "Deployment", True),
            (STATEFUL_SETS, "StatefulSet", True),
            (DAEMON_SETS, "DaemonSet", True),
            (REPLICA_SETS, "ReplicaSet", True),
            (CONTROLLER_REVISIONS, "ControllerRevision", True),
            (CRON_JOBS, "CronJob", True),
            (WAIT_RECORDS, "WaitRecord", True),
            (SERVICES, "Service", True),
            (ENDPOINT_SLICES, "EndpointSlice", True),
        ):
            self.resources[resource] = kmock.ResourceInfo(
                kind=kind_name, verbs={"list", "watch", "get"}, namespaced=namespaced
            )

    async def __call__(self, raw_request: aiohttp.web.BaseRequest) -> aiohttp.web.StreamResponse:
        url = raw_request.rel_url
        if url.path.startswith("/api/v1/namespaces") and url.path.count("/") < 5:
            raw_request = raw_request.clone(
                rel_url=url.with_path("/api/v1/the-" + url.path.removeprefix("/api/v1/"), keep_query=True)
            )
        return await super().__call__(raw_request)

    def __iter__(self) -> Iterator[kmock.Request]:
        """Yield the request that is being served. kmock asks each reaction about all that it finds here."""
        yield from _SERVED.get()

    async def _handle(self, request: kmock.Request) -> aiohttp.web.StreamResponse:
        _SERVED.set((request,))
        status = self.refuse(request)
        if status is not None:
            raise kmock.KubernetesError(status=status, reason="Refused", message="refused by the test")
        if request.resource is not None and request.action in WRITES:
            self.writes.append(request)
            self._amend(request)
        try:
            return await super()._handle(request)
        except kmock.KubernetesObjectNotFoundError:
            raise _missing(request.name) from None
        finally:
            self._requests[:] = [each for each in self._requests if each is not request]

    def _get_resources(self) -> list[kmock.resource]:
        return list(self._resources)  # without going through all objects and reactions

    def _KubernetesEmulator__get_objs(self, request: kmock.Request, strict: bool) -> list[Any]:  # noqa: FBT001, N802 - kmock's
        """Return the objects that a request names: kmock compares it with each one, which is slow with thousands."""
        assert request.resource is not None
        if request.name is not None:
            key = request.resource, request.namespace, request.name
            return [self.objects[key]] if key in self.objects else []
        return [
            found
            for (resource, namespace, _), found in self.objects.items()
            if resource == request.resource
            and (namespace == request.namespace or (not strict and not request.namespace))
        ]

    async def _serve_list(self, request: kmock.Request) -> Any:
        page: Any = await super()._serve_list(request)
        version = str(next(self._versions))
        self._listed[version] = [each for each in page["items"] if selects(request, each)]
        if len(self._listed) > REMEMBERED_LISTS:
            del self._listed[next(iter(self._listed))]
        return {"metadata": {"resourceVersion": version}, "items": self._listed[version]}

    async def _serve_watch(self, request: kmock.Request) -> AsyncIterator[Any]:
        """Serve a watch as kmock does, but with selectors, and without a gap between the first objects and the rest."""
        assert request.resource is not None
        version = int(request.params.get("resourceVersion") or 0) if self.continues else 0
        yield b""
        bus, shown = self._buses[request.resource], set()
        since = await bus.mark()
        present: list[dict[str, Any]] = [
            {"type": "ADDED", "object": found.raw}
            for (resource, namespace, _), found in tuple(self.objects.items())
            if resource == request.resource and request.namespace in {None, namespace} and not found.deleted
        ]
        # A server also reports what was deleted between the list and this watch.
        selected = {event["object"]["metadata"]["uid"] for event in present if selects(request, event["object"])}
        for listed in self._listed.pop(request.params.get("resourceVersion", ""), []):
            if listed["metadata"]["uid"] not in selected:
                yield {"type": "DELETED", "object": listed}
        for event in present:
            if selects(request, event["object"]):
                shown.add(event["object"]["metadata"]["uid"])
                if not self.continues or int(event["object"]["metadata"]["resourceVersion"]) > version:
                    yield event
        async for event in bus.stream(since):
            metadata = event["object"]["metadata"]
            if request.namespace not in {None, metadata.get("namespace")}:
                continue
            if selects(request, event["object"]):
                shown.add(metadata["uid"])
                yield event
            elif metadata["uid"] in shown:  # it was selected before it changed
                shown.discard(metadata["uid"])
                yield {**event, "type": "DELETED"}

    def _amend(self, request: kmock.Request) -> None:
        """Set the metadata of a request as a server does, or refuse it."""
        data = request.data
        if request.action is kmock.action.CREATE:
            self._amend_creation(request)
            return
        current = self._current(request)
        wanted = ((data or {}).get("preconditions") or (data or {}).get("metadata") or {}).get("uid")
        if wanted not in {None, current["metadata"]["uid"]}:
            raise kmock.KubernetesError(status=409, reason="Conflict", message="the uid is another")
        version = ((data or {}).get("metadata") or {}).get("resourceVersion")
        if version not in {None, current["metadata"]["resourceVersion"]}:
            raise kmock.KubernetesError(status=409, reason="Conflict", message="it has changed meanwhile")
        if request.action is not kmock.action.UPDATE:
            return
        for part in [name for name in ("spec", "status") if name in data]:
            if (part == "status") != (request.subresource == "status") and resource_is_ours(request):
                del data[part]
        metadata = data.setdefault("metadata", {})
        metadata["resourceVersion"] = str(next(self._versions))
        if "spec" in data:
            metadata["generation"] = current["metadata"].get("generation", 1) + 1

    def _amend_creation(self, request: kmock.Request) -> None:
        metadata = request.data["metadata"]
        if request.namespace is not None and (NAMESPACES, None, request.namespace) not in self.objects:
            raise _missing(request.namespace)
        if request.namespace is not None:
            metadata["namespace"] = request.namespace
        metadata |= {"uid": str(uuid.uuid4()), "generation": 1, "resourceVersion": str(next(self._versions))}
        if resource_is_ours(request):
            # A barrier counts Jobs from this time on, and without it only from when the controller has defined it.
            metadata.setdefault("creationTimestamp", rfc3339(wall_clock_ms() // SECOND * SECOND))

    def _current(self, request: kmock.Request) -> dict[str, Any]:
        assert request.resource is not None
        found = self.get_object(request.resource, request.namespace, request.name or "")
        if found is None:
            raise _missing(request.name)
        return found

    # --------------------------------------------------------------------------------- what users do with kubectl

    async def apply(
        self, kind: Kind, name: str, spec: dict[str, Any], *, namespace: str = "etl", **metadata: Any
    ) -> str:
        """Create a resource, or change the spec it has, as `kubectl apply` does; returns its uid."""
        body = {"metadata": {"name": name, **metadata}, "spec": spec}
        if self.found(kind, name, namespace) is not None:
            marks = {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}"}}
            body["metadata"] = {**marks, **metadata}
            answer = await self._send("PATCH", _path(kind, namespace, name), body)
        else:
            answer = await self._send(
                "POST", _path(kind, namespace), {"apiVersion": API_VERSION, "kind": str(kind), **body}
            )
        return str(answer["metadata"]["uid"])

    async def remove(self, kind: Kind, name: str, namespace: str = "etl") -> None:
        """Delete a resource."""
        await self._send("DELETE", _path(kind, namespace, name), None)

    async def spoil(self, kind: Kind, name: str, status: dict[str, Any], *, namespace: str = "etl") -> None:
        """Write into a resource's status, as a user with too many rights can."""
        await self._send("PATCH", _path(kind, namespace, name) + "/status", {"status": status})

    async def add(self, resource: kmock.resource, name: str, namespace: str | None = None, **body: Any) -> None:
        """Create an object of another kind."""
        root = f"/apis/{resource.group}" if resource.group else "/api"
        where = f"/namespaces/{namespace}" if namespace else ""
        metadata = {"name": name, **body.pop("metadata", {})}
        plural = str(resource.plural).removeprefix("the-")
        await self._send("POST", f"{root}/{resource.version}{where}/{plural}", {"metadata": metadata, **body})

    async def change(self, resource: kmock.resource, name: str, namespace: str, **patch: Any) -> None:
        """Change an object of another kind."""
        root = f"/apis/{resource.group}" if resource.group else "/api"
        await self._send("PATCH", f"{root}/{resource.version}/namespaces/{namespace}/{resource.plural}/{name}", patch)

    async def add_namespace(self, name: str) -> None:
        """Create a namespace."""
        await self.add(NAMESPACES, name)

    async def announce(self, resource: kmock.resource, change: str, body: dict[str, Any]) -> None:
        """Send an event to the watches that select it, without storing anything."""
        await self._buses[resource].put({"type": change, "object": body})

    async def _send(self, method: str, path: str, body: Any) -> dict[str, Any]:
        headers = {"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {}
        async with self.clients[0].request(method, path, json=body, headers=headers) as answer:
            assert answer.ok, await answer.text()
            document: dict[str, Any] = await answer.json()
            return document

    def get_object(self, resource: kmock.resource, namespace: str | None, name: str) -> dict[str, Any] | None:
        """Return an object, or None."""
        key = (resource, namespace, name)
        if key not in self.objects or self.objects[key].deleted:
            return None
        found: dict[str, Any] = self.objects[key].raw
        return found

    def found(self, kind: Kind, name: str, namespace: str = "etl") -> dict[str, Any] | None:
        """Return a resource, or None."""
        return self.get_object(resource_of(kind), namespace, name)

    def uid(self, kind: Kind, name: str, namespace: str = "etl") -> str:
        """Return a resource's uid; empty without one."""
        found = self.found(kind, name, namespace)
        return str(found["metadata"]["uid"]) if found else ""

    def status(self, kind: Kind, name: str, namespace: str = "etl") -> dict[str, Any]:
        """Return a resource's status; empty without one."""
        return dict((self.found(kind, name, namespace) or {}).get("status") or {})

    def condition(self, kind: Kind, name: str, which: str, namespace: str = "etl") -> dict[str, Any]:
        """Return one condition of a resource; empty without it."""
        conditions = self.status(kind, name, namespace).get("conditions") or []
        return next((each for each in conditions if each["type"] == which), {})

    def changes(self) -> int:
        """Return the number of writes of Konductor's resources and of Events."""
        return sum(resource_is_ours(each) or each.resource == EVENTS for each in self.writes)

    def patches(self, name: str) -> int:
        """Return the number of patches of a resource's status."""
        return sum(each.name == name and each.subresource == "status" for each in self.writes)

    def events(self, name: str) -> list[dict[str, Any]]:
        """Return the Events about an object."""
        found = [each.raw for (resource, _, _), each in self.objects.items() if resource == EVENTS and not each.deleted]
        return [each for each in found if each["involvedObject"]["name"] == name]


def selects(request: kmock.Request, body: Any) -> bool:
    """Tell if an object has the fields and the label that a list or a watch selects."""
    labels = body["metadata"].get("labels") or {}
    for term in filter(None, request.params.get("labelSelector", "").split(",")):
        name, equals, value = term.partition("=")
        is_labelled = labels.get(name) == value if equals else name.removeprefix("!") in labels
        if is_labelled == name.startswith("!"):
            return False
    fields = (term.split("=") for term in request.params.get("fieldSelector", "").split(",") if term)
    return all(
        reduce(lambda part, step: part.get(step, {}), path.split("."), body) == wanted for path, wanted in fields
    )


def resource_is_ours(request: kmock.Request) -> bool:
    return request.resource is not None and request.resource.group == GROUP


def _missing(name: str | None) -> kmock.KubernetesError:
    return kmock.KubernetesError(
        status=404, reason="NotFound", message=f"{name} not found", details={"name": name} if name else None
    )


def _path(kind: Kind, namespace: str, name: str = "") -> str:
    path = f"/apis/{API_VERSION}/namespaces/{namespace}/{kind.plural}"
    return f"{path}/{name}" if name else path
