"""Parses a pod's spec for a local run. Every field is used, ignored on purpose, or refused by name.

A refused field does not raise: it is recorded as a reason why the manifests cannot run, and parsing goes on. The output
has a note about the `_IGNORED` fields that are set, and none about the `_SILENT` ones.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from koncli.local.containers.actions import Action, read_action
from koncli.local.containers.probes import PROBES, Probes, read_probes
from koncli.local.pods.mounts import Volume, VolumeMount, read_mounts, read_volumes
from koncli.local.pods.references import Import, Variable, read_imports, read_variable
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.values.names import check_namespace

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from koncli.local.fields import Fields

DEFAULT_GRACE_MS: Final = 30_000

_UNSUPPORTED_IN_CONTAINER: Final = {"volumeDevices": "block devices are not supported here: use a volumeMount"}
_IGNORED_IN_CONTAINER: Final = ("resources", "securityContext", "resizePolicy")
_SILENT_IN_CONTAINER: Final = (
    "imagePullPolicy", "ports", "stdin", "stdinOnce", "terminationMessagePolicy", "tty",
)  # fmt: skip

_UNSUPPORTED_IN_POD: Final = {"ephemeralContainers": "the API server refuses them in a new pod"}
_IGNORED_IN_POD: Final = (
    "affinity", "dnsConfig", "hostIPC", "hostNetwork", "hostPID", "nodeSelector", "priorityClassName",
    "readinessGates", "resourceClaims", "resources", "runtimeClassName", "securityContext", "shareProcessNamespace",
    "tolerations", "topologySpreadConstraints",
)  # fmt: skip
_SILENT_IN_POD: Final = (
    "automountServiceAccountToken", "dnsPolicy", "enableServiceLinks", "hostUsers", "imagePullSecrets", "os",
    "overhead", "preemptionPolicy", "priority", "schedulerName", "schedulingGroup", "serviceAccount",
    "setHostnameAsFQDN", "workloadRef",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class ExitCodes:
    """A condition on exit codes, with the operator `In` or `NotIn`. Exit code 0 never meets it."""

    values: frozenset[int] = frozenset()
    others: bool = False
    """True for `NotIn`: the codes that are not in `values` meet the condition."""

    def match(self, code: int) -> bool:
        """Return whether a container that ended with `code` meets the condition."""
        if code == 0:
            return False
        return code not in self.values if self.others else code in self.values


def read_exit_codes(fields: Fields) -> ExitCodes:
    """Parse `operator` and `values`."""
    others = fields.one_of("operator", ("In", "NotIn")) == "NotIn"
    return ExitCodes(frozenset(fields.numbers("values")), others)


@dataclass(frozen=True, slots=True)
class Container:
    """What a local run reads from the spec of a container."""

    name: str
    image: str
    command: tuple[str, ...]
    """Empty if no program of this machine is known to run in place of the image."""
    args: tuple[str, ...]
    env: tuple[Variable, ...]
    env_from: tuple[Import, ...]
    mounts: tuple[VolumeMount, ...]
    workdir: str
    restart_policy: str
    """Overrides the pod's, if not empty."""
    restart_codes: ExitCodes
    """Exit codes after which it is restarted in any case."""
    sidecar: bool
    """True for an init container that runs as long as the pod."""
    probes: Probes
    post_start: Action | None
    pre_stop: Action | None
    message_path: str
    """Its `terminationMessagePath`."""
    amounts: Mapping[str, str]
    """Requests and limits, such as `limits.cpu`."""
    place: str
    """Where it stands in the manifests, for messages."""

    def restarts_after(self, code: int, policy: str) -> bool:
        """Return whether it runs again after this exit code, in a pod with the restart policy `policy`."""
        policy = self.restart_policy or policy
        return policy == "Always" or (policy == "OnFailure" and code != 0) or self.restart_codes.match(code)


@dataclass(frozen=True, slots=True)
class PodSpec:
    """What a local run reads from a Pod, or from the pod template of a Job or Deployment."""

    init: tuple[Container, ...]
    """Its `initContainers`, sidecars included."""
    apps: tuple[Container, ...]
    """Its `containers`."""
    volumes: Mapping[str, Volume]
    restart_policy: str
    grace_ms: int
    deadline_ms: int | None
    """Its `activeDeadlineSeconds`, counted from the pod's start."""
    hostname: str
    subdomain: str
    aliases: tuple[str, ...]
    """Its `hostAliases` as lines of `/etc/hosts`."""
    node: str
    service_account: str
    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    requested: ParsedAnnotations
    """What its annotations ask of Konductor."""
    place: str
    """Where it stands in the manifests, for messages."""
    namespace: str
    containers: tuple[Container, ...] = field(init=False)
    """All containers in the order they start."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "containers", self.init + self.apps)

    @property
    def is_guest(self) -> bool:
        """True if its annotations acquire locks in another namespace than its own."""
        return self.requested.acquire_namespace not in {"", self.namespace}


def read_pod(pod: Fields, restart_policies: tuple[str, ...], claims: Iterable[Volume] = ()) -> PodSpec:
    """Parse a pod or a pod template: `{metadata, spec}`.

    `restart_policies` are the allowed ones. The first is the default, and `""` there means that there is none. `claims`
    are further volumes, which the pod's owner adds.
    """
    spec = pod.child("spec")
    metadata = pod.metadata()
    volumes = {volume.name: volume for volume in (*read_volumes(spec), *claims)}
    grace_s = spec.whole("terminationGracePeriodSeconds")
    deadline_s = spec.whole("activeDeadlineSeconds", minimum=1)
    parsed = PodSpec(
        init=tuple(_read_container(item, volumes, init=True) for item in spec.children("initContainers")),
        apps=tuple(_read_container(item, volumes, init=False) for item in spec.children("containers")),
        volumes=volumes,
        restart_policy=_restart_policy(spec, restart_policies),
        grace_ms=DEFAULT_GRACE_MS if grace_s is None else grace_s * 1000,
        deadline_ms=None if deadline_s is None else deadline_s * 1000,
        hostname=spec.text("hostnameOverride") or spec.text("hostname"),
        subdomain=spec.text("subdomain"),
        aliases=tuple(_read_alias(alias) for alias in spec.children("hostAliases")),
        node=spec.text("nodeName"),
        service_account=spec.text("serviceAccountName", "default"),
        labels=metadata.pairs("labels"),
        annotations=metadata.pairs("annotations"),
        requested=_parse_annotations(metadata.pairs("annotations")),
        place=pod.place(),
        namespace=metadata.text("namespace"),
    )
    spec.unsupported(_UNSUPPORTED_IN_POD)
    spec.ignore(*_IGNORED_IN_POD)
    spec.ignore(*_SILENT_IN_POD, note=False)
    _check_names(spec, parsed)
    _note_other_scheduling_gates(spec)
    spec.done()
    return parsed


def _read_alias(fields: Fields) -> str:
    """Return an entry of `hostAliases` as a line of `/etc/hosts`."""
    line = " ".join((fields.text("ip"), *fields.strings("hostnames")))
    fields.done()
    return line


def _parse_annotations(annotations: Mapping[str, str]) -> ParsedAnnotations:
    """Parse the annotations. Invalid ones count as none, because the webhook's checks have refused them already."""
    try:
        return ParsedAnnotations.from_annotations(annotations)
    except InvalidInput:
        return ParsedAnnotations()


