"""The cluster as the controller has last seen it: plain data in memory, kept current by watches and lists."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.controller.watches.event_handlers import notify
from konductor_core.models import SPECS
from konductor_core.models.gate import REPLICATED
from konductor_core.pods.annotations import CONTROLLER, FALSE, MIRROR_LABEL, TRUE, Annotation
from konductor_core.rules.lifecycle.pods import Pod
from konductor_core.rules.wait_for.awaited_objects import awaited_state
from konductor_core.rules.wait_for.dependents import Template
from konductor_core.rules.wait_for.jobs import SeenJob
from konductor_core.rules.wait_for.revisions import template_of
from konductor_core.values.guests import SHARED_WITH, listed
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.installation import ID_NAMESPACE
from konductor_core.values.kube_objects import KubeObject, moment_ms

if TYPE_CHECKING:
    from konductor_core.conditions.observed_states import ObservedState
    from konductor_core.models import Spec

__all__ = ["AwaitedObject", "ClusterCache", "Namespace", "Pod", "Resource", "Table", "moment_ms"]

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


@dataclass(frozen=True, slots=True)
class Resource:
    """A custom resource. `applied` is true if another client than the controller has written its spec.

    `restored` is true for a mirror that another client has written as one, with its label: from a backup.
    """

    key: ObjectRef
    uid: str
    generation: int
    version: str
    labels: Mapping[str, str]
    spec: Mapping[str, Any]
    status: Mapping[str, Any]
    applied: bool
    restored: bool

    @property
    def kind(self) -> Kind:
        """The kind of the resource and of its object in Redis."""
        return Kind(self.key.kind)

    @property
    def owner(self) -> str:
        """The owner that Redis records for the object of this resource."""
        return f"cr/{self.uid}"

    @property
    def is_mirror(self) -> bool:
        """Tell if the resource only shows an object that koncli or the library has created."""
        return self.labels.get(MIRROR_LABEL) == "true"

    @property
    def is_current(self) -> bool:
        """Tell if a controller has applied the present spec."""
        return self.status.get("observedGeneration") == self.generation

    @property
    def is_in_use(self) -> bool:
        """Tell if the status shows holders or waiters."""
        return any(self.status.get(name) for name in ("holdersTotal", "waiting", "keysBusy"))

    @property
    def own_labels(self) -> dict[str, str]:
        """The labels that the object in Redis has too."""
        return {name: value for name, value in self.labels.items() if name != MIRROR_LABEL}

    def checked_spec(self) -> Spec:
        """Return the spec as a model. Raises `InvalidInput`."""
        return SPECS[self.kind].from_dict(dict(self.spec))

    @classmethod
    def of(cls, kind: Kind, body: Mapping[str, Any]) -> Resource:
        """Return the resource in an answer of the API."""
        resource = KubeObject(body)
        configuration = resource.annotations.get(LAST_APPLIED, "")
        managed = [
            fields
            for each in resource.metadata.get("managedFields") or []
            if each.get("manager") != CONTROLLER and "f:spec" in (fields := each.get("fieldsV1") or {})
        ]
        restored = f'"{MIRROR_LABEL}"' in configuration or any(
            f"f:{MIRROR_LABEL}" in fields.get("f:metadata", {}).get("f:labels", {}) for fields in managed
        )
        return cls(
            key=resource.ref(kind),
            uid=resource.uid,
            generation=resource.metadata.get("generation", 0),
            version=resource.version,
            labels=dict(resource.labels),
            spec=dict(resource.spec),
            status=dict(resource.status),
            applied=not restored and bool(configuration or managed),
            restored=restored,
        )


@dataclass(frozen=True, slots=True)
class AwaitedObject:
    """An object of Kubernetes that a gate may name: only the state that its conditions can name."""

    key: ObjectRef
    version: str
    observed_state: ObservedState
    uid: str = ""
    waiting_generation: int = 0
    """Of a workload whose pods have `wait-for`: the generation for which its controller has made a revision."""
    job: SeenJob | None = None
    template: Template | None = None

    @classmethod
    def of(cls, kind: str, body: Mapping[str, Any]) -> AwaitedObject:
        """Return the object in an answer of the API."""
        subject = KubeObject({"metadata": body.get("metadata")})  # the rest of a further kind may have any form
        key = subject.ref(kind)
        if kind == "Job":
            job = SeenJob.of(body)
            return cls(
                key, subject.version, job.known.observed_state, subject.uid, job=job, template=Template.of(kind, body)
            )
        generation, template = 0, None
        if kind in REPLICATED and Annotation.WAIT_FOR in template_of(kind, body).annotations:
            generation, template = KubeObject(body).count("observedGeneration"), Template.of(kind, body)
        return cls(key, subject.version, awaited_state(kind, body), subject.uid, generation, template=template)


Workload = AwaitedObject
"""Its name in earlier releases."""


@dataclass(frozen=True, slots=True)
class Namespace:
    """A namespace. Nothing can be created in one that `is_terminating`. A later one of this name has another `uid`.

    `gates_from` is the annotation that lists the namespaces whose gates may refer to this one, or None without it.
    `shared_with` is the one that invites other namespaces, the `guests`, to use its objects.
    """

    key: str
    uid: str
    version: str
    labels: Mapping[str, str]
    is_terminating: bool
    gates_from: str | None
    shared_with: str = ""
    guests: frozenset[str] = frozenset()

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Namespace:
        """Return the namespace in an answer of the API."""
        namespace = KubeObject(body)
        return cls(
            key=namespace.metadata["name"],
            uid=namespace.uid,
            version=namespace.version,
            labels=dict(namespace.labels),
            is_terminating=namespace.is_deleting,
            gates_from=namespace.annotations.get(GATES_FROM),
            shared_with=namespace.annotations.get(SHARED_WITH, ""),
            guests=listed(namespace.annotations.get(SHARED_WITH)) - {namespace.name},
        )


K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


class Table(Generic[K, V]):
    """Objects by key.

    After each change every function in `event_handlers` is called with the key, the old and the new object, or None for
    an absent one. Listeners run in the event loop and must not block.
    """

    def __init__(self) -> None:
        self.items: dict[K, V] = {}
        self.event_handlers: list[Callable[[K, V | None, V | None], None]] = []

    @contextmanager
    def followed_by(self, listener: Callable[[K, V | None, V | None], None]) -> Iterator[None]:
        """Call a listener with each present object, and with each change until the block ends."""
        for key, value in tuple(self.items.items()):
            notify([listener], key, None, value)
        self.event_handlers.append(listener)
        try:
            yield
        finally:
            self.event_handlers.remove(listener)

    def put(self, key: K, value: V | None, *, silently: bool = False) -> None:
        """Store an object, or remove it if `value` is None. `silently` calls no listeners."""
        before = self.items.get(key)
        if before == value:
            return
        if value is None:
            del self.items[key]
        else:
            self.items[key] = value
        if not silently:
            notify(self.event_handlers, key, before, value)

    def put_reply(self, key: K, value: V | None, *, earlier: V | None, silently: bool = False) -> None:
        """Store what the API has answered. `earlier` is the item from before the request.

        A watch can overtake a reply. An item that has changed since the request stays: no later event would repair it.
        """
        if self.items.get(key) is earlier:
            self.put(key, value, silently=silently)

    def replace(self, earlier: Mapping[K, V], listed: Mapping[K, V]) -> int:
        """Apply a complete list and return the number of changes.

        `earlier` is a copy of the items from before the list was requested. Items that have changed since then are
        newer than the list and stay.
        """
        changed = 0
        for key in earlier.keys() | listed.keys():
            if self.items.get(key) is earlier.get(key) and earlier.get(key) != listed.get(key):
                self.put(key, listed.get(key))
                changed += 1
        return changed


class Resources(Table[ObjectRef, Resource]):
    """The custom resources. `counts` has their number in each namespace that has any."""

    def __init__(self) -> None:
        super().__init__()
        self.counts: Counter[str] = Counter()

    def put(self, key: ObjectRef, value: Resource | None, *, silently: bool = False) -> None:
        """Store a resource, or remove it if `value` is None. `silently` calls no listeners."""
        self.counts[key.namespace] += (value is not None) - (key in self.items)
        if not self.counts[key.namespace]:
            del self.counts[key.namespace]
        super().put(key, value, silently=silently)


class Pods(Table[ObjectRef, Pod]):
    """The pods. `standalone` counts in each namespace those that use Konductor without any resource."""

    def __init__(self) -> None:
        super().__init__()
        self.standalone: Counter[str] = Counter()

    def put(self, key: ObjectRef, value: Pod | None, *, silently: bool = False) -> None:
        """Store a pod, or remove it if `value` is None. `silently` calls no listeners."""
        self.standalone[key.namespace] += _is_standalone(value) - _is_standalone(self.items.get(key))
        if not self.standalone[key.namespace]:
            del self.standalone[key.namespace]
        super().put(key, value, silently=silently)


def _is_standalone(pod: Pod | None) -> bool:
    """An awaited Job may have only a run. Like any annotated pod, it cannot start without the namespace's Secret."""
    if pod is None or not pod.labelled:
        return False
    return Annotation.WAIT_FOR in pod.annotations or Annotation.RUN in pod.annotations


