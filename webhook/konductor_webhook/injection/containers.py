"""Builds the containers that Konductor adds to a pod.

Init containers wait, arrive and acquire. The *keeper* is a native sidecar that renews the pod's leases and releases
them. All run `konductor-sidecar` as the same user, under the `restricted` pod security standard. They share an
in-memory volume for deadlines, grants and the socket of the local API.

A *lease* is a granted lock or permit, and a *grant* is its copy in that volume. To *arrive* is to be counted at a
barrier or wait group. A *latch* is an object that a pod waits for until it is open or done, such as a barrier.
"""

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
from konductor_core.values.participants import NEVER_RESTARTS
from konductor_core.values.quantities import Amount, milli
from konductor_core.values.shapes import items, mapping, named
from konductor_webhook.injection.environment import POD_VARIABLES
from konductor_webhook.injection.limits import Limits

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from konductor_core.pods.parsed_annotations import ParsedAnnotations, Target, WaitMode
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.connection import ConnectSetting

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
"""The volume with the settings of the Redis connection. Unlike variables, its files follow changes of the Secret."""

FILES_MOUNT: Final = {"name": FILES_NAME, "mountPath": CONNECTION_DIRECTORY, "readOnly": True}

_API_ACCESS: Final = ("kube-api-access-", "/var/run/secrets/kubernetes.io/serviceaccount")
"""Name prefix and mount path of the volume with the token of a pod's ServiceAccount."""

_READY_HOOK: Final = {"postStart": {"exec": {"command": [PROGRAM, "ready", "--wait"]}}}
"""Holds back the app of a pod without an acquire until the API listens. A probe would wait for its next period."""
_SIGNAL_HOOK: Final = {"postStart": {"exec": {"command": [PROGRAM, "await-handler"]}}}
"""Holds back the kubelet's SIGTERM until the keeper handles it."""

REGISTRY: Final = "ghcr.io/konductor"
"""The registry of Konductor's images; `make generate` copies it from the chart's `image.registry`."""
SLIM_IMAGE: Final = f"{REGISTRY}/konductor-slim"
"""The image of added containers, without a tag."""
_DEFAULT_CPU: Final = Amount("cpu", "10m", "500m")
RESOURCES: Final = (_DEFAULT_CPU, Amount("memory", "32Mi", "128Mi"))
_GUARANTEED_CPU: Final = Amount("cpu", "100m", "100m")
"""Replaces `_DEFAULT_CPU` in a Guaranteed pod, where the idle keeper reserves its whole limit for the pod's life.

With 500m, an app at its limit of one CPU would show only 66 % to its autoscaler. Less than 100m slows the pod's start.
"""


@dataclass(frozen=True, slots=True)
class Defaults:
    """The inputs of an injection other than the pod: the administrator's settings, and the results of lookups."""

    image: str
    image_pull_policy: str = "IfNotPresent"
    resources: tuple[Amount, ...] = RESOURCES
    run_as_user: int | None = 65_532
    """The user of added containers in a pod that has none. None leaves it to the image or the platform."""
    redis_ports: tuple[int, ...] = (6379,)
    redis_service: str = ""
    """The host name of Redis if only the cluster's DNS resolves it; else empty."""
    namespace: Json = field(default_factory=dict)
    """The metadata of the pod's namespace; empty if unknown."""
    limits: Limits = field(default_factory=Limits)
    """What the LimitRanges and ResourceQuotas of the pod's namespace allow."""
    wait_mode: WaitMode = "init"
    """The mode of pods without the annotation `wait-mode`."""
    sidecar: Literal["always", "when-needed"] = "always"
    """Which of the pods that take locks, and lack the annotation `sidecar`, get a sidecar."""
    windows: frozenset[str] = frozenset()
    """The IDs of the pod's semaphores that are rate limits (`spec.window`), such as `semaphore/api`."""
    connect: ConnectSetting = "auto"
    """Which containers get the connection to Redis in a pod without the annotation `connect`."""
    pod_variables: tuple[str, ...] = POD_VARIABLES
    """The variables without the prefix `KONDUCTOR_` that containers get, such as `POD_NAME`."""
    installation: str = ""
    """The ID of this cluster; empty if unknown."""
    pull_secrets: tuple[str, ...] = ()
    """The names of Secrets in the pod's namespace with which the kubelet pulls `image`."""


