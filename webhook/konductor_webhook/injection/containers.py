"""The containers that Konductor adds to a pod.

All run `konductor-sidecar` as the same user, under the `restricted` pod security standard. They share an in-memory
volume for deadlines, grants and the socket of the API.
"""

from __future__ import annotations

import hashlib
import re
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final, Literal

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import (
    ACQUIRER,
    CONNECTION_DIRECTORY,
    CONNECTION_SECRET,
    INIT_DONE,
    KEEPER,
    RELEASER,
    RUN_DIRECTORY,
)
from konductor_core.pods.parsed_annotations import Arrive, AwaitedLatch
from konductor_core.pods.plan import LeaseStep, Plan
from konductor_core.values import amounts
from konductor_core.values.durations import to_text
from konductor_core.values.identity import Kind
from konductor_core.values.members import ACQUIRE_IN_KEEPER, HOLD_ROLE, RESTARTS_ALWAYS, PodRole
from konductor_core.values.names import LABEL_MAX
from konductor_core.values.quantities import Amount, milli
from konductor_core.values.shapes import items, mapping, named
from konductor_webhook.injection.environment import POD_VARIABLES
from konductor_webhook.injection.limits import Limits

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from konductor_core.pods.parsed_annotations import ParsedAnnotations, Target, WaitMode
    from konductor_core.values.shapes import Json

__all__ = [
    "FILES",
    "FILES_MOUNT",
    "FILES_NAME",
    "PREFIX",
    "PROGRAM",
    "REGISTRY",
    "SLIM_IMAGE",
    "VOLUME",
    "VOLUME_NAME",
    "ContainerBuilder",
    "Defaults",
    "container_name",
    "resources_for",
    "token_mounts",
]

PROGRAM: Final = "konductor-sidecar"
PREFIX: Final = "konductor-"
"""Prefix for the names of added containers."""

VOLUME_NAME: Final = "konductor-run"
VOLUME: Final = {"name": VOLUME_NAME, "emptyDir": {"medium": "Memory", "sizeLimit": "4Mi"}}

FILES_NAME: Final = "konductor-files"
FILES: Final = {"name": FILES_NAME, "secret": {"secretName": CONNECTION_SECRET, "optional": True}}
"""The volume with the connection. It is updated when that changes; variables are not."""

FILES_MOUNT: Final = {"name": FILES_NAME, "mountPath": CONNECTION_DIRECTORY, "readOnly": True}

_API_ACCESS: Final = ("kube-api-access-", "/var/run/secrets/kubernetes.io/serviceaccount")
"""Name prefix and mount path of the volume with the token of a pod's ServiceAccount."""

_PROBE: Final = {
    "exec": {"command": [PROGRAM, "ready"]},
    "periodSeconds": 1,
    "timeoutSeconds": 5,
    "successThreshold": 1,
    "failureThreshold": 60,
}
_HOOK: Final = {"postStart": {"exec": {"command": [PROGRAM, "ready", "--wait"]}}}
"""Holds back the app of a pod without an acquire until the API listens. A probe would wait for its next period."""
_SIGNAL_HOOK: Final = {"postStart": {"exec": {"command": [PROGRAM, "--version", "await-handler"]}}}
"""Holds back the kubelet's SIGTERM until the keeper handles it.

A copied pod may have the image of an earlier release. That prints its version, where a new command would fail the hook.
"""

REGISTRY: Final = "ghcr.io/konductor"
"""The registry of Konductor's images; `make generate` copies it from the chart's `image.registry`."""
SLIM_IMAGE: Final = f"{REGISTRY}/konductor-slim"
"""The image of added containers, without a tag."""
RESOURCES: Final = (Amount("cpu", "10m", "500m"), Amount("memory", "32Mi", "128Mi"))