class Namespaces(Table[str, Namespace]):
    """The namespaces. `invitations` counts for each guest the namespaces that are shared with it."""

    def __init__(self) -> None:
        super().__init__()
        self.invitations: Counter[str] = Counter()

    def put(self, key: str, value: Namespace | None, *, silently: bool = False) -> None:
        """Store a namespace, or remove it if `value` is None. `silently` calls no listeners."""
        self.invitations -= Counter(self.items[key].guests if key in self.items else ())
        self.invitations.update(value.guests if value else ())
        super().put(key, value, silently=silently)


@dataclass(slots=True)
class ClusterCache:
    """All tables. `synced` is true once everything was listed and the watches report all changes.

    `pods` has those that concern Konductor, `workloads` what is in the namespaces that undecided gates and
    waiting pods name, or in which Jobs or waiters have a run.
    """

    resources: Resources = field(default_factory=Resources)
    pods: Pods = field(default_factory=Pods)
    workloads: Table[ObjectRef, AwaitedObject] = field(default_factory=Table)
    namespaces: Namespaces = field(default_factory=Namespaces)
    synced: bool = False

    @property
    def installation(self) -> str:
        """The ID of this cluster, once its namespaces are listed."""
        namespace = self.namespaces.items.get(ID_NAMESPACE)
        return namespace.uid if namespace else "unknown"

    def has_connected_pod(self, before_ms: int, namespace: str = "") -> bool:
        """Tell if a pod still runs that was created before a moment and has the connection to Redis."""
        return any(
            0 < pod.connected_ms < before_ms and not pod.ended and namespace in {"", pod.key.namespace}
            for pod in self.pods.items.values()
        )

    def kinds(self) -> set[str]:
        """Return the kinds of Konductor of which at least one resource was seen."""
        return {key.kind for key in self.resources.items}

    def resource(self, key: ObjectRef) -> Resource | None:
        """Return the resource of an object, or None."""
        return self.resources.items.get(key)

    def pod(self, key: ObjectRef) -> Pod | None:
        """Return a pod, or None."""
        return self.pods.items.get(key)

    def namespaces_in_use(self, label: str) -> set[str]:
        """Return the namespaces with a resource of Konductor, with `label` set to "true", or with an invitation.

        A pod with `wait-for` or a run counts like an invitation. Ending ones are left out.
        """
        return {name for name in self.namespaces.items if self.is_in_use(name, label)}

    def is_in_use(self, namespace: str, label: str) -> bool:
        """Tell if `namespaces_in_use` has a namespace."""
        found = self.namespaces.items.get(namespace)
        if found is None or found.is_terminating:
            return False
        switch = found.labels.get(label)
        is_sharing = bool(found.shared_with) or namespace in self.namespaces.invitations
        is_needed = is_sharing or namespace in self.pods.standalone
        return namespace in self.resources.counts or switch in TRUE or (is_needed and switch not in FALSE)

    def is_shared(self, namespace: str) -> bool:
        """Tell if a namespace invites others."""
        return namespace in self.namespaces.items and bool(self.namespaces.items[namespace].guests)

    def invites(self, host: str, guest: str) -> bool:
        """Tell if pods of `guest` may use the objects of `host`: it is their own namespace, or shared with theirs."""
        return host == guest or (host in self.namespaces.items and guest in self.namespaces.items[host].guests)

    def is_terminating(self, namespace: str) -> bool:
        """Tell if a namespace is being deleted or does not exist."""
        found = self.namespaces.items.get(namespace)
        return found is None or found.is_terminating

    def pods_of(self, namespace: str) -> Iterator[Pod]:
        """Yield the pods of a namespace."""
        return (pod for key, pod in self.pods.items.items() if key.namespace == namespace)
