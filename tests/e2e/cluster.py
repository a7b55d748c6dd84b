"""A real cluster as these tests use it: kubectl, a namespace for each test, and pods that run koncli."""

import json
import os
import secrets
import subprocess
import tomllib
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

import pytest
import yaml

from koncli.cluster.kuberc import with_built_in_defaults
from konductor_webhook.injection.containers import SLIM_IMAGE
from tests.deploy.rendering import BASE, ROOT
from tests.support import needs
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

__all__ = [
    "IMAGE",
    "SYSTEM",
    "Namespace",
    "allow_time",
    "environment",
    "install",
    "kubectl",
    "lose_everything",
    "new_namespace",
    "pod",
    "redis_cli",
    "use_cluster",
]

Document = dict[str, Any]

SYSTEM: Final = "konductor-system"
VERSION: Final = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"]
IMAGE: Final = os.environ.get("KONDUCTOR_E2E_IMAGE", f"{SLIM_IMAGE.rpartition('/')[0]}/koncli:{VERSION}")
"""The image of the tests' own pods, with a shell and koncli."""
PATIENCE: Final = 60.0
TIMEOUT: Final = 600
"""Seconds for one test."""


def kubectl(*arguments: str, given: str = "", check: bool = True) -> str:
    """Run kubectl with `given` on its input; return what it prints, complaints included, or fail if it fails."""
    command = [needs.program("kubectl"), *with_built_in_defaults(arguments)]
    done = subprocess.run(
        command, input=given, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    assert done.returncode == 0 or not check, f"$ kubectl {' '.join(arguments)}\n{done.stdout}"
    return done.stdout


def install() -> None:
    """Install Konductor, unless it is there."""
    if not kubectl("-n", SYSTEM, "get", "deployment/konductor-controller", "--ignore-not-found", "-o", "name"):
        kubectl("apply", "-k", str(BASE))
        kubectl("-n", SYSTEM, "rollout", "status", "deployment", "--timeout=180s")


def use_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    """Point a test's programs at the cluster of KONDUCTOR_E2E_KUBECONFIG, or skip the test if there is none."""
    if not (kubeconfig := os.environ.get("KONDUCTOR_E2E_KUBECONFIG")):
        needs.skip("a cluster", "make test-cluster")
    monkeypatch.setenv("KUBECONFIG", kubeconfig)
    for name in ("KONDUCTOR_REDIS_URL", "KONDUCTOR_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    install()


def allow_time(items: Iterable[pytest.Item]) -> None:
    """Allow for what a cluster takes to schedule, roll out and delete, where a test has no timeout of its own."""
    for item in items:
        if item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(TIMEOUT))


class Namespace:
    """kubectl in one namespace."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __call__(self, *arguments: str, given: str = "", check: bool = True) -> str:
        """Run kubectl in this namespace."""
        return kubectl("--namespace", self.name, *arguments, given=given, check=check)

    def apply(self, *documents: Document) -> str:
        """Apply manifests."""
        return self("apply", "-f", "-", given=yaml.safe_dump_all(documents))

    def refused(self, document: Document) -> str:
        """Return why the API server does not take a manifest; fail if it does."""
        said = self("apply", "-f", "-", given=yaml.safe_dump(document), check=False)
        assert "invalid" in said or "error" in said.lower(), f"it was taken: {said}"
        return said

    def get(self, what: str) -> Document:
        """Return an object, such as `barrier/x`."""
        found: Document = json.loads(self("get", what, "-o", "json"))
        return found

    def there(self, what: str) -> bool:
        """Tell whether an object exists."""
        return self("get", what, "--ignore-not-found", "-o", "name") != ""

    def rows(self, *arguments: str) -> list[list[str]]:
        """Return the table that `kubectl get` prints, without its ages."""
        lines = self("get", *arguments).splitlines()
        return [line.split()[:-1] if number else line.split() for number, line in enumerate(lines)]

    def until_status(self, what: str, wanted: Mapping[str, Any]) -> Document:
        """Wait until an object's status has these values, and return it."""
        until(
            lambda: wanted.items() <= self.get(what).get("status", {}).items(),
            f"{what} has {wanted}",
            timeout=PATIENCE,
            interval=0.2,
        )
        return self.get(what)

    def run(self, name: str, script: str, **more: Any) -> str:
        """Run a script in a pod of its own to its end; return what it printed, or fail if it fails."""
        self.apply(pod(name, script, **more))
        until(
            lambda: self._phase(name) in {"Succeeded", "Failed"},
            f"pod {name} has ended",
            timeout=PATIENCE,
            interval=0.2,
        )
        printed = self("logs", name)
        assert self._phase(name) == "Succeeded", printed
        return printed

    def _phase(self, name: str) -> str:
        return self("get", f"pod/{name}", "-o", "jsonpath={.status.phase}")


@contextmanager
def new_namespace(*, is_labelled: bool = True) -> Iterator[Namespace]:
    """Create an empty namespace for a fixture, and delete it afterwards."""
    made = Namespace(f"konductor-e2e-{secrets.token_hex(3)}")
    kubectl("create", "namespace", made.name)
    if is_labelled:
        kubectl("label", "namespace", made.name, "konductor.io/enabled=true")
    yield made
    print(made("get", "konductor,jobs,pods,events", check=False))  # noqa: T201 - pytest shows it after a failure
    kubectl("delete", "namespace", made.name, "--wait=false", "--ignore-not-found")


def environment() -> list[Document]:
    """Return the variables that koncli needs in a pod, as one writes them by hand."""
    fields = {"POD_NAME": "metadata.name", "POD_NAMESPACE": "metadata.namespace", "POD_UID": "metadata.uid"}
    secret = {"name": "konductor-connection"}
    return [
        {"name": "KONDUCTOR_REDIS_URL", "valueFrom": {"secretKeyRef": {**secret, "key": "redis-url"}}},
        {"name": "KONDUCTOR_REDIS_CA", "valueFrom": {"secretKeyRef": {**secret, "key": "ca.crt", "optional": True}}},
        *({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in fields.items()),
    ]


def pod(name: str, script: str, *, env: list[Document] | None = None, image: str = IMAGE) -> Document:
    """Return a pod that runs a script with koncli on its path, and keeps to the restricted standard."""
    security = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    container = {
        "name": "main",
        "image": image,
        "command": ["sh", "-ec", script],
        "env": environment() if env is None else env,
        "securityContext": security,
    }
    spec = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def redis_cli(*arguments: str, given: str = "") -> str:
    """Run redis-cli in the pod of the chart's Redis, with `given` on its input."""
    client = ("redis-cli", "-p", "6380", "--tls", "--cacert", "/etc/redis-tls/ca.crt", "-e")
    place = ("-n", SYSTEM, "exec", f"--stdin={bool(given)}", "konductor-redis-0", "-c", "redis")
    return kubectl(*place, "--", *client, *arguments, given=given)


def lose_everything(*what: str) -> None:
    """Have Redis lose all data, or with `FUNCTION`, `FLUSH` all functions."""
    redis_cli(*(what or ("FLUSHALL",)))
