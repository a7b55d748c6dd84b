"""koncli on a machine outside the cluster, with a kubeconfig and no variable of Konductor."""

import json
import os
import subprocess
from typing import TYPE_CHECKING, Any
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

from tests.deploy.rendering import ROOT
from tests.e2e.cluster import SYSTEM, kubectl
from tests.e2e.examples import Example
from tests.support import needs
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.e2e.cluster import Namespace

SCRIPT = ROOT / "examples/etl-pipeline/pipeline-status.sh"
STATUS = """\
=== ETL Pipeline Status ===

Extract Stage:
Barrier: Waiting
Arrived: 0/5

Transform Stage:
Barrier: Waiting
Arrived: 0/3

Load Stage:
Semaphore: 2/2 permits available
"""


class Machine:
    """A machine whose kubeconfig has one context, in the namespace, as the administrator or another user."""

    def __init__(self, folder: Path, namespace: Namespace, user: str = "") -> None:
        config = json.loads(kubectl("config", "view", "--raw", "--minify", "--flatten", "-o", "json"))
        config["contexts"][0]["context"]["namespace"] = namespace.name
        if user:
            config["users"][0]["user"]["as"] = user
        (folder / "kubeconfig").write_text(json.dumps(config))
        self.env = {
            "PATH": os.environ["PATH"],
            "HOME": str(folder),
            "KUBECONFIG": str(folder / "kubeconfig"),
        }

    def start(self, *command: str) -> subprocess.Popen[str]:
        """Start a program."""
        pipe: Any = subprocess.PIPE
        return subprocess.Popen(command, env=self.env, stdout=pipe, stderr=pipe, text=True)

    def run(self, *command: str) -> tuple[str, str]:
        """Run a program to its end, and return its output and its messages."""
        out, err = self.start(*command).communicate(timeout=60)
        return out, err


@pytest.fixture
def pipeline(namespace: Namespace) -> Namespace:
    """Return a namespace with the barriers and the semaphore of the pipeline, and its connection."""
    namespace.apply(*Example("etl-pipeline").documents("barriers"))
    until(lambda: namespace.there("secret/konductor-connection"), "the namespace has its connection", interval=0.2)
    for what in ("barrier/extract-complete", "barrier/transform-complete", "semaphore/load-concurrency"):
        namespace("wait", "--for=condition=Ready", what, "--timeout=30s")
    return namespace


@pytest.fixture
def jane(pipeline: Namespace) -> Iterator[str]:
    """Return a user with the role `view` and the two rights that docs/from-your-machine.md names."""
    user = f"jane-{pipeline.name}"
    pipeline("create", "rolebinding", "view", "--clusterrole=view", f"--user={user}")
    pipeline("create", "rolebinding", "connect", "--clusterrole=konductor-connection", f"--user={user}")
    role = ("--role=konductor-redis-portforward", f"--user={user}")
    kubectl("-n", SYSTEM, "create", "rolebinding", user, *role)
    yield user
    kubectl("-n", SYSTEM, "delete", "rolebinding", user, "--ignore-not-found")


def test_the_pipelines_status_script_works_as_it_is(pipeline: Namespace, jane: str, tmp_path: Path) -> None:
    needs.program("jq")
    for user in ("", jane):
        out, err = Machine(tmp_path, pipeline, user).run(str(SCRIPT))
        assert out == STATUS
        assert set(err.splitlines()) <= {f"No resources found in {pipeline.name} namespace."}


def test_a_user_is_told_the_missing_right_and_the_command_that_shows_the_same(
    pipeline: Namespace, jane: str, tmp_path: Path
) -> None:
    machine = Machine(tmp_path, pipeline, jane)
    status = ("koncli", "barrier", "status", "extract-complete")
    kubectl("-n", SYSTEM, "delete", "rolebinding", jane)
    assert 'cannot get resource "pods"' in machine.run(*status)[1]
    pipeline("delete", "rolebinding", "connect")
    _, err = machine.run(*status)
    assert 'cannot get resource "secrets"' in err
    _, _, instead = err.partition("grants this; ")
    shown, _ = machine.run(*instead.removesuffix(" shows the same status\n").split())
    assert "phase: Waiting" in shown


def test_a_wait_continues_after_a_restart_of_the_redis_pod(pipeline: Namespace, tmp_path: Path) -> None:
    machine = Machine(tmp_path, pipeline)
    waiting = machine.start("koncli", "barrier", "wait", "transform-complete", "--timeout", "2m")
    pipeline.until_status("barrier/transform-complete", {"waiting": 1})
    kubectl("-n", SYSTEM, "delete", "pod", "konductor-redis-0")
    kubectl("-n", SYSTEM, "wait", "--for=condition=Ready", "pod/konductor-redis-0", "--timeout=60s")
    for name in ("a", "b", "c"):
        machine.run("koncli", "barrier", "arrive", "transform-complete", name)
    out, err = waiting.communicate(timeout=60)
    assert waiting.returncode == 0, err
    assert "is open: 3/3 arrived" in out + err


def test_the_page_in_the_browser_shows_what_its_user_may_see(pipeline: Namespace, jane: str, tmp_path: Path) -> None:
    serving = Machine(tmp_path, pipeline, jane).start("koncli", "ui", "--no-browser", "--port=0")
    try:
        assert serving.stderr is not None
        address = serving.stderr.readline().strip()
        shown = _read(address)
        assert "barrier/extract-complete" in shown
        assert "0 of 5 arrived" in shown
        assert pipeline.name in _read(address.replace(f"/{pipeline.name}?", "/?"))
        assert "forbidden" in _read(address.replace(f"/{pipeline.name}?", "/default?"))
    finally:
        serving.terminate()
        serving.communicate(timeout=20)
    assert serving.returncode == 0


def _read(address: str) -> str:
    """Return the text of a page, also of one that explains an error."""
    try:
        with urlopen(address, timeout=30) as page:
            return str(page.read().decode())
    except HTTPError as error:
        return error.read().decode()
