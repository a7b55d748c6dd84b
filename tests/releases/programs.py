"""Programs of an earlier release beside those of the present one."""

import os
import subprocess
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor
from konductor_core.values.members import PodRole
from tests.cli.running import Cli

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

OLD = """
import importlib, sys, konductor_core
k = konductor_core.Konductor(sys.argv[1], namespace="etl", holder="job")
names = {"k": k, "mutex": k.mutex("m"), "import_module": importlib.import_module}
for line in sys.stdin:
    print(eval(line, names), flush=True)
"""


@pytest.fixture
def old(past, server):
    """Yield a function that evaluates an expression in a program of the release."""

    def evaluate(expression):
        print(expression, file=program.stdin, flush=True)
        return program.stdout.readline().strip()

    command, env = [sys.executable, "-P", "-c", OLD, server.url], {"PATH": os.environ["PATH"], "PYTHONPATH": past}
    with subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        yield evaluate


@pytest.fixture
def mutex(server):
    with Konductor(server.url, namespace="etl", holder="job") as k:
        k.mutex("m").define("1h")
        yield k.mutex("m")


RUN = "barrier/tested/v1"


@pytest.fixture
def k(server):
    with Konductor(server.url, namespace="etl") as client:
        yield client


def new_pod(k):
    with k.as_pod(is_hold=True, role=PodRole("test", run="v1")).mutex("m").lock(holder=RUN, timeout=0) as lease:
        return lease.token


@contextmanager
def koncli(url: str, path: str, folder: Path) -> Iterator[Cli]:
    """Yield koncli with the code of a PYTHONPATH: the present one if that is empty. Only `start` uses it."""
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": path, "KONDUCTOR_REDIS_URL": url, "KONDUCTOR_NAMESPACE": "etl"}
    with Konductor(url, namespace="etl") as k:
        cli = Cli(env, folder, k)
        try:
            yield cli
        finally:
            cli.close()
