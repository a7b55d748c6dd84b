"""The CPU time of the controller's replicas in a cluster."""

import os
from time import monotonic, sleep
from typing import Final

from tests.e2e.cluster import SYSTEM, kubectl

PYTHON: Final = "/opt/konductor/python/bin/python3"
SETTLE: Final = 30.0
MEASURED: Final = 120.0
"""Seconds before and of the measurement of CPU time."""


def controllers() -> list[str]:
    """Return the names of the controller's pods."""
    selector = "app.kubernetes.io/component=controller"
    return kubectl("-n", SYSTEM, "get", "pods", "-l", selector, "-o", "jsonpath={.items[*].metadata.name}").split()


def read_in(pod: str, path: str) -> str:
    """Return a file of a controller's container, whose image has no `cat`."""
    return kubectl("-n", SYSTEM, "exec", pod, "--", PYTHON, "-ISc", f"print(open({path!r}).read())")


def controllers_cpu_seconds() -> float:
    """Return the CPU time that all replicas of the controller have used."""
    seconds = 0.0
    for pod in controllers():
        stat = read_in(pod, "/proc/1/stat")
        user, system = stat.rpartition(")")[2].split()[11:13]
        seconds += (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")
    return seconds


def controllers_share() -> float:
    """Let the cluster settle, and return the percentage of a core that all replicas then use together."""
    sleep(SETTLE)
    before, began = controllers_cpu_seconds(), monotonic()
    sleep(MEASURED)
    return (controllers_cpu_seconds() - before) / (monotonic() - began) * 100