def _note_other_scheduling_gates(spec: Fields) -> None:
    """Note scheduling gates other than Konductor's as ignored: in a cluster, another controller would remove them."""
    for gate in spec.children("schedulingGates"):
        if gate.text("name") != SCHEDULING_GATE:
            spec.ignore("schedulingGates")
        gate.done()


def _restart_policy(spec: Fields, allowed: tuple[str, ...]) -> str:
    """Return the pod's `restartPolicy`. If `allowed` has `""`, as for a Job, refuse a pod that has none."""
    if "restartPolicy" in spec or "" not in allowed:
        return spec.one_of("restartPolicy", tuple(policy for policy in allowed if policy))
    spec.refuse(
        "restartPolicy", "a Job's pods need Never or OnFailure; the default, Always, is refused by the API server"
    )
    return "Never"


def _check_names(spec: Fields, pod: PodSpec) -> None:
    """Refuse a pod without containers, and one in which two containers have the same name."""
    if not pod.apps:
        spec.refuse("containers", "a pod needs at least one container")
    seen: set[str] = set()
    for container in pod.containers:
        if container.name in seen:
            spec.refuse("containers", f"two containers are called {container.name}")
        seen.add(container.name)


def _read_container(fields: Fields, volumes: Mapping[str, Volume], *, init: bool) -> Container:
    name = fields.name(check=check_namespace)  # a DNS label, like the name of a namespace
    restart = fields.one_of("restartPolicy", ("", "Always", "OnFailure", "Never"))
    sidecar = init and restart == "Always"
    if init and not sidecar:
        fields.unsupported(dict.fromkeys(PROBES, "an init container that runs to its end has none"))
    fields.ignore(*_IGNORED_IN_CONTAINER)
    fields.ignore(*_SILENT_IN_CONTAINER, note=False)
    fields.unsupported(_UNSUPPORTED_IN_CONTAINER)
    ports = {port.text("name"): port.whole("containerPort") or 0 for port in fields.children("ports")}
    hooks = fields.child("lifecycle")
    hooks.ignore("stopSignal")
    container = Container(
        name=name,
        image=fields.text("image"),
        command=fields.strings("command"),
        args=fields.strings("args"),
        env=tuple(read_variable(entry) for entry in fields.children("env")),
        env_from=tuple(imported for entry in fields.children("envFrom") for imported in read_imports(entry)),
        mounts=read_mounts(fields, volumes),
        workdir=fields.text("workingDir"),
        restart_policy=restart,
        restart_codes=_read_restart_rules(fields),
        sidecar=sidecar,
        probes=read_probes(fields, ports),
        post_start=_read_hook(hooks, "postStart", ports),
        pre_stop=_read_hook(hooks, "preStop", ports),
        message_path=fields.text("terminationMessagePath", "/dev/termination-log"),
        amounts=_read_amounts(fields.child("resources")),
        place=fields.place(),
    )
    hooks.done()
    fields.done()
    return container


def _read_hook(hooks: Fields, name: str, ports: Mapping[str, int]) -> Action | None:
    fields = hooks.child(name)
    action = read_action(fields, ports)
    fields.done()
    return action


def _read_restart_rules(container: Fields) -> ExitCodes:
    """Return the exit codes after which `restartPolicyRules` restart a container."""
    codes: set[int] = set()
    for rule in container.children("restartPolicyRules"):
        rule.one_of("action", ("Restart",))
        condition = read_exit_codes(rule.child("exitCodes"))
        if condition.others:
            rule.refuse("exitCodes", "only the operator In is supported here")
        codes |= condition.values
        rule.done()
    return ExitCodes(frozenset(codes))


def _read_amounts(resources: Fields) -> dict[str, str]:
    """Return a container's requests and limits, such as `{"limits.cpu": "500m"}`."""
    amounts = {}
    for kind in ("requests", "limits"):
        quantities = resources.child(kind)
        for name in quantities.names():
            amounts[f"{kind}.{name}"] = quantities.quantity(name)
    return amounts