@dataclass(frozen=True, slots=True)
class Defaults:
    """The administrator's settings for added containers, and facts that are the same for many pods.

    A `run_as_user` of None leaves the user to the image or the platform. `redis_ports` are the ports of Redis, and
    `redis_service` is its name if only the cluster's DNS knows that.
    `namespace` is the metadata of the pod's namespace, empty if unknown, and `limits` has its limits for containers.
    `wait_mode` applies to pods that name none. `windows` names semaphores of the namespace that have a window.
    `connect` chooses the containers that get the connection in pods that name none. `pod_variables` are the variables
    without Konductor's prefix that containers get. `installation` is the ID of this cluster, empty if unknown.
    """

    image: str
    image_pull_policy: str = "IfNotPresent"
    resources: tuple[Amount, ...] = RESOURCES
    run_as_user: int | None = 65_532
    redis_ports: tuple[int, ...] = (6379,)
    redis_service: str = ""
    namespace: Json = field(default_factory=dict)
    limits: Limits = field(default_factory=Limits)
    wait_mode: WaitMode = "init"
    windows: frozenset[str] = frozenset()
    connect: Literal["all", "detected"] = "all"
    pod_variables: tuple[str, ...] = POD_VARIABLES
    installation: str = ""
    pull_secrets: tuple[str, ...] = ()
    """The names of Secrets in the pod's namespace with which the kubelet pulls `image`."""


def container_name(verb: str, each: Target) -> str:
    """Return the name of the container that does `verb` with the object.

    It ends with a hash if the object has a key, or if its name is long or has dots.
    """
    plain = f"{PREFIX}{verb}-{each.id}".replace("/", "-", 1)
    name = re.sub("[^a-z0-9]", "-", plain.lower())
    if name == plain and len(name) <= LABEL_MAX:
        return name
    digest = hashlib.sha256(each.target.encode()).hexdigest()[:8]
    return f"{name[: LABEL_MAX - len(digest) - 1].rstrip('-')}-{digest}"


