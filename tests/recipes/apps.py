"""The app in the trials' pods. It runs until the test gives it an exit code, so no trial depends on speed."""

import json
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import yaml

from tests.e2e.cluster import IMAGE, Document, Namespace
from tests.recipes.pages import block, replaced
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["CONTAINER", "App", "Apps", "bare_pod", "runnable", "soon", "with_app"]

_SCRIPT: Final = (
    "trap 'exit 143' TERM; until [ -s /dev/shm/code ]; do sleep 0.2; done; read code </dev/shm/code; exit $code"
)
_WAITS: Final = re.compile(r"in the queue|\d/\d arrived")
CONTAINER: Final = {"image": IMAGE, "command": ["sh", "-c", _SCRIPT]}


def soon(condition: Callable[[], object], what: str) -> None:
    """Wait for a condition that takes a tool or a cluster some time."""
    until(condition, what, timeout=180, interval=0.5)


def with_app(text: str) -> str:
    """Put the app in place of the images and commands of a block."""
    for field, value in CONTAINER.items():
        text = re.sub(rf"\b{field}: .*", f"{field}: {json.dumps(value)}", text)
    return text


def runnable(recipe: str, containing: str, changes: dict[str, str] | None = None) -> list[Document]:
    """Return the manifests of a block, with the app in their containers."""
    return list(yaml.safe_load_all(with_app(replaced(block(recipe, containing), changes or {}))))


def bare_pod(name: str, annotations: dict[str, str], *containers: Document) -> Document:
    """Return a pod as an operator creates it, without a Job."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "annotations": annotations},
        "spec": {"restartPolicy": "Never", "containers": list(containers)},
    }


@dataclass(frozen=True)
class App:
    """The app in the first container of a pod."""

    namespace: Namespace
    pod: str

    def state(self) -> str:
        """Return `waiting`, `running` or `terminated`; fail if the pod is being deleted."""
        pod = self.namespace.get(f"pod/{self.pod}")
        assert "deletionTimestamp" not in pod["metadata"], f"pod {self.pod} was deleted"
        for container in pod["status"].get("containerStatuses", []):
            if container["name"] == pod["spec"]["containers"][0]["name"]:
                return str(next(iter(container["state"])))
        return "waiting"

    def starts(self) -> None:
        """Wait until the app runs."""
        soon(lambda: self.state() == "running", f"the app of {self.pod} runs")

    def is_held_back(self) -> None:
        """Wait until one of Konductor's containers logs that it waits; fail if the app starts instead."""
        soon(lambda: _WAITS.search(self._init_log()) or self.state() != "waiting", f"{self.pod} waits or starts")
        assert self.state() == "waiting", f"the app of {self.pod} started early"

    def exits(self, code: int = 0) -> None:
        """Wait until the app runs, and end it."""
        self.starts()
        # The container may end before kubectl has its answer.
        self.namespace("exec", self.pod, "--", "sh", "-c", f"echo {code} >/dev/shm/code", check=False)
        soon(lambda: self.state() == "terminated", f"the app of {self.pod} has ended")

    def _init_log(self) -> str:
        status: dict[str, Any] = self.namespace.get(f"pod/{self.pod}")["status"]
        for container in reversed(status.get("initContainerStatuses", [])):  # the keeper comes first
            if "running" in container["state"]:
                return self.namespace("logs", self.pod, "-c", container["name"])
        return ""


class Apps:
    """Finds the pods that a tool creates, each of them once."""

    def __init__(self, namespace: Namespace) -> None:
        self.namespace = namespace
        self._seen: set[str] = set()

    def new(self) -> App:
        """Wait for a pod that no earlier call has returned."""
        soon(self._unseen, "there is a new pod")
        name = min(self._unseen())
        self._seen.add(name)
        return App(self.namespace, name)

    def _unseen(self) -> set[str]:
        return set(self.namespace("get", "pods", "-o", "jsonpath={.items[*].metadata.name}").split()) - self._seen
