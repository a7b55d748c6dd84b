"""The calls of the Kubernetes API that Konductor makes. They return JSON, and have an exception for each refusal.

`kube_http.py` sends them to a cluster. This module needs no other package, so that `koncli local run` can answer the
controller's calls from memory.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.errors import KonductorError
from konductor_core.values.api_kinds import ApiKind
from konductor_core.values.identity import GROUP, Kind

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Collection, Sequence

    from konductor_core.values.identity import ObjectRef

__all__ = [
    "GONE",
    "PAGE",
    "TIMEOUT",
    "ApiError",
    "ApiUnavailable",
    "Conflict",
    "Forbidden",
    "Invalid",
    "KubernetesClient",
    "ObjectMissing",
    "RbacRule",
    "Scope",
    "ServedKind",
    "api_version",
    "resource_of",
    "rule_for",
    "rules",
]


PAGE: Final = 100
"""Items in one page of a list. Whole pods are often 10 KB of JSON, and take ten times that in memory."""
TIMEOUT: Final = 20.0
"""Seconds for one attempt of a call."""
GONE: Final = 410
"""HTTP status for a version, or a position in a list, that the server no longer has."""

_ADMISSION: Final = "admissionregistration.k8s.io"
RESOURCES: Final[Mapping[str, tuple[str, str]]] = {
    "ConfigMap": ("", "configmaps"),
    "Event": ("", "events"),
    "LimitRange": ("", "limitranges"),
    "Namespace": ("", "namespaces"),
    "Node": ("", "nodes"),
    "Pod": ("", "pods"),
    "ResourceQuota": ("", "resourcequotas"),
    "Secret": ("", "secrets"),
    "Service": ("", "services"),
    "EndpointSlice": ("discovery.k8s.io", "endpointslices"),
    "ControllerRevision": ("apps", "controllerrevisions"),
    "ReplicaSet": ("apps", "replicasets"),
    "DaemonSet": ("apps", "daemonsets"),
    "Deployment": ("apps", "deployments"),
    "StatefulSet": ("apps", "statefulsets"),
    "Job": ("batch", "jobs"),
    "CronJob": ("batch", "cronjobs"),
    "NetworkPolicy": ("networking.k8s.io", "networkpolicies"),
    "MutatingWebhookConfiguration": (_ADMISSION, "mutatingwebhookconfigurations"),
    "ValidatingWebhookConfiguration": (_ADMISSION, "validatingwebhookconfigurations"),
    "WaitRecord": (GROUP, "waitrecords"),
    **{kind: (GROUP, kind.plural) for kind in Kind},
}
"""The API group and the plural name of each known kind; all have the version v1.

Callers name any other kind as `PLURAL.VERSION.GROUP`.
"""


class ApiError(KonductorError):
    """The Kubernetes API refused a call. `status` is the HTTP status, or 0 without an answer."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status
        self.retry_after = 0.0
        """The seconds that the server has asked to wait before the next attempt."""

    @property
    def is_refusal(self) -> bool:
        """False for an outage of the API. A 500 is a refusal: that is the answer if an admission webhook is down."""
        return not isinstance(self, ApiUnavailable) or self.status == HTTPStatus.INTERNAL_SERVER_ERROR


class ObjectMissing(ApiError):  # noqa: N818 - the short names read best
    """The object or its namespace does not exist. A kind that the API does not serve is a plain `ApiError`."""


class Conflict(ApiError):  # noqa: N818
    """The object exists already, or has changed since the caller read it."""


class Invalid(ApiError):  # noqa: N818
    """The API server's schema or validation refuses the document."""


class Forbidden(ApiError):  # noqa: N818
    """RBAC, a quota or admission refuses the call, or the namespace is being deleted."""


class ApiUnavailable(ApiError):  # noqa: N818
    """The API did not answer, or asked to retry later."""


class RbacRule(NamedTuple):
    """One permission of RBAC: a verb on a resource (`barriers`, `barriers/status`) of an API group."""

    verb: str
    group: str
    resource: str


def rules(verbs: str, *kinds: str, part: str = "") -> frozenset[RbacRule]:
    """Return the rules for these verbs, separated by spaces, on these kinds or on their subresource `part`."""
    return frozenset(rule_for(verb, kind, part) for verb in verbs.split() for kind in kinds)


def api_version(kind: str) -> str:
    """Return the `apiVersion` of one of the `RESOURCES`."""
    group, _ = RESOURCES[kind]
    return f"{group}/v1" if group else "v1"


def resource_of(kind: str) -> ApiKind:
    """Return the plural name, the version and the API group of a kind."""
    if kind not in RESOURCES:
        return ApiKind.parse(kind)
    group, plural = RESOURCES[kind]
    return ApiKind(plural, "v1", group)


def rule_for(verb: str, kind: str, part: str = "") -> RbacRule:
    """Return the rule for a verb on a kind, or on its subresource `part`."""
    plural, _, group = resource_of(kind)
    return RbacRule(verb, group, f"{plural}/{part}" if part else plural)


class ServedKind(NamedTuple):
    """One version of a kind that the API serves."""

    resource: ApiKind
    names: frozenset[str]
    """All names that kubectl takes for the kind, in lower case."""
    is_namespaced: bool


