"""Stands in for a kubelet: it writes the pods' statuses, and starts nothing but their calls of Konductor."""

import asyncio
import re
import shlex
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

import yaml

from tests.e2e.cluster import PATIENCE, kubectl
from tests.e2e.generated_jobs import jobs
from tests.support import forks

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

    from tests.e2e.api import Api
    from tests.e2e.cluster import Document

_NEVER_READY: Final = {"type": "Ready", "status": "False", "lastTransitionTime": "2020-01-01T00:00:00Z"}
"""The Job controller counts its back-off from here if a container's `finishedAt` is unknown, and so does not wait."""


@contextmanager
def node(name: str) -> Iterator[None]:
    """Register a node without a kubelet. Kubernetes would delete the pods of a node that does not exist."""
    manifest = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "spec": {"unschedulable": True}}
    kubectl("create", "-f", "-", given=yaml.safe_dump(manifest))
    try:
        yield
    finally:
        # Nobody else would confirm that the pods of an interrupted test have ended.
        pods = ("pods", "--all-namespaces", f"--field-selector=spec.nodeName={name}")
        kubectl("delete", "node", name)
        kubectl("delete", *pods, "--force", "--wait=false")


class Kubelet:
    """Each method returns None if the pod is gone."""

    def __init__(self, api: Api, node_name: str, connection: Mapping[str, str], folder: Path) -> None:
        self._api = api
        self._node_name = node_name
        self._connection = connection
        self._folder = folder

    def bind(self, job: Document) -> Document:
        """Return the Job with pods that run on this node, and stay although it never reports."""
        template = job["spec"]["template"]
        placement = {"nodeName": self._node_name, "tolerations": [{"operator": "Exists"}]}
        return job | {"spec": job["spec"] | {"template": template | {"spec": template["spec"] | placement}}}

    async def start(self, pod: Document) -> Document | None:
        now = _now()
        done = {"terminated": {"exitCode": 0, "reason": "Completed", "startedAt": now, "finishedAt": now}}
        status = {
            "phase": "Running",
            "startTime": now,
            "conditions": [{"type": "Initialized", "status": "True", "lastTransitionTime": now}, _NEVER_READY],
            "initContainerStatuses": [_status(init, done) for init in pod["spec"].get("initContainers", [])],
            "containerStatuses": [_status(pod["spec"]["containers"][0], {"running": {"startedAt": now}})],
        }
        return await self._report(pod, status)

    async def exit(self, pod: Document, code: int, *, backs_off: bool = False) -> Document | None:
        """End the pod's container, and restart it if the pod's policy says so."""
        (container,) = pod["spec"]["containers"]
        terminated = {"exitCode": code, "reason": "Error" if code else "Completed", "startedAt": _started_at(pod)}
        if code == 0 or backs_off:
            terminated["finishedAt"] = _now()
        if code and pod["spec"]["restartPolicy"] == "OnFailure" and not jobs.is_deleted(pod):
            restarted = _status(container, {"running": {"startedAt": _now()}}, jobs.restarts(pod) + 1)
            return await self._report(
                pod, {"containerStatuses": [restarted | {"lastState": {"terminated": terminated}}]}
            )
        status = {
            "phase": "Failed" if code else "Succeeded",
            "conditions": [_NEVER_READY],
            "containerStatuses": [_status(container, {"terminated": terminated}, jobs.restarts(pod))],
        }
        ended = await self._report(pod, status)
        if ended and jobs.is_deleted(ended):
            await self._api.request("DELETE", "Pod", pod["metadata"]["name"], {"gracePeriodSeconds": 0})
        return ended

    async def call(self, pod: Document) -> tuple[int, str]:
        """Make the pod's arrival: by the init container that the webhook added, else by koncli in its own script.

        The program gets the variables that the webhook injected. Returns its exit code and its messages.
        """
        (container,) = pod["spec"].get("initContainers") or pod["spec"]["containers"]
        environment = self._environment(pod, container)
        command = [_expand(word, environment) for word in container["command"] + container.get("args", [])]
        if command[0] == "sh":
            words = shlex.split(re.search(r"koncli [^;]+", command[-1])[0])
            command = [environment[word[1:]] if word.startswith("$") else word for word in words]
        code, output, errors = await asyncio.to_thread(forks.run, command, environment, self._folder, PATIENCE)
        return code, (output + errors).strip()

    def _environment(self, pod: Document, container: Document) -> dict[str, str]:
        environment = {"HOME": str(self._folder), "HOSTNAME": pod["metadata"]["name"]}
        for variable in container["env"]:
            source = variable.get("valueFrom", {})
            if "fieldRef" in source:
                environment[variable["name"]] = _field(pod, source["fieldRef"]["fieldPath"])
            elif "secretKeyRef" not in source:
                environment[variable["name"]] = _expand(variable.get("value", ""), environment)
            elif (key := source["secretKeyRef"]["key"]) in self._connection:
                environment[variable["name"]] = self._connection[key]
        environment.pop("KONDUCTOR_CONNECTION_DIR", None)  # no volume is mounted
        return environment

    async def _report(self, pod: Document, status: Document) -> Document | None:
        return await self._api.request("PATCH", "Pod", f"{pod['metadata']['name']}/status", {"status": status})


def _now() -> str:
    return f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"  # noqa: TID251 - a kubelet reports the time of its machine


def _started_at(pod: Document) -> str | None:
    statuses = pod["status"].get("containerStatuses")
    return statuses[0]["state"]["running"]["startedAt"] if statuses else None


def _status(container: Document, state: Document, restarts: int = 0) -> Document:
    names = {"name": container["name"], "image": container["image"], "imageID": ""}
    return names | {"state": state, "ready": False, "started": "running" in state, "restartCount": restarts}


def _field(pod: Document, path: str) -> str:
    """Return a field of the downward API, such as `metadata.uid` or `metadata.labels['app']`."""
    section, name, key = re.fullmatch(r"(\w+)\.(\w+)(?:\['(.+)'\])?", path).groups()
    return pod[section].get(name, {}).get(key, "") if key else pod[section].get(name, "")


def _expand(text: str, environment: Mapping[str, str]) -> str:
    """Replace `$(NAME)` and `$$` as the kubelet does."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda match: environment.get(match[1], match[0]) if match[1] else "$", text)
