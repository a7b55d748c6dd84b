"""The controller's in-memory copy of the cluster, like the informer caches of client-go.

Watches and lists keep it current. It has one `Table` each for Konductor's custom resources, pods, namespaces, and the
objects that conditions name. Only the fields that the controller reads are stored.

The `key` of an entry is its `ObjectRef`, or the name of a namespace. A *run* (`konductor.io/run`) names one execution
of a pipeline, such as tonight's date. A *guest* is a namespace that may use the objects of another, its *host*.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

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
    """One of Konductor's custom resources. Its *object* is the lock, barrier or the like of the same name in Redis."""

    key: ObjectRef
    uid: str
    generation: int
    version: str
    """The `resourceVersion`."""
    labels: Mapping[str, str]
    spec: Mapping[str, Any]
    status: Mapping[str, Any]
    applied: bool
    """True if a client other than the controller has written the spec, and the resource is not `restored`."""
    restored: bool
    """True if another client has written the resource together with the mirror label, as the restore of a backup
    does."""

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
        """Whether the resource is a *mirror*: it only shows an object that koncli or the library has created."""
        return self.labels.get(MIRROR_LABEL) == "true"

    @property
    def is_current(self) -> bool:
        """Whether a controller has seen the present spec, as `observedGeneration` shows."""
        return self.status.get("observedGeneration") == self.generation

    @property
    def is_in_use(self) -> bool:
        """Whether the status shows holders or waiters."""
        return any(self.status.get(name) for name in ("holdersTotal", "waiting", "keysBusy"))

    @property
    def observed_event(self) -> str:
        """The stream ID up to which Events have reported the object's history. Empty if they have reported none."""
        return str(self.status.get("observedEvent", ""))

    @property
    def own_labels(self) -> dict[str, str]:
        """The labels that the object in Redis has too: all but the mirror label."""
        return {name: value for name, value in self.labels.items() if name != MIRROR_LABEL}

    def checked_spec(self) -> Spec:
        """Return the spec as a model. Raises `InvalidInput`."""
        return SPECS[self.kind].from_dict(dict(self.spec))

    @classmethod
    def of(cls, kind: Kind, body: Mapping[str, Any]) -> Resource:
        """Build a `Resource` from its JSON in the API."""
        resource = KubeObject(body)
        last_applied = resource.annotations.get(LAST_APPLIED, "")
        # The `managedFields` of each other client that owns a part of the spec.
        foreign_field_sets = []
        for entry in resource.metadata.get("managedFields") or []:
            fields = entry.get("fieldsV1") or {}
            if entry.get("manager") != CONTROLLER and "f:spec" in fields:
                foreign_field_sets.append(fields)
        restored = f'"{MIRROR_LABEL}"' in last_applied or any(
            f"f:{MIRROR_LABEL}" in fields.get("f:metadata", {}).get("f:labels", {}) for fields in foreign_field_sets
        )
        return cls(
            key=resource.ref(kind),
            uid=resource.uid,
            generation=resource.metadata.get("generation", 0),
            version=resource.version,
            labels=dict(resource.labels),
            spec=dict(resource.spec),
            status=dict(resource.status),
            applied=not restored and bool(last_applied or foreign_field_sets),
            restored=restored,
        )


@dataclass(frozen=True, slots=True)
class AwaitedObject:
    """A Kubernetes object that a gate or `wait-for` may name, reduced to what their conditions need."""

    key: ObjectRef
    version: str
    """The `resourceVersion`."""
    observed_state: ObservedState
    """The state against which conditions are judged."""
    uid: str = ""
    waiting_generation: int = 0
    """Of a workload whose pods have `wait-for`: its `observedGeneration`, for which a revision, such as a
    ReplicaSet, exists. Else 0."""
    job: SeenJob | None = None
    """Of a Job: the details that `wait-for` needs. None for other kinds."""
    template: Template | None = None
    """The pod template of a Job, or of a workload whose pods have `wait-for`."""

    @classmethod
    def of(cls, kind: str, body: Mapping[str, Any]) -> AwaitedObject:
        """Build an `AwaitedObject` from its JSON in the API."""
        # Only the metadata has a known form: `kind` may be any kind that the administrator has allowed for gates.
        subject = KubeObject({"metadata": body.get("metadata")})
        key = subject.ref(kind)
        if kind == "Job":
            job = SeenJob.of(body)
            return cls(
                key, subject.version, job.known.observed_state, subject.uid, job=job, template=Template.of(kind, body)
            )
        generation = 0
        template = None
        if kind in REPLICATED and Annotation.WAIT_FOR in template_of(kind, body).annotations:
            generation = KubeObject(body).count("observedGeneration")
            template = Template.of(kind, body)
        return cls(key, subject.version, awaited_state(kind, body), subject.uid, generation, template=template)


