"""The creation of pods: without Konductor, with its annotations, and with a webhook that does nothing."""

import subprocess
import sys
from base64 import b64encode
from contextlib import ExitStack
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

import yaml

from benchmarks.control_plane import SYSTEM, concurrently
from benchmarks.figures import Line, at_least, at_most, line, median
from konductor_core.certificates.bundle import Lifetimes, renewed, server_names
from konductor_core.certificates.secret import now
from konductor_core.kube_client import ApiError
from konductor_core.pods.annotations import ENABLED_LABEL, WEBHOOK
from konductor_core.values.identity import ObjectRef
from konductor_webhook.server.configuration import SERVICE_PORT, configurations
from tests.controller.program import cpu_seconds
from tests.controller.stage import eventually
from tests.e2e.cluster import kubectl
from tests.support.servers import free_port

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from benchmarks.control_plane import ControlPlane

__all__ = ["measure"]

REPLICAS: Final = 2
AT_ONCE: Final = 16
NAMESPACE: Final = "creation"
IDLE: Final = "idle-webhook"
"""The webhook that does nothing: its Service, and the only namespace whose pods it gets."""
ANNOTATIONS: Final = {
    "konductor.io/wait-barrier": "extracted",
    "konductor.io/acquire-semaphore": "warehouse",
    "konductor.io/arrive-barrier": "loaded",
}
SORTS: Final[Mapping[str, tuple[str, dict[str, str]]]] = {
    "without annotations": (NAMESPACE, {}),
    "with a webhook that only allows": (IDLE, ANNOTATIONS),
    "with a wait, an acquire and an arrival": (NAMESPACE, ANNOTATIONS),
}
"""The namespace and the annotations of each sort of pods."""


async def measure(plane: ControlPlane, directory: Path, *, quick: bool) -> list[Line]:
    """Create pods of each sort in turn, one after the other, and then many at one time."""
    rounds, burst = (50, 300) if quick else (300, 1_500)
    with ExitStack() as ends:
        webhooks = _start(ends, plane, directory)
        async with plane.namespaces(NAMESPACE), plane.namespaces(IDLE, labels={ENABLED_LABEL: "false"}):
            await eventually(lambda: _is_injected(plane), "pods are injected", 60)
            before = _cpu(webhooks)
            samples = await _one_by_one(plane, rounds)
            rates, servers = {}, {}
            for sort in SORTS:
                used = plane.cpu_seconds()
                rates[sort] = await _many(plane, sort, burst)
                servers[sort] = (plane.cpu_seconds() - used) / burst * 1000
            after = _cpu(webhooks)
    plain, _, annotated = samples.values()
    idle, ours = ((after[each] - before[each]) / (rounds + burst) * 1000 for each in (IDLE, WEBHOOK))
    return [
        *(line(f"creation of a pod {sort}", each, "ms") for sort, each in samples.items()),
        Line("… annotated, beyond one without Konductor", median(annotated) - median(plain), "ms", None, at_most(8)),
        *(
            Line(f"pods {sort}, {AT_ONCE} at one time", rate, "/s", None, at_least(120) if "wait" in sort else None)
            for sort, rate in rates.items()
        ),
        *(Line(f"CPU of the API server for a pod {sort}", used, "ms") for sort, used in servers.items()),
        Line("CPU of a webhook that only allows, for each pod", idle, "ms"),
        Line("CPU of Konductor's webhook for each pod", ours, "ms"),
    ]


def _cpu(webhooks: Mapping[str, list[int]]) -> dict[str, float]:
    """Return the CPU time that the replicas of each webhook have used together, in seconds."""
    return {service: sum(map(cpu_seconds, replicas)) for service, replicas in webhooks.items()}


