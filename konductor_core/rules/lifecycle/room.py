"""Estimates whether the scheduler could place a pod on a node. Does no I/O.

The estimate covers node selectors and affinities, taints, resource requests, host ports, and anti-affinity within the
node. The scheduler checks more, such as volumes, so a conclusion from this estimate is only likely.
"""

from collections import Counter
from typing import TYPE_CHECKING, Final

from konductor_core.values.quantities import milli

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.values.kube_objects import KubeObject, KubePod
    from konductor_core.values.shapes import Json

__all__ = ["has_room"]

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def has_room(pod: KubePod, node: KubeObject, others: Sequence[KubePod]) -> bool:
    """Return whether a pod could run on a node beside the pods `others`. Raises `InvalidInput` for an odd quantity."""
    if not _may_use(pod, node):
        return False
    free = _amounts(node.status.get("allocatable"))
    for other in others:
        if _avoids(pod, other) or _avoids(other, pod) or _host_ports(pod) & _host_ports(other):
            return False
        free.subtract(_requests(other))
    return all(amount <= free[resource] for resource, amount in _requests(pod).items())


def _may_use(pod: KubePod, node: KubeObject) -> bool:
    """Return whether a node's taints and labels allow a pod, whatever else runs there."""
    for taint in node.spec.get("taints") or ():
        is_tolerated = any(_tolerates(toleration, taint) for toleration in pod.spec.get("tolerations") or ())
        if taint["effect"] != "PreferNoSchedule" and not is_tolerated:
            return False
    terms = _affinity(pod, "nodeAffinity").get(_REQUIRED, {}).get("nodeSelectorTerms")
    if terms and not any(_selects(term, node.labels) for term in terms):
        return False
    return _selects({"matchLabels": pod.spec.get("nodeSelector")}, node.labels)


def _tolerates(toleration: Json, taint: Json) -> bool:
    """Return whether a toleration matches a taint. An empty `key` or `effect` matches any."""
    if any(toleration.get(field) and toleration[field] != taint[field] for field in ("key", "effect")):
        return False
    return bool(toleration.get("operator") == "Exists" or toleration.get("value") == taint.get("value"))


def _avoids(pod: KubePod, other: KubePod) -> bool:
    """Return whether the required anti-affinity of `pod` selects the pod `other`."""
    for term in _affinity(pod, "podAntiAffinity").get(_REQUIRED, ()):
        is_in_scope = "namespaceSelector" in term or other.namespace in term.get("namespaces", [pod.namespace])
        if is_in_scope and "labelSelector" in term and _selects(term["labelSelector"], other.labels):
            return True
    return False


def _affinity(pod: KubePod, kind: str) -> Json:
    return (pod.spec.get("affinity") or {}).get(kind) or {}


def _selects(selector: Json, labels: Mapping[str, str]) -> bool:
    """Return whether a label selector or a node selector term matches these labels."""
    for expression in selector.get("matchExpressions") or ():
        exists = expression["key"] in labels
        is_listed = labels.get(expression["key"]) in expression.get("values", ())
        result_by_operator = {"In": is_listed, "NotIn": not is_listed, "DoesNotExist": not exists}
        if not result_by_operator.get(expression["operator"], exists):  # `Gt` and `Lt` are taken for `Exists`
            return False
    return all(labels.get(name) == value for name, value in (selector.get("matchLabels") or {}).items())


def _host_ports(pod: KubePod) -> set[tuple[str, int]]:
    """Return the protocol and the number of each port of the node that a pod's app uses."""
    ports = [port for container in pod.app_containers for port in container.get("ports") or ()]
    return {(port.get("protocol", "TCP"), port["hostPort"]) for port in ports if port.get("hostPort")}


def _requests(pod: KubePod) -> Counter[str]:
    """Return the most that a pod requests at any time, by resource. Native sidecars run beside all later containers."""
    running = _amounts({"pods": "1"})  # a node also limits the number of its pods
    peak = _requested_by(pod.spec)  # for Counters, `|` is the maximum of each resource
    for container in pod.init_containers:
        peak |= running + _requested_by(container)
        if container.get("restartPolicy") == "Always":
            running += _requested_by(container)
    for container in pod.app_containers:
        running += _requested_by(container)
    return (peak | running) + _amounts(pod.spec.get("overhead"))


def _requested_by(spec: Json) -> Counter[str]:
    """Return the `resources.requests` of a container, or those that a pod's spec has for the whole pod."""
    return _amounts((spec.get("resources") or {}).get("requests"))


def _amounts(quantities: Json | None) -> Counter[str]:
    """Return Kubernetes quantities in thousandths, by resource."""
    return Counter({name: milli(str(text), name, may_be_zero=True) for name, text in (quantities or {}).items()})