def container_name(verb: str, target: Target) -> str:
    """Return the name of the container that does `verb` with an object, such as `konductor-wait-barrier-loaded`.

    It ends with a hash if the object has a key, or if its name is long or has dots.
    """
    plain = f"{PREFIX}{verb}-{target.id}".replace("/", "-", 1)
    name = re.sub("[^a-z0-9]", "-", plain.lower())
    if name == plain and len(name) <= LABEL_MAX:
        return name
    digest = hashlib.sha256(target.target.encode()).hexdigest()[:8]
    return f"{name[: LABEL_MAX - len(digest) - 1].rstrip('-')}-{digest}"


@dataclass(frozen=True, slots=True)
class ContainerBuilder:
    """Builds Konductor's containers for one pod."""

    requested: ParsedAnnotations
    defaults: Defaults
    environment: Sequence[dict[str, Any]]
    """The variables of each added container."""
    resources: Sequence[Amount]
    user: int | None
    """The user ID of added containers. None leaves it to the image or the pod."""
    host_network: bool
    token: Sequence[Json] = ()
    """The mount of the ServiceAccount's token, if the pod's own containers have one. See `token_mounts`."""
    app: Sequence[str] = ()
    """The names of the pod's own containers, without its init containers."""
    hold: str = ""
    """The holder name of the pod's `hold-until` locks; empty if it has none."""
    role: PodRole | None = None
    """The pod's part in that hold."""
    restarts_always: bool = False
    """True if the pod has `restartPolicy: Always`."""
    never_restarts: bool = False
    """True if the kubelet restarts none of the pod's own containers."""
    grace_ms: int = 0
    """The pod's termination grace period."""

    @property
    def hands_over(self) -> bool:
        """True if the keeper starts before the acquire container, which hands its grants over to the keeper.

        The app then waits for the acquire container to exit, and not for a hook or probe of the keeper.
        """
        return self.requested.keeper and bool(self.requested.acquires)

    def init_containers(self, plan: Plan) -> list[Json]:
        """Return the pod's own init containers, with a container for each of Konductor's steps in the plan.

        Each container delays the pod by about a second. So adjacent waits share one container, and waits right before
        the acquire run in the acquire container.
        """
        containers: list[Json] = []
        waits: list[AwaitedLatch] = []
        for step in plan.init:
            if isinstance(step, AwaitedLatch):
                waits.append(step)
                continue
            if waits and step is not LeaseStep.ACQUIRE:
                containers.append(self.wait(waits))
                waits = []
            if isinstance(step, LeaseStep):
                containers += self._for_leases(step, plan, waits)
            else:
                containers.append(self.arrive(step) if isinstance(step, Arrive) else step)
            waits = []
        return [*containers, self.wait(waits)] if waits else containers

    def _for_leases(self, step: LeaseStep, plan: Plan, waits: Sequence[AwaitedLatch]) -> list[Json]:
        """Return the containers of one step of the pod's leases, in their order. An acquire first does the `waits`."""
        if step is LeaseStep.END_INIT:
            return [self.end_init(plan)]
        acquire: list[Json] = [self.acquire(waits)] if step is LeaseStep.ACQUIRE else []
        keeper: list[Json] = [self.keeper(plan)] if self.requested.keeper else []
        return keeper + acquire

    def wait(self, waits: Sequence[AwaitedLatch]) -> dict[str, Any]:
        """Return the container that waits for one object after the other. It is named after the first object."""
        args = []
        for wait in waits:
            args += [wait.id] if wait.timeout_ms is None else [wait.id, "--timeout", to_text(wait.timeout_ms)]
        return self._container(container_name("wait", waits[0]), "wait", *args)

    def arrive(self, arrive: Arrive) -> dict[str, Any]:
        """Return the container that arrives at one object as the pod starts."""
        return self._container(container_name("arrive", arrive), "arrive", arrive.id)

    def acquire(self, after: Sequence[AwaitedLatch] = ()) -> dict[str, Any]:
        """Return the container that does the waits in `after`, acquires all permits, and writes the grants to files."""
        requested = self.requested
        args = [amounts.named(lock.kind, lock.name, lock.permits, lock.key) for lock in requested.acquires]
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
        """True if the keeper runs the acquire. A keeper with the API does not: it must answer while the pod waits."""
        return self.hands_over and not self.requested.api

    def _acquire_variables(self) -> list[dict[str, str]]:
        """Return the settings of the acquire that have no option. The controller also reads the role from the pod."""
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
        if self.hands_over:
            args += ["--before-acquire"]
            args += [f"--release-after={name}" for name in self.requested.releases_after(self.app)]
            if LeaseStep.END_INIT in plan.init:
                args += ["--init-grace", to_text(self.grace_ms)]
            if plan.releases_after_init:
                args += ["--release-after-init"]
        else:
            args += ["--no-wait"]
        if self.requested.acquire_namespace:
            args += ["--namespace", self.requested.acquire_namespace]
        if self.requested.api:  # the pod asks for the local API
            args += ["--api"]
            if self.host_network:  # other pods on the node can reach its loopback
                args += ["--no-loopback"]
        container = self._container(KEEPER, "keep", *args)
        if self._acquires_in_keeper:
            container["env"] += self._acquire_variables()
        if self.requested.api and self.never_restarts:
            container["env"] += [{"name": NEVER_RESTARTS, "value": "true"}]
        hook = _SIGNAL_HOOK if self.hands_over else _READY_HOOK
        return {**container, "restartPolicy": "Always", "lifecycle": hook}

    def end_init(self, plan: Plan) -> dict[str, Any]:
        """Return the container that tells the keeper that the init containers under the leases have succeeded."""
        name = RELEASER if plan.releases_after_init else INIT_DONE
        options = [] if self.requested.on_lost == "continue" else ["--unless-lost"]
        return self._container(name, "end-init", *options)

    def idle(self) -> dict[str, Any]:
        """Return a container that succeeds at once, for a pod whose work an earlier attempt has done."""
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
                "requests": {amount.resource: amount.request for amount in self.resources},
                "limits": {amount.resource: amount.limit for amount in self.resources},
            },
            "securityContext": self._security_context(),
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{"name": VOLUME_NAME, "mountPath": RUN_DIRECTORY}, FILES_MOUNT, *self.token],
        }

    def _security_context(self) -> dict[str, Any]:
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
    """Return the mount of the ServiceAccount's token that the pod's containers have, in a list of at most one.

    The API server adds that mount to each container that lacks it. If it had to add it to Konductor's containers, the
    pod would change once more, and the API server would ask for a second review.
    """
    mounts = (
        mount
        for key in ("containers", "initContainers")
        for container in named(spec, key, "spec.")
        for mount in items(container, "volumeMounts", f"spec.{key}.")
    )
    prefix, path = _API_ACCESS
    return [mount for mount in mounts if mount.get("mountPath") == path and str(mount.get("name")).startswith(prefix)][
        :1
    ]


