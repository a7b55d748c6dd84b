"""Finds out who this process is: its pod, namespace, holder name and arrival ID. Also makes IDs for its requests."""

import os
import re
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.values.guests import listed, namespace_of_user
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.names import check_holder, check_namespace

if TYPE_CHECKING:
    from collections.abc import Mapping

SERVICE_ACCOUNT_NAMESPACE: Final = "/var/run/secrets/kubernetes.io/serviceaccount/namespace"
INSTALLATION: Final = "KONDUCTOR_INSTALLATION"
"""The variable with which the webhook marks the pods of its cluster."""
LOCAL_RUN: Final = "KONDUCTOR_LOCAL_RUN"
"""The variable with which `koncli local run` says where it releases the leases of ended pods: `etl,dwh <its Redis>`."""
LOCAL_CONTAINER: Final = "KONDUCTOR_LOCAL_CONTAINER"
"""The variable in which `koncli local run` gives a container what `container_start` returns."""
MOUNTINFO: Final = "/proc/self/mountinfo"
_POD_MOUNT: Final = re.compile(r"/pods/([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})(?:/|$)")
"""Matches the pod's uid in a path on the node."""
_TERMINATION_LOG: Final = r"/pods/[0-9a-f-]{36}/containers/([-a-z0-9]+)/([0-9a-f]+) /"
"""Matches the mount of a file that the kubelet makes anew for each start of a container, at any path."""
_KUBELET_FILES: Final = {"/etc/hosts", "/dev/termination-log"}
_PLACE_OF_PROCESS: Final = "//process/"
"""The beginning of an `Owner.place` that names a process. Lua takes any text that begins with a slash for no pod."""


def new_request_id() -> str:
    """Return a new request ID: 32 hexadecimal digits."""
    return os.urandom(16).hex()


def random_suffix() -> str:
    """Return ten random hexadecimal digits for names that must be unique on a host."""
    return os.urandom(5).hex()


def base_holder(env: Mapping[str, str]) -> str:
    """Return the default holder, before any suffix: a name from the environment, else the host's.

    In a pod the host's name is followed by the pod's uid, because pods with `hostNetwork` have the name of their node.
    """
    if value := _named_holder(env):
        return value
    host = env.get("HOSTNAME") or os.uname().nodename or "localhost"
    uid = owner(env).uid
    return check_holder(f"{host}/{uid}" if uid else host, "the host's name")


def is_shared(env: Mapping[str, str]) -> bool:
    """Return whether `base_holder` is the name of a host outside Kubernetes, which all its processes share."""
    return not (_named_holder(env) or owner(env).uid or env.get("KUBERNETES_SERVICE_HOST"))


def _named_holder(env: Mapping[str, str]) -> str:
    return _first(env, "KONDUCTOR_HOLDER", "KONDUCTOR_HOLDER_ID", "KONDUCTOR_POD_NAME", "POD_NAME")


def _first(env: Mapping[str, str], *variables: str) -> str:
    """Return the value of the first variable that is set, checked as a holder's name, or "" if none is set."""
    return next((check_holder(env[variable], variable) for variable in variables if env.get(variable)), "")


def arrival_id(env: Mapping[str, str], holder: str) -> str:
    """Return the caller's arrival ID at barriers: KONDUCTOR_ARRIVAL_ID, else `holder`."""
    if value := env.get("KONDUCTOR_ARRIVAL_ID"):
        return check_holder(value, "KONDUCTOR_ARRIVAL_ID")
    return holder


def arrival_name(env: Mapping[str, str], arrival: str) -> str:
    """Return the name of the caller's Job or pod if `arrival` is the caller's own arrival ID. Else return ""."""
    is_own = arrival == env.get("KONDUCTOR_ARRIVAL_ID")
    return _first(env, "KONDUCTOR_ARRIVAL_NAME") if is_own else ""


