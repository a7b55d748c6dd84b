"""Redis in the cluster of a kubeconfig's context, found and reached through kubectl.

The controller gives each namespace that uses Konductor a Secret with the URL of Redis. kubectl reads that Secret, and
forwards a local port to that Redis. So every way to log in that kubectl supports works.
Each call names the context: another program may change the current one while koncli runs.
"""

import json
import socket
from base64 import b64decode
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from koncli.cluster.kubectl import Forward, KubectlError, output_of
from koncli.output.formats import message
from konductor_core.errors import InvalidInput, Unavailable, quoted
from konductor_core.pods.annotations import (
    CA_KEY,
    CONNECTION_SECRET,
    ENABLED_LABEL,
    MIN_REPLICAS_KEY,
    REDIS_SERVICE,
    SENTINEL_KEYS,
    SYSTEM_NAMESPACE,
    TRUE,
    URL_KEY,
)
from konductor_core.settings.connection import ALLOW_EVICTION_KEY
from konductor_core.settings.redis_url import parse_redis_url
from konductor_core.values.installation import FOREIGN_REDIS, ID_NAMESPACE
from konductor_core.values.kubeconfig import find_context
from konductor_core.values.names import check_count

if TYPE_CHECKING:
    from collections.abc import Mapping

    from koncli.flags import Flags
    from konductor_core.settings.config import Settings
    from konductor_core.values.shapes import Json

__all__ = ["Claim", "Cluster", "Deployment", "find_cluster"]

_KUBECTL_ERROR_PREFIXES: Final = (
    "Error from server",
    "error: ",
    "Unable to connect to the server",
    "The connection to the server",
)
"""The beginnings of kubectl's own errors. Login programs print theirs before them."""
_LIST_TIMEOUT_S: Final = 60
"""How long the API server may take for one page of a list of the whole cluster."""
_REDIS_PODS: Final = tuple(f"{REDIS_SERVICE}-{number}" for number in range(3))
"""The pods of the chart's Redis. With three of them, each has a Service of its name."""
_REMEDIES: Final = (
    (
        f'secrets "{CONNECTION_SECRET}" is forbidden',
        f"the ClusterRole {CONNECTION_SECRET}, bound in that namespace, grants this",
    ),
    *((f'"{pod}" is forbidden', f"the Role {REDIS_SERVICE}-portforward grants this") for pod in _REDIS_PODS),
    ("forbidden", "an administrator of the cluster can grant this"),
)
"""Pairs of a part of kubectl's error about missing rights, and its remedy. The first match counts."""


def find_cluster(flags: Flags, settings: Settings, env: Mapping[str, str]) -> Cluster | None:
    """Return the cluster of kubeconfig's context, or None without one. In a pod, only a named context counts."""
    options = {"kubeconfig": flags.kubeconfig, "context": flags.context}
    is_named = any(options.values()) or settings.context is not None
    if env.get("KUBERNETES_SERVICE_HOST") and not is_named:
        return None
    context = find_context(env, settings.context)
    if context is None and is_named:
        wanted = quoted(settings.context) if settings.context else "that is the current one"
        hint = "kubectl config get-contexts lists them; if the Redis is in no cluster, name that with --redis-url"
        raise InvalidInput(f"kubeconfig has no context {wanted}", hint=hint)
    if context is None:
        return None
    shown_options = "".join(f" --{name} {value}" for name, value in options.items() if value)
    return Cluster(context.name, env, settings.connect_timeout_ms, options=shown_options, is_named=is_named)


class Located(NamedTuple):
    """The settings with the Redis that was found, and a line that names it."""

    settings: Settings
    notice: str


class Deployment(NamedTuple):
    """One of Konductor's own Deployments, with the numbers of its pods."""

    namespace: str
    name: str
    ready: int
    wanted: int
    metadata: Json


class Claim(NamedTuple):
    """A PersistentVolumeClaim. Its `storage_class` is empty until the cluster has a default one."""

    namespace: str
    name: str
    storage_class: str