class Scope(NamedTuple):
    """The objects that a list or a watch covers."""

    kind: str
    namespace: str = ""
    """Empty for all namespaces."""
    labels: str = ""
    """A label selector, as kubectl takes it."""
    fields: str = ""
    """A field selector, as kubectl takes it."""

    @property
    def query(self) -> dict[str, str]:
        """The selectors as parameters of a request."""
        selectors = {"labelSelector": self.labels, "fieldSelector": self.fields}
        return {name: selector for name, selector in selectors.items() if selector}


class KubernetesClient(ABC):
    """The calls of the Kubernetes API. Every method raises `ApiError`."""

    @abstractmethod
    async def discover(self, groups: Collection[str]) -> dict[str, Sequence[ServedKind]]:
        """Return the kinds of each API group, preferred versions first. A group that does not answer is left out."""

    @abstractmethod
    def watch(self, scope: Scope, version: str) -> AsyncGenerator[tuple[str, dict[str, Any]]]:
        """Yield the type and the object of each change after the `resourceVersion` `version`, until the watch ends.

        A change of the type `BOOKMARK` has nothing but a newer version. An `ApiError` with the status `GONE` means that
        the server no longer knows the version. Close the generator to end the watch.
        """

    async def get(self, ref: ObjectRef, *, within: float = TIMEOUT) -> dict[str, Any] | None:
        """Return an object, or None if it does not exist. `within` is the timeout in seconds."""
        try:
            return await self._call("get", ref.kind, ref.namespace, ref.name, within=within)
        except ObjectMissing:
            return None

    async def has_any(self, kind: str) -> bool:
        """Return whether the API has any object of a kind."""
        page = await self._call("list", kind, query={"limit": "1"})
        return bool(page.get("items"))

    async def list[T](self, kind: str, make: Callable[[Mapping[str, Any]], T]) -> list[T]:
        """Return `make(object)` for every object of a kind in all namespaces."""
        items, _ = await self.snapshot(Scope(kind), make)
        return list(items)

    async def snapshot[T](self, scope: Scope, make: Callable[[Mapping[str, Any]], T]) -> tuple[Sequence[T], str]:
        """Return `make(object)` for every object of a scope, and the `resourceVersion` from which a watch continues.

        Lists are read in pages, so that thousands of whole objects are never in memory together.
        """
        items: list[T] = []
        continue_token = ""
        while True:
            query = {**scope.query, "limit": str(PAGE)}
            if continue_token:
                query["continue"] = continue_token
            try:
                page = await self._call("list", scope.kind, scope.namespace, query=query)
            except ApiError as error:
                if error.status != GONE:
                    raise
                items, continue_token = [], ""  # the list expired between two pages: start again
                continue
            items += map(make, page.get("items") or [])
            metadata = page.get("metadata") or {}
            continue_token = metadata.get("continue") or ""
            if not continue_token:
                return items, metadata.get("resourceVersion", "")

    async def create(
        self,
        ref: ObjectRef,
        content: Mapping[str, Any],
        labels: Mapping[str, str] | None = None,
        annotations: Mapping[str, str] | None = None,
        *,
        owner: Mapping[str, str] | None = None,
        is_strict: bool = False,
    ) -> dict[str, Any]:
        """Create an object with the top-level fields `content`, and return it. Raises `Conflict` if the name is taken.

        `owner` is an owner reference. With `is_strict`, the server refuses a field that its schema lacks, instead of
        dropping the field.
        """
        metadata: dict[str, Any] = {"name": ref.name, "namespace": ref.namespace}
        if labels:
            metadata["labels"] = labels
        if annotations:
            metadata["annotations"] = annotations
        if owner:
            metadata["ownerReferences"] = [owner]
        document = {"apiVersion": api_version(ref.kind), "kind": str(ref.kind), "metadata": metadata}
        query = {"fieldValidation": "Strict"} if is_strict else {}
        return await self._call("create", ref.kind, ref.namespace, body={**document, **content}, query=query)

    async def patch(
        self, ref: ObjectRef, patch: Mapping[str, Any] | Sequence[Any], *, version: str = "", part: str = ""
    ) -> dict[str, Any]:
        """Apply a merge patch, or a JSON patch given as a list, and return the object.

        `version` is the `resourceVersion` for which a merge patch is made. A uid in the patch would not be enough: the
        server ignores it when it patches a status. `part` is a subresource such as `status`. Raises `ObjectMissing`,
        and `Conflict` if the object has changed.
        """
        if isinstance(patch, Mapping) and version:
            patch = {**patch, "metadata": {**patch.get("metadata", {}), "resourceVersion": version}}
        return await self._call("patch", ref.kind, ref.namespace, ref.name, part=part, body=patch)

    async def delete(self, ref: ObjectRef, uid: str, *, version: str = "") -> bool:
        """Delete an object with its grace period; return False if no object of that name has this uid and version."""
        preconditions = {"uid": uid, "resourceVersion": version} if version else {"uid": uid}
        try:
            await self._call("delete", ref.kind, ref.namespace, ref.name, body={"preconditions": preconditions})
        except ObjectMissing, Conflict:
            return False
        return True

    @abstractmethod
    async def _call(
        self,
        verb: str,
        kind: str,
        namespace: str = "",
        name: str = "",
        *,
        part: str = "",
        body: Any = None,  # noqa: ANN401 - JSON
        query: Mapping[str, str] | None = None,
        within: float = TIMEOUT,
    ) -> dict[str, Any]:
        """Make one call and return the document of its answer. `part` is a subresource such as `status`."""