async def _one_by_one(plane: ControlPlane, rounds: int) -> dict[str, list[float]]:
    """Return the ms that each creation took."""
    samples: dict[str, list[float]] = {sort: [] for sort in SORTS}
    for number in range(rounds):
        for sort, (namespace, wanted) in SORTS.items():
            began = monotonic()
            await plane.create_pod(namespace, f"one-{len(wanted)}-{number}", annotations=wanted)
            samples[sort].append((monotonic() - began) * 1000)
    return samples


async def _many(plane: ControlPlane, sort: str, count: int) -> float:
    """Return how many pods of a sort are created in a second."""
    namespace, wanted = SORTS[sort]
    began = monotonic()
    await concurrently(
        count,
        lambda number: plane.create_pod(namespace, f"many-{len(wanted)}-{number}", annotations=wanted),
        at_once=AT_ONCE,
    )
    return count / (monotonic() - began)


def _start(ends: ExitStack, plane: ControlPlane, directory: Path) -> dict[str, list[int]]:
    """Start the replicas of both webhooks, and let the API server call them; return their process IDs by Service."""
    material = renewed(None, server_names(IDLE, SYSTEM), Lifetimes(), now())
    for name, data in material.to_secret().items():
        (directory / name).write_bytes(data)
    mutating, validating = configurations(SYSTEM)
    _apply(ends, mutating, validating, _idle(mutating["webhooks"][0], material.ca_bundle))
    started = {}
    for service, arguments in ((WEBHOOK, ()), (IDLE, (str(directory),))):
        ports = [free_port() for _ in range(REPLICAS)]
        _apply(ends, *_service(service, plane.address, ports))
        started[service] = [_run(ends, directory, str(port), str(free_port()), *arguments) for port in ports]
    return started


def _run(ends: ExitStack, directory: Path, *arguments: str) -> int:
    """Start one replica, with its log in the directory."""
    with (directory / "webhooks.log").open("ab") as log:
        process = subprocess.Popen([sys.executable, "-m", "benchmarks.webhooks", *arguments], stderr=log)
    ends.callback(process.wait)
    ends.callback(process.kill)
    return process.pid


def _apply(ends: ExitStack, *documents: dict[str, Any]) -> None:
    """Apply manifests, and delete their objects at the end."""
    text = yaml.safe_dump_all(documents)
    kubectl("apply", "-f", "-", given=text)
    ends.callback(kubectl, "delete", "--ignore-not-found", "-f", "-", given=text)


def _idle(webhook: dict[str, Any], bundle: bytes) -> dict[str, Any]:
    """Return the configuration of the webhook that only allows, with the conditions of Konductor's."""
    client = {"service": {**webhook["clientConfig"]["service"], "name": IDLE}, "caBundle": b64encode(bundle).decode()}
    only = {"matchLabels": {"kubernetes.io/metadata.name": IDLE}}
    changed = {"name": "idle.webhook.test", "clientConfig": client, "namespaceSelector": only}
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": IDLE},
        "webhooks": [{**webhook, **changed}],
    }


def _service(name: str, address: str, ports: list[int]) -> list[dict[str, Any]]:
    """Return a Service with an endpoint for each port of this machine."""
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": SYSTEM},
        "spec": {"ports": [{"name": "https", "port": SERVICE_PORT}]},
    }
    slices = [
        {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": f"{name}-{port}", "namespace": SYSTEM, "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [address], "conditions": {"ready": True}}],
            "ports": [{"name": "https", "port": port, "protocol": "TCP"}],
        }
        for port in ports
    ]
    return [service, *slices]


async def _is_injected(plane: ControlPlane) -> bool:
    """Tell if the API server reaches both webhooks, and Konductor's changes pods."""
    for namespace, wanted in SORTS.values():
        ref = ObjectRef("Pod", namespace, "try")
        try:
            uid = await plane.create_pod(namespace, ref.name, annotations=wanted)
        except ApiError:
            return False
        body = await plane.api.get(ref) or {}
        await plane.api.delete(ref, uid)
        if wanted and namespace == NAMESPACE and not body["spec"].get("initContainers"):
            return False
    return True
