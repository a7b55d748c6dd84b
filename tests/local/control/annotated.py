"""Local runs of Jobs with annotations, on a server that the test can read."""

import shlex
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core.client import Konductor
from konductor_core.explain.past.critical_path import LEAST_SHARE
from tests.local.running import KONCLI, PATIENCE, Local, Manifest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.models import Event
    from tests.support.servers import Server

PIPELINES = Path(__file__).resolve().parents[2] / "pipelines"


def annotated(manifest: Manifest, **annotations: str) -> Manifest:
    """Add annotations to a Pod or to the pods of a Job: `wait_barrier="b"` is konductor.io/wait-barrier."""
    holder = manifest if manifest["kind"] == "Pod" else manifest["spec"]["template"]
    named = {f"konductor.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
    holder.setdefault("metadata", {})["annotations"] = named
    return manifest


@pytest.fixture
def k(valkey_server: Server) -> Iterator[Konductor]:
    with Konductor(valkey_server.url, namespace="local") as connected:
        yield connected


def run_on(k: Konductor, local: Local, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run manifests on the test's server, and keep the objects for assertions."""
    command = [
        KONCLI,
        "--redis-url",
        k.settings.redis_url,
        "-n",
        "local",
        "local",
        "run",
        "--keep",
        "--use-existing",
        *arguments,
    ]
    return subprocess.run(command, capture_output=True, text=True, timeout=1.8 * PATIENCE, env=local.env(), check=False)


def after_waiters(k: Konductor, folder: Path, program: Path, *waiters: tuple[str, str | None, int]) -> str:
    """Return the option with which a program starts only when barriers have their waiters: name, key and number.

    A pod that starts late finds its barrier open, and has no wait. The critical path also leaves out a wait of less
    than 1 % of the run, so the program then sleeps for more than 1 % of the longest run that `run_on` allows.
    """
    wait = f"""
from konductor_core import Konductor, NotFound
import time
def is_awaited(k, name, key, count):
    try:
        status = k.barrier(name, key=key).status()
    except NotFound:
        return False
    return status.waiting >= count
with Konductor({k.settings.redis_url!r}) as k:
    while not all(is_awaited(k, *waiter) for waiter in {waiters!r}):
        time.sleep(0.1)
time.sleep({2 * PATIENCE * LEAST_SHARE})
"""
    wrapper, first, go = folder / "delayed" / program.name, folder / "delayed/first", folder / "delayed/go"
    wrapper.parent.mkdir()
    wrapper.write_text(f"""#!/bin/sh
if mkdir {first} 2>/dev/null; then {shlex.join([sys.executable, "-c", wait])} && touch {go}; fi
until [ -e {go} ]; do sleep 0.1; done
exec {shlex.quote(str(program))} "$@"
""")
    wrapper.chmod(0o755)
    return f"--path={wrapper.parent}"


def moments(events: list[Event], kind: str) -> list[int]:
    return [event.at_ms for event in events if event.type == kind]