@dataclass(frozen=True, slots=True)
class ContainerBuilder:
    """Creates the containers of one pod, each with `environment` and `resources`.

    A `user` of None leaves it to the image or the pod. `token` is that of `token_mounts`. An image without
    `is_current` may be of an earlier release, and gets none of the newer options. `app` has the names of the pod's own
    containers. `hold` is the holder of its hold, if it has one, and `role` its part in that. `grace_ms` is its
    termination grace period.
    """

    requested: ParsedAnnotations
    defaults: Defaults
    environment: Sequence[dict[str, Any]]
    resources: Sequence[Amount]
    user: int | None
    host_network: bool
    token: Sequence[Json] = ()
    is_current: bool = True
    app: Sequence[str] = ()
    hold: str = ""
    role: PodRole | None = None
    restarts_always: bool = False
    grace_ms: int = 0

    @property
    def hands_over(self) -> bool:
        """True if the keeper starts before the acquire, whose end then holds back the app: no hook or probe does."""
        return self.is_current and self.requested.keeper and bool(self.requested.acquires)

    def init_containers(self, plan: Plan) -> list[Json]:
        """Return the pod's own init containers with a container for each step of Konductor.

        Each container delays the pod by about a second. So adjacent waits share one, or the acquire does them.
        """
        containers: list[Json] = []
        waits: list[AwaitedLatch] = []
        for step in plan.init:
            if isinstance(step, AwaitedLatch):
                waits.append(step)
                continue
            if waits and not (step is LeaseStep.ACQUIRE and self.is_current):
                containers.append(self.wait(waits))
                waits = []
            if isinstance(step, LeaseStep):
                containers += self._for_leases(step, plan, waits)
            else:
                containers.append(self.arrive(step) if isinstance(step, Arrive) else step)
            waits = []
        return [*containers, self.wait(waits)] if waits else containers

    def _for_leases(self, step: LeaseStep, plan: Plan, waits: Sequence[AwaitedLatch]) -> list[Json]:
        if step is LeaseStep.END_INIT:
            return [self.end_init(plan)]
        acquire: list[Json] = [self.acquire(waits)] if step is LeaseStep.ACQUIRE else []
        keeper: list[Json] = [self.keeper(plan)] if self.requested.keeper else []
        return keeper + acquire if self.hands_over else acquire + keeper

    def wait(self, waits: Sequence[AwaitedLatch]) -> dict[str, Any]:
        """Return the container that waits for one object after the other. The first one names it."""
        args = []
        for wait in waits:
            args += [wait.id] if wait.timeout_ms is None else [wait.id, "--timeout", to_text(wait.timeout_ms)]
        return self._container(container_name("wait", waits[0]), "wait", *args)

    def arrive(self, arrive: Arrive) -> dict[str, Any]:
        """Return the container that arrives at one object as the pod starts."""
        return self._container(container_name("arrive", arrive), "arrive", arrive.id)

    def acquire(self, after: Sequence[AwaitedLatch] = ()) -> dict[str, Any]:
        """Return the container that acquires all permits, `after` these waits, and writes the grants to the volume."""
        requested = self.requested
        args = [amounts.named(each.kind, each.name, each.permits, each.key) for each in requested.acquires]
        if requested.ttl_ms is not None:
            args += ["--ttl", to_text(requested.ttl_ms)]
        if requested.acquire_timeout_ms is not None:
            args += ["--timeout", to_text(requested.acquire_timeout_ms)]
        if requested.priority:
            args += ["--priority", str(requested.priority)]
        if requested.acquire_namespace:
            args += ["--namespace", requested.acquire_namespace]
        if self.hold:
            args += ["--holder", self.hold, "--hold"]
        for wait in after:
            args += ["--after", wait.id, "forever" if wait.timeout_ms is None else to_text(wait.timeout_ms)]
        if self.hands_over:
            args += ["--hand-over"]
        container = self._container(ACQUIRER, "acquire", *args)
        container["env"] += self._acquire_variables()
        return container

    @property
    def _acquires_in_keeper(self) -> bool:
        """True if the keeper runs the acquire. One with the API does not: it answers while the pod waits."""
        return self.hands_over and not self.requested.api

    def _acquire_variables(self) -> list[dict[str, str]]:
        """Return the variables of the acquire. They are no options, because an image of 0.2.0 would refuse those."""
        variables = {}
        if self.role:
            variables[HOLD_ROLE] = str(self.role)
        if self.restarts_always and any(lock.kind is Kind.MUTEX for lock in self.requested.acquires):
            variables[RESTARTS_ALWAYS] = "true"
        if self._acquires_in_keeper:
            variables[ACQUIRE_IN_KEEPER] = "true"
        return [{"name": name, "value": value} for name, value in variables.items()]

    def keeper(self, plan: Plan) -> dict[str, Any]:
        """Return the native sidecar that renews the leases and serves the API."""
        args = ["--on-lost", self.requested.on_lost]
        start: Json = {"startupProbe": _PROBE}
        if self.hands_over:
            args, start = [*args, "--before-acquire"], {}
            # An older image loads all its modules for the hook, which the keeper's memory limit may not allow.
            if self.requested.image in {None, self.defaults.image}:
                start = {"lifecycle": _SIGNAL_HOOK}
            args += [f"--release-after={name}" for name in self.requested.releases_after(self.app)]
            if LeaseStep.END_INIT in plan.init:
                args += ["--init-grace", to_text(self.grace_ms)]
            if plan.releases_after_init:
                args += ["--release-after-init"]
        elif self.is_current:
            args, start = [*args, "--no-wait"], {"lifecycle": _HOOK}
        if self.requested.acquire_namespace:
            args += ["--namespace", self.requested.acquire_namespace]
        if self.requested.api:
            args += ["--api"]
            if self.host_network:  # other pods on the node can reach its loopback
                args += ["--no-loopback"]
        container = self._container(KEEPER, "keep", *args)
        if self._acquires_in_keeper:
            container["env"] += self._acquire_variables()
        return {**container, "restartPolicy": "Always", **start}

    def end_init(self, plan: Plan) -> dict[str, Any]:
        """Return the container that tells the keeper that the init containers under the leases have succeeded."""
        name = RELEASER if plan.releases_after_init else INIT_DONE
        options = [] if self.requested.on_lost == "continue" else ["--unless-lost"]
        return self._container(name, "end-init", *options)

    def idle(self) -> dict[str, Any]:
        """Return the container that stands in for work that is done."""
        return self._container(f"{PREFIX}done-before", "--version")

    def _container(self, name: str, *args: str) -> dict[str, Any]:
        requested, defaults = self.requested, self.defaults
        return {
            "name": name,
            "image": requested.image or defaults.image,
            "imagePullPolicy": requested.image_pull_policy or defaults.image_pull_policy,
            "command": [PROGRAM],
            "args": list(args),
            "env": list(self.environment),
            "resources": {
                "requests": {each.resource: each.request for each in self.resources},
                "limits": {each.resource: each.limit for each in self.resources},
            },
            "securityContext": self._security(),
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{"name": VOLUME_NAME, "mountPath": RUN_DIRECTORY}, FILES_MOUNT, *self.token],
        }

    def _security(self) -> dict[str, Any]:
        context: dict[str, Any] = {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "privileged": False,
            "readOnlyRootFilesystem": True,
            "runAsNonRoot": True,
            "seccompProfile": {"type": "RuntimeDefault"},
        }
        return context if self.user is None else {**context, "runAsUser": self.user}