@dataclass(frozen=True, slots=True)
class Namespace:
    """A Kubernetes namespace, with the labels and annotations that concern Konductor."""

    key: str
    """The namespace's name."""
    uid: str
    """Tells the namespace apart from an earlier or later one of the same name."""
    version: str
    labels: Mapping[str, str]
    is_terminating: bool
    """True if the namespace is being deleted, so that nothing can be created in it."""
    gates_from: str | None
    """The annotation that lists the namespaces whose gates may refer to this one. None if it is absent."""
    shared_with: str = ""
    """The annotation that invites other namespaces to use this one's objects."""
    guests: frozenset[str] = frozenset()
    """The other namespaces that `shared_with` names."""

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Namespace:
        """Build a `Namespace` from its JSON in the API."""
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


class Table[K: Hashable, V]:
    """A dictionary of cached objects that calls event handlers when an entry changes."""

    def __init__(self) -> None:
        self.items: dict[K, V] = {}
        self.event_handlers: list[Callable[[K, V | None, V | None], None]] = []
        """Called after each change with the key, the old object and the new one. None stands for an absent object. The
        handlers run in the event loop, and must not block."""

    @contextmanager
    def followed_by(self, handler: Callable[[K, V | None, V | None], None]) -> Iterator[None]:
        """Call `handler` for each present object as if it had just been added, then for each change in the block."""
        for key, value in tuple(self.items.items()):
            notify([handler], key, None, value)
        self.event_handlers.append(handler)
        try:
            yield
        finally:
            self.event_handlers.remove(handler)

    def put(self, key: K, value: V | None, *, silently: bool = False) -> None:
        """Store an object, or remove it if `value` is None. With `silently`, no event handler is called."""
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
        """Store the object from a reply of the API, unless the entry has changed since the request was sent.

        `earlier` is the entry from before the request. A watch can overtake a reply. If the older reply then replaced
        the watch's newer object, no later event would repair that.
        """
        if self.items.get(key) is earlier:
            self.put(key, value, silently=silently)

    def replace(self, earlier: Mapping[K, V], listed: Mapping[K, V]) -> int:
        """Apply a complete list and return the number of changes.

        `earlier` is a copy of the items from before the list was requested. Items that have changed since then are
        newer than the list and stay.
        """
        change_count = 0
        for key in earlier.keys() | listed.keys():
            is_untouched = self.items.get(key) is earlier.get(key)
            if is_untouched and earlier.get(key) != listed.get(key):
                self.put(key, listed.get(key))
                change_count += 1
        return change_count


class Resources(Table[ObjectRef, Resource]):
    """The table of Konductor's custom resources."""

    def __init__(self) -> None:
        super().__init__()
        self.counts: Counter[str] = Counter()
        """The number of resources in each namespace that has any."""

    def put(self, key: ObjectRef, value: Resource | None, *, silently: bool = False) -> None:
        """Update `counts`, and store or remove the resource as `Table.put` does."""
        self.counts[key.namespace] += (value is not None) - (key in self.items)
        if not self.counts[key.namespace]:
            del self.counts[key.namespace]
        super().put(key, value, silently=silently)


class Pods(Table[ObjectRef, Pod]):
    """The table of the pods that concern Konductor."""

    def __init__(self) -> None:
        super().__init__()
        self.standalone: Counter[str] = Counter()
        """For each namespace that has any, the number of pods that use Konductor without needing a resource."""

    def put(self, key: ObjectRef, value: Pod | None, *, silently: bool = False) -> None:
        """Update `standalone`, and store or remove the pod as `Table.put` does."""
        self.standalone[key.namespace] += _is_standalone(value) - _is_standalone(self.items.get(key))
        if not self.standalone[key.namespace]:
            del self.standalone[key.namespace]
        super().put(key, value, silently=silently)