def namespace(env: Mapping[str, str], context: str | None = None) -> str:
    """Return the caller's namespace: from the environment, the service account or kubeconfig, or else `default`.

    If the caller names a `context` of kubeconfig, the service account does not count.
    """
    for variable in ("KONDUCTOR_NAMESPACE", "KONDUCTOR_POD_NAMESPACE", "POD_NAMESPACE"):
        if value := env.get(variable):
            return check_namespace(value, variable)
    if not context:
        account_namespace = read(SERVICE_ACCOUNT_NAMESPACE).strip()
        if account_namespace:
            return check_namespace(account_namespace, SERVICE_ACCOUNT_NAMESPACE)
    from konductor_core.values.kubeconfig import find_context

    kube_context = find_context(env, context)
    if kube_context and kube_context.namespace:
        return check_namespace(kube_context.namespace, f"the namespace of kubeconfig's context {kube_context.name}")
    return "default"


def pod_namespace(env: Mapping[str, str], redis_user: str | None = None) -> str:
    """Return the namespace of this process's pod, or "".

    The service account's namespace counts only if the process logs in as the Redis user of that namespace. A program
    with a Redis of its own chooses names for namespaces that need not exist in the cluster.
    """
    for variable in ("KONDUCTOR_POD_NAMESPACE", "POD_NAMESPACE"):
        value = env.get(variable, "")
        is_one_namespace = listed(value) == {value}
        if is_one_namespace:
            return value
    account_namespace = read(SERVICE_ACCOUNT_NAMESPACE).strip() if redis_user else ""
    return account_namespace if namespace_of_user(redis_user or "") == account_namespace else ""


class Owner(NamedTuple):
    """The pod that holds a lease. Outside pods, the fields about the pod are empty."""

    pod: str = ""
    uid: str = ""
    node: str = ""
    within: str = ""
    """Outside pods: the holder of the `koncli exec` that runs this process, which cannot release before this one
    ends."""
    installation: str = ""
    """The ID of the installation whose webhook has admitted the pod."""
    process: str = ""
    """Outside pods and `koncli exec`: the process that asks, as `<host>/<pid>-<start>-<machine>`."""

    @property
    def place(self) -> str:
        """What Redis records as the lease's pod: the pod's name, else `/<within>`, else `//process/<process>`."""
        if self.pod:
            return self.pod
        if self.within:
            return f"/{self.within}"
        return self.process and _PLACE_OF_PROCESS + self.process


def split_place(place: str) -> Owner:
    """Return an owner with only the `pod`, `within` or `process` that a recorded `Owner.place` names."""
    if place.startswith(_PLACE_OF_PROCESS):
        return Owner(process=place.removeprefix(_PLACE_OF_PROCESS))
    if place.startswith("/"):
        return Owner(within=place.removeprefix("/"))
    return Owner(place)


def describe_process(name: str) -> str:
    """Return `process 4711 of laptop` for the name in `Owner.process`."""
    host, _, its_process = name.rpartition("/")
    pid, _, _ = its_process.partition("-")
    return f"process {pid} of {host}"


def owner(env: Mapping[str, str]) -> Owner:
    """Return the pod of this process, from the environment and the pod's mounts."""
    pod = _first(env, "KONDUCTOR_POD_NAME", "POD_NAME")
    return Owner(
        pod=pod,
        within="" if pod else _first(env, "KONDUCTOR_WITHIN"),
        uid=_first(env, "KONDUCTOR_POD_UID", "POD_UID") or _mounted_pod_uid(read(MOUNTINFO)),
        node=_first(env, "KONDUCTOR_NODE_NAME", "NODE_NAME"),
        installation=_first(env, INSTALLATION),
    )


def _mounted_pod_uid(mountinfo: str) -> str:
    """Return the pod's uid from the host path of a file that the kubelet mounts into every container, or "".

    Other mounts are not read: a process on the node itself sees the mounts of every pod.
    """
    for line in mountinfo.splitlines():
        fields = line.split(" ")
        if len(fields) <= 4:
            continue
        host_path, mount_point = fields[3:5]
        match = _POD_MOUNT.search(host_path) if mount_point in _KUBELET_FILES else None
        if match:
            return match[1]
    return ""


def container_start() -> str:
    """Return the name of this process's container and the ID of its start, as `app:3f1c2f9e`; outside pods ""."""
    if local_start := os.environ.get(LOCAL_CONTAINER):
        return local_start
    match = re.search(_TERMINATION_LOG, read(MOUNTINFO))
    return f"{match[1]}:{match[2]}" if match else ""


def read(path: str) -> str:
    """Return a file's text, or "" if it cannot be read."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:  # noqa: PTH123 - pathlib is slow to import
            return file.read()
    except OSError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return ""