class Cluster:
    """The cluster of one kubeconfig context. It is also the `Route` of connections to Redis: it forwards their ports.

    `options` are the user's `--context` and `--kubeconfig`, for the kubectl commands that messages suggest. `is_named`
    says that the user chose the context. Redis must then be in this cluster; otherwise a namespace without a Secret
    uses the default Redis URL.
    """

    def __init__(
        self, context: str, env: Mapping[str, str], timeout_ms: int, *, options: str = "", is_named: bool = False
    ) -> None:
        self.context = context
        self.has_redis = False
        """True once Redis was found by a Secret of the cluster."""
        self.lacks_secret = False
        """True once a namespace was found to have no connection Secret."""
        self.remedy = ""
        """What to suggest if Redis (the cluster's, or else the default one) cannot be reached."""
        self.shown_kubectl = f"kubectl{options}"
        """The beginning of a command for this cluster, in a message."""
        self.system_namespace = SYSTEM_NAMESPACE
        """The namespace in which the controller is expected."""
        self._is_named = is_named
        self._env = env
        self._timeout = timeout_ms / 1000
        self._kubectl = ("kubectl", f"--context={context}", f"--request-timeout={timeout_ms}ms")
        self._forwards: dict[tuple[str, int], Forward] = {}
        """The port-forwards, by the host and port in the cluster."""

    def connect(self, settings: Settings, shown: str) -> Located:
        """Return the settings with the Redis of their namespace.

        `shown` are the objects that the user asked for, as arguments of `kubectl get`. Raises `Unavailable`.
        """
        namespace = settings.namespace
        try:
            content = self._read_secret(namespace)
            if content is None:
                return self._without_secret(settings)
            connected = self._with_secret(settings, content)
            self.has_redis = True
            hosts = connected.redis.hosts
            redis_namespace = self._start_forward(*hosts[0]) if hosts else ""
            if redis_namespace:
                connected = connected._replace(
                    route=self, url_from=f"{connected.url_from}, through kubectl port-forward"
                )
                self.remedy = f"is it running? see {self.shown_kubectl} -n {redis_namespace} get pods"
                host, _port = hosts[0]
                if host.startswith(REDIS_SERVICE):  # the chart's Redis, which runs beside the controller
                    self.system_namespace = redis_namespace
        except KubectlError as error:
            raise self._failure(str(error), f"{self.shown_kubectl} -n {namespace} get {shown} -o yaml") from None
        return Located(connected, f"context {self.context}, namespace {namespace}")

    def namespaces(self) -> list[str] | None:
        """Return the namespaces with Konductor's label or objects, or None if the user may list neither."""
        by_label = ("namespaces", f"--selector={ENABLED_LABEL} in ({','.join(TRUE)})", "--output=name")
        by_objects = ("konductor", "--all-namespaces", "--output=jsonpath={.items[*].metadata.namespace}")
        answers = []
        for arguments in (by_label, by_objects):
            with suppress(KubectlError):
                answers.append(output_of((*self._kubectl, "get", *arguments), self._env))
        if not answers:
            return None
        words = " ".join(answers).split()  # "namespace/etl" from the first query, "etl" from the second
        return sorted({word.rpartition("/")[2] for word in words})

    def deployments(self) -> list[Deployment] | None:
        """Return the controller and the webhook, as far as they are installed; None if the user may not see that."""
        query = ("deployments", "--selector=app.kubernetes.io/name=konductor")
        bodies = self.get(self.system_namespace, *query, "--all-namespaces").get("items")
        if bodies is None:  # the user may not list all namespaces, but perhaps the installation's own
            bodies = self.get(self.system_namespace, *query).get("items")
            if not bodies:  # unknown rather than "not installed": they may be in another namespace
                return None
        return [
            Deployment(
                meta["namespace"], meta["name"], body["status"].get("readyReplicas", 0), body["spec"]["replicas"], meta
            )
            for body in bodies
            if (meta := body["metadata"])
        ]

    def unbound_claims(self) -> list[Claim]:
        """Return the PersistentVolumeClaims of Redis that have no volume; none if the user may not see them."""
        query = ("persistentvolumeclaims", "--all-namespaces", "--selector=app.kubernetes.io/name=konductor")
        return [
            Claim(body["metadata"]["namespace"], body["metadata"]["name"], body["spec"].get("storageClassName") or "")
            for body in self.get("default", *query).get("items", ())
            if body["status"].get("phase") == "Pending"
        ]

    def get(self, namespace: str, *words: str) -> dict[str, Any]:
        """Return the JSON of `kubectl get WORDS`; {} if kubectl fails, as for a missing or forbidden resource."""
        try:
            return dict(
                json.loads(output_of((*self._kubectl, "get", "-n", namespace, "-o", "json", *words), self._env))
            )
        except KubectlError, ValueError:
            return {}

    def get_all(self, *words: str) -> tuple[list[Json], str]:
        """Return the objects of `kubectl get WORDS`, and kubectl's error if the list is incomplete, else "".

        If only some of several kinds are forbidden, the objects of the others are returned.
        """
        command = ("kubectl", f"--context={self.context}", f"--request-timeout={_LIST_TIMEOUT_S}s", "get", "-o", "json")
        try:
            output, cause = output_of((*command, *words), self._env), ""
        except KubectlError as error:
            lines = [line for line in error.messages.splitlines() if line.startswith(_KUBECTL_ERROR_PREFIXES)]
            output, cause = error.output, "; ".join(lines) or str(error).strip() or "kubectl has failed"
        try:
            return list(json.loads(output)["items"]), cause
        except ValueError, KeyError, TypeError:
            return [], cause or "kubectl's answer is no list"

    def installation(self) -> str:
        """Return the ID of this cluster, which is the uid of `ID_NAMESPACE`; "" if the user may not read it."""
        try:
            return str(self._get_raw(f"/api/v1/namespaces/{ID_NAMESPACE}")["metadata"]["uid"])
        except KubectlError, ValueError, KeyError:
            return ""

    def refusal(self) -> str:
        """Return why a controller may not use its Redis, from its latest Event; "" if the user sees no such Event.

        For example, the Redis may belong to the installation of another cluster.
        """
        try:
            events = self._get_raw(f"/api/v1/events?fieldSelector=reason%3D{FOREIGN_REDIS}")["items"]
        except KubectlError, ValueError, KeyError:
            return ""
        reports = [(event.get("lastTimestamp") or "", event["message"]) for event in events]
        _timestamp, latest_message = max(reports, default=("", ""))
        return latest_message

    def _get_raw(self, path: str) -> Any:  # noqa: ANN401 - JSON
        return json.loads(output_of((*self._kubectl, "get", "--raw", path), self._env))

    def _start_forward(self, host: str, port: int) -> str:
        """Start the forward to a host in the cluster and return its namespace; return "" for any other host.

        Raises `KubectlError` if the user may not forward the port. Other failures are ignored, because they may be
        transient, as when the pod restarts: the first connection tries again.
        """
        target = _forward_target(host)
        if target is None:
            return ""
        try:
            self.address(host, port)
        except KubectlError as error:
            if "forbidden" in str(error):
                raise
        return target[0]

    def address(self, host: str, port: int) -> tuple[str, int]:
        """Return the local end of a port-forward for a host in the cluster, and another host as it is."""
        forward = self._forwards.get((host, port))
        if forward is None:
            target = _forward_target(host) or self._pod_at(host)
            if target is None:
                return host, port
            command = (*self._kubectl, "port-forward", "--address=127.0.0.1", "-n", *target, f":{port}")
            forward = self._forwards.setdefault((host, port), Forward(command, self._env, 2 * self._timeout))
        return "127.0.0.1", forward.port()

    def renew(self, host: str, port: int) -> bool:
        """End a port-forward that got no answer, so that its next use starts it again; return whether it was ended."""
        forward = self._forwards.get((host, port))
        return forward is not None and forward.renew()

    def close(self) -> None:
        """End all forwards."""
        for forward in list(self._forwards.values()):
            forward.close()

    def _pod_at(self, address: str) -> tuple[str, str] | None:
        """Return the namespace and pod with an IP address that a Sentinel or cluster node has named, else None.

        The pod is looked for in the namespace of the first forward. Raises `KubectlError` if none has the address.
        """
        first_forward = next(iter(self._forwards), None)
        if first_forward is None or not _is_ip_address(address):
            return None
        first_host, _port = first_forward
        target = _forward_target(first_host)
        if target is None:
            return None
        namespace, _resource = target
        selector = f"--field-selector=status.podIP={address}"
        command = (*self._kubectl, "get", "pods", "-n", namespace, selector, "-o", "name")
        pod = output_of(command, self._env).strip()
        if not pod:
            raise KubectlError(f"no pod of namespace {namespace} has the address {address}")
        return namespace, pod

    def _without_secret(self, settings: Settings) -> Located:
        """Return the settings for the default Redis URL, because the namespace has no Secret.

        Raises `Unavailable` if the user has named the context, or Redis was found in this cluster before.
        """
        namespace = settings.namespace
        self.lacks_secret = True
        missing = f"context {self.context} has no Secret {CONNECTION_SECRET} in namespace {namespace}"
        remedy = f"run {self.shown_kubectl} label namespace {namespace} {ENABLED_LABEL}=true"
        if self._is_named or self.has_redis:  # another Redis would show other objects of the same names
            raise Unavailable(missing, hint=f"choose another namespace with -n, or {remedy}")
        self.remedy = f"{missing}: choose another with -n, or {remedy}"
        return Located(settings._replace(url_from=f"the default: {missing}"), f"{settings.redis.display}: {missing}")

    def _with_secret(self, settings: Settings, content: Mapping[str, str]) -> Settings:
        """Return the settings with the connection of a Secret. It replaces all that is set about Redis.

        Raises `Unavailable` for a Secret without a valid connection.
        """
        what = f"the Secret {CONNECTION_SECRET} of context {self.context}"
        try:
            url = parse_redis_url(content.get(URL_KEY, ""), f"{URL_KEY} in {what}").url
            replicas = None
            if MIN_REPLICAS_KEY in content:
                replicas = check_count(int(content[MIN_REPLICAS_KEY]), f"{MIN_REPLICAS_KEY} in {what}", 0)
        except (InvalidInput, ValueError) as error:
            hint = "delete the Secret, and the controller creates it again"
            raise Unavailable(str(error), hint=hint) from None
        username, password = map(content.get, SENTINEL_KEYS)
        return settings._replace(
            sentinel_username=username if password else settings.sentinel_username,
            sentinel_password=password or settings.sentinel_password,
            redis_url=url,
            url_from=what,
            redis_username=None,
            redis_password=None,
            redis_password_file=None,
            redis_ca=content.get(CA_KEY),
            redis_ca_file=None,
            min_replicas=settings.min_replicas or (settings.min_replicas if replicas is None else replicas),
            allow_eviction=settings.allow_eviction or content.get(ALLOW_EVICTION_KEY) == "true",
        )

    def _read_secret(self, namespace: str) -> dict[str, str] | None:
        """Return the content of a namespace's Secret, or None if there is none."""
        # --raw saves requests: without it, kubectl first asks the API server which kinds of resources there are.
        command = (*self._kubectl, "get", "--raw", f"/api/v1/namespaces/{namespace}/secrets/{CONNECTION_SECRET}")
        try:
            try:
                text = output_of(command, self._env)
            except KubectlError as error:
                if not error.is_late:
                    raise
                # An interactive login may have used up the request's timeout. The user is logged in now: try again.
                text = output_of(command, self._env)
        except KubectlError as error:
            if "(NotFound)" in str(error):
                return None
            raise
        try:
            data = json.loads(text).get("data") or {}
            return {name: b64decode(value).decode() for name, value in data.items()}
        except ValueError, AttributeError, TypeError:
            raise KubectlError("the API server's answer is no Secret") from None

    def _failure(self, text: str, get_command: str) -> Unavailable:
        """Return the error for the `text` that kubectl printed, and show what a login program printed before it.

        `get_command` is a kubectl command that shows the objects that the user asked for.
        """
        lines = text.strip().splitlines() or ["kubectl has failed without a message"]
        error_index = next((number for number, line in enumerate(lines) if line.startswith(_KUBECTL_ERROR_PREFIXES)), 0)
        for line in lines[:error_index]:
            message(line)
        cause = lines[error_index].removeprefix("error: ")
        remedy = next((remedy for part, remedy in _REMEDIES if part in cause), None)
        if remedy:
            hint = f"{remedy}; {get_command} shows the same status"
        else:
            hint = "kubectl must work with this context; --redis-url or KONDUCTOR_REDIS_URL name another Redis"
        return Unavailable(f"context {self.context}: {cause}", hint=hint)


