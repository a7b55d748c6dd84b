"""Changes to the installed chart, and outages of its controller."""

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING

import yaml

from tests.deploy.rendering import named, render
from tests.e2e.cluster import SYSTEM, kubectl

if TYPE_CHECKING:
    from collections.abc import Iterator


def install(*settings: str) -> None:
    """Apply the chart with these settings, and wait until Redis and the controller run with them."""
    documents = [each for each in render("", *settings) if each["kind"] != "CustomResourceDefinition"]
    kubectl("apply", "--namespace", SYSTEM, "-f", "-", given=yaml.safe_dump_all(documents))
    for what in ("statefulset/konductor-redis", "deployment/konductor-controller"):
        kubectl("-n", SYSTEM, "rollout", "status", what, "--timeout=120s")


@contextmanager
def with_webhook_settings(*settings: str) -> Iterator[None]:
    """Give the webhook the chart's variables for these settings, and the default ones again afterwards."""
    _set_webhook_variables(*settings)
    try:
        yield
    finally:
        _set_webhook_variables()


def _set_webhook_variables(*settings: str) -> None:
    """Replace the webhook's variables, and wait until no replica with the old ones answers."""
    deployment = named(render("", *settings), "Deployment", "konductor-webhook")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    patch = [{"op": "replace", "path": "/spec/template/spec/containers/0/env", "value": container["env"]}]
    old_pods = kubectl("-n", SYSTEM, "get", "pods", "-l", "app.kubernetes.io/component=webhook", "-o", "name").split()
    kubectl("-n", SYSTEM, "patch", "deployment/konductor-webhook", "--type=json", f"--patch={json.dumps(patch)}")
    ready("deployment/konductor-webhook")
    kubectl("-n", SYSTEM, "wait", "--for=delete", *old_pods, "--timeout=60s")


def ready(what: str) -> None:
    kubectl("-n", SYSTEM, "rollout", "status", what, "--timeout=120s")


@contextmanager
def without_controller() -> Iterator[None]:
    kubectl("-n", SYSTEM, "scale", "deployment/konductor-controller", "--replicas=0")
    kubectl(
        "-n", SYSTEM, "wait", "--for=delete", "pod", "-l", "app.kubernetes.io/component=controller", "--timeout=60s"
    )
    try:
        yield
    finally:
        kubectl("-n", SYSTEM, "scale", "deployment/konductor-controller", "--replicas=2")
        ready("deployment/konductor-controller")


CONTROLLER = f"--as=system:serviceaccount:{SYSTEM}:konductor-controller"