def _is_standalone(pod: Pod | None) -> bool:
    """Return whether a pod uses Konductor in a way that needs no resource: it has `wait-for`, or names a run.

    An awaited Job may have no other annotation than its run. Like any annotated pod, its pod cannot start without the
    namespace's connection Secret.
    """
    if pod is None or not pod.labelled:
        return False
    return Annotation.WAIT_FOR in pod.annotations or Annotation.RUN in pod.annotations


class Namespaces(Table[str, Namespace]):
    """The table of namespaces."""

    def __init__(self) -> None:
        super().__init__()
        self.invitations: Counter[str] = Counter()
        """For each guest namespace, the number of namespaces that are shared with it."""

    def put(self, key: str, value: Namespace | None, *, silently: bool = False) -> None:
        """Update `invitations`, and store or remove the namespace as `Table.put` does."""
        self.invitations -= Counter(self.items[key].guests if key in self.items else ())
        self.invitations.update(value.guests if value else ())
        super().put(key, value, silently=silently)


@dataclass(slots=True)
class ClusterCache:
    """All tables of one replica, and the questions that the controller's parts ask of them."""

    resources: Resources = field(default_factory=Resources)
    pods: Pods = field(default_factory=Pods)
    workloads: Table[ObjectRef, AwaitedObject] = field(default_factory=Table)
    """The objects that conditions may name. Only namespaces that matter are watched: those that undecided gates and
    waiting pods name, and those in which Jobs, or the pods that wait for them, have a run."""
    namespaces: Namespaces = field(default_factory=Namespaces)
    synced: bool = False
    """True once everything has been listed, and the watches report all changes."""

    @property
    def installation(self) -> str:
        """The ID of this cluster: the UID of `kube-system`. It is "unknown" until the namespaces are listed."""
        namespace = self.namespaces.items.get(ID_NAMESPACE)
        return namespace.uid if namespace else "unknown"

    def has_connected_pod(self, before_ms: int, namespace: str = "") -> bool:
        """Return whether a pod with a connection to Redis was created before `before_ms`, and has not ended.

        An empty `namespace` means all namespaces.
        """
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
        """Return the names of the namespaces that use Konductor, as `is_in_use` defines it."""
        return {name for name in self.namespaces.items if self.is_in_use(name, label)}

    def is_in_use(self, namespace: str, label: str) -> bool:
        """Return whether a namespace uses Konductor. A missing or terminating namespace does not.

        A namespace does if it has a resource of Konductor, or if its label `label` is "true". Unless that label is
        "false", it also does if it is shared, is the guest of a shared namespace, or has a pod with `wait-for` or a
        run.
        """
        cached = self.namespaces.items.get(namespace)
        if cached is None or cached.is_terminating:
            return False
        label_value = cached.labels.get(label)
        if namespace in self.resources.counts or label_value in TRUE:
            return True
        is_sharing = bool(cached.shared_with) or namespace in self.namespaces.invitations
        is_needed = is_sharing or namespace in self.pods.standalone
        return is_needed and label_value not in FALSE

    def is_shared(self, namespace: str) -> bool:
        """Return whether a namespace invites other namespaces to use its objects."""
        return namespace in self.namespaces.items and bool(self.namespaces.items[namespace].guests)

    def invites(self, host: str, guest: str) -> bool:
        """Return whether pods in `guest` may use the objects of `host`: the same namespace, or one shared with them."""
        return host == guest or (host in self.namespaces.items and guest in self.namespaces.items[host].guests)

    def is_terminating(self, namespace: str) -> bool:
        """Return whether a namespace is being deleted or does not exist."""
        cached = self.namespaces.items.get(namespace)
        return cached is None or cached.is_terminating

    def pods_of(self, namespace: str) -> Iterator[Pod]:
        """Yield the pods of a namespace."""
        return (pod for key, pod in self.pods.items.items() if key.namespace == namespace)