def _forward_target(host: str) -> tuple[str, str] | None:
    """Return the namespace and the pod or Service of a host name in a cluster, or None for any other host.

    Such names are `service.namespace.svc` and `pod.service.namespace.svc`, perhaps with the cluster's domain. A name of
    two labels counts as `service.namespace` if it does not resolve on this machine.
    """
    labels = host.split(".")
    if labels[3:4] == ["svc"]:
        return labels[2], f"pod/{labels[0]}"
    is_service = labels[2:3] == ["svc"] or (len(labels) == 2 and not _resolves_locally(host))
    if not is_service:
        return None
    name, namespace = labels[:2]
    # Forward to the chart's Redis by the name of its pod. The chart's Role allows only that: for a Service, kubectl
    # would need further rights to find the pods.
    if name in _REDIS_PODS:
        return namespace, f"pod/{name}"
    return namespace, f"pod/{name}-0" if name == REDIS_SERVICE else f"service/{name}"


def _resolves_locally(host: str) -> bool:
    try:
        return bool(socket.getaddrinfo(host, None))
    except OSError:
        return False


def _is_ip_address(host: str) -> bool:
    """Return whether a host is an IP address."""
    for family in (socket.AF_INET, socket.AF_INET6):
        try:
            return bool(socket.inet_pton(family, host))
        except OSError:
            continue
    return False