def token_mounts(spec: Json) -> list[Json]:
    """Return the mount by which the API server gives a pod's containers the token of its ServiceAccount, if it does.

    It adds the mount to each container that has none. If that happened to containers that the webhook has added, the
    pod would have changed once more, and the API server would ask for a second review.
    """
    mounts = (
        mount
        for key in ("containers", "initContainers")
        for container in named(spec, key, "spec.")
        for mount in items(container, "volumeMounts", f"spec.{key}.")
    )
    prefix, path = _API_ACCESS
    return [each for each in mounts if each.get("mountPath") == path and str(each.get("name")).startswith(prefix)][:1]


_DECISIVE: Final = ("cpu", "memory")
"""Resources that determine the quality of service class."""


def resources_for(spec: Json, defaults: Iterable[Amount], requested: Iterable[Amount]) -> tuple[Amount, ...]:
    """Return the resources of each added container: `defaults`, overridden by those that the pod `requested`.

    In a Guaranteed pod each request equals its limit, so that the pod keeps its quality of service class. Defaults are
    left out for resources that the pod sets as a whole: see `pod_resources`.
    """
    of_pod = mapping(spec, "resources", "spec.")
    shared = {name for key in ("requests", "limits") for name in mapping(of_pod, key, "spec.resources.")}
    chosen = {each.resource: each for each in defaults if each.resource not in shared}
    chosen |= {each.resource: each for each in requested}
    if of_pod or not _is_guaranteed(spec):
        return tuple(chosen.values())
    complete = {each.resource: each for each in RESOURCES} | chosen
    return tuple(
        replace(each, request=each.limit) if each.resource in _DECISIVE else each for each in complete.values()
    )


def _is_guaranteed(spec: Json) -> bool:
    """Return whether all containers have CPU and memory limits that equal their requests."""
    return all(
        _is_fixed(mapping(container, "resources", f"spec.{key}."))
        for key in ("initContainers", "containers")
        for container in named(spec, key, "spec.")
    )


def _is_fixed(resources: Json) -> bool:
    limits, requests = mapping(resources, "limits", "resources."), mapping(resources, "requests", "resources.")
    return all(name in limits and _same(requests.get(name, limits[name]), limits[name]) for name in _DECISIVE)


def _same(request: object, limit: object) -> bool:
    """Compare two quantities by value, or as text if Konductor cannot parse them."""
    try:
        return milli(str(request), "request") == milli(str(limit), "limit")
    except InvalidInput:
        return request == limit
