"""Changes to the installed chart, and outages of its controller."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

import yaml

from tests.deploy.rendering import render
from tests.e2e.cluster import SYSTEM, kubectl

if TYPE_CHECKING:
    from collections.abc import Iterator


def install(*settings: str) -> None:
    """Apply the chart with these settings, and wait until Redis and the controller run with them."""
    documents = [each for each in render("", *settings) if each["kind"] != "CustomResourceDefinition"]
    kubectl("apply", "--namespace", SYSTEM, "-f", "-", given=yaml.safe_dump_all(documents))
    for what in ("statefulset/konductor-redis", "deployment/konductor-controller"):
        kubectl("-n", SYSTEM, "rollout", "status", what, "--timeout=120s")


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