_QOS_RESOURCES: Final = ("cpu", "memory")
"""Resources that determine the quality of service class."""


def resources_for(
    spec: Json, defaults: Iterable[Amount], requested: Iterable[Amount], *, has_api: bool
) -> tuple[Amount, ...]:
    """Return the resources of each added container: `defaults`, overridden by those that the pod `requested`.

    In a Guaranteed pod each request equals its limit, so that the pod keeps its quality of service class. Defaults are
    left out for resources that the pod sets as a whole: see `pod_resources`. `has_api` is true if the keeper serves the
    local API.
    """
    pod_resources = mapping(spec, "resources", "spec.")
    pod_level_names = {
        name for key in ("requests", "limits") for name in mapping(pod_resources, key, "spec.resources.")
    }
    chosen = {amount.resource: amount for amount in defaults if amount.resource not in pod_level_names}
    annotated = {amount.resource: amount for amount in requested}
    chosen |= annotated
    if pod_resources or not _is_guaranteed(spec):
        return tuple(chosen.values())
    complete = {amount.resource: amount for amount in RESOURCES} | chosen
    has_default_cpu = "cpu" not in annotated and complete["cpu"] == _DEFAULT_CPU
    # A keeper that serves the API is not idle: a low limit would slow down the app's requests.
    if has_default_cpu and not has_api:
        complete["cpu"] = _GUARANTEED_CPU
    return tuple(
        replace(amount, request=amount.limit) if amount.resource in _QOS_RESOURCES else amount
        for amount in complete.values()
    )


def _is_guaranteed(spec: Json) -> bool:
    """Return whether all containers have CPU and memory limits that equal their requests."""
    return all(
        _requests_equal_limits(mapping(container, "resources", f"spec.{key}."))
        for key in ("initContainers", "containers")
        for container in named(spec, key, "spec.")
    )


def _requests_equal_limits(resources: Json) -> bool:
    limits, requests = mapping(resources, "limits", "resources."), mapping(resources, "requests", "resources.")
    return all(
        name in limits and _are_equal_quantities(requests.get(name, limits[name]), limits[name])
        for name in _QOS_RESOURCES
    )


def _are_equal_quantities(request: object, limit: object) -> bool:
    """Compare two quantities by value, or as text if Konductor cannot parse them."""
    try:
        return milli(str(request), "request") == milli(str(limit), "limit")
    except InvalidInput:
        return request == limit
