"""The Jobs and the barrier of a pipeline that fails, and koncli in its namespace."""

import subprocess
import sys
from pathlib import Path

from tests.e2e.cluster import PATIENCE, pod
from tests.support.servers import until


def koncli(namespace, *arguments):
    command = [Path(sys.executable).with_name("koncli"), "-n", namespace.name, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def soon(condition, what):
    until(condition, what, timeout=2 * PATIENCE, interval=0.5)


def ends(namespace, outcome, *jobs):
    namespace("wait", f"--for=condition={outcome}", "--timeout=180s", *(f"job/{each}" for each in jobs))


def barrier(name, **spec):
    return {"apiVersion": "konductor.io/v1", "kind": "Barrier", "metadata": {"name": name}, "spec": spec}


def job(name, script, annotations, **spec):
    metadata = {"annotations": {f"konductor.io/{key}": value for key, value in annotations.items()}}
    template = {"metadata": metadata, "spec": pod(name, script, env=[])["spec"]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {"backoffLimit": 0, "template": template, **spec},
    }
