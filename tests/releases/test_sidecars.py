"""The webhook and the sidecar's image may differ by one release: a pod can name its image, and a rollback keeps it."""

import json
import os
import sys
from typing import TYPE_CHECKING, Final

import pytest

from konductor_webhook.injection.placement import is_ours
from tests.cli.running import ROOT
from tests.releases.running import output_of
from tests.webhook.commands import parsed
from tests.webhook.pods import DEFAULTS, Pod, admitted, container, pod
from tools.releases import previous

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [
    pytest.mark.extended,
    pytest.mark.server,
    pytest.mark.parametrize("release", [previous()], indirect=True),
]

LOCK: Final = {"acquire-mutex": "m"}
ANNOTATIONS: Final = [
    {**LOCK, "wait-barrier": "a:1h", "arrive-barrier": "b", "arrive-on": "start"},
    {**LOCK, "early-release": "true", "on-lost": "signal"},
    {**LOCK, "acquire-for": "migrate", "acquire-namespace": "warehouse"},
    {**LOCK, "hold-until": "barrier/tested", "run": "v1"},
    {**LOCK, "wait-mode": "schedule", "api": "true"},
    {"api": "true"},
]
PODS: Final = [
    pod(
        {**annotations, "image": "mirror.example/slim:1"},
        initContainers=[container("migrate")],
        securityContext={"runAsUser": 1000},
    )
    for annotations in ANNOTATIONS
]

INJECT: Final = f"""
import json, sys
from konductor_webhook.injection.containers import Defaults
from konductor_webhook.injection.inject import inject
defaults = Defaults(image="{DEFAULTS.image}", namespace={DEFAULTS.namespace})
print(json.dumps([inject(pod, defaults).pod for pod in json.loads(sys.argv[1])]))
"""
PARSE: Final = """
import json, runpy, sys
parsed = runpy.run_path(sys.argv[1])["parsed"]
print(json.dumps([parsed(container)[0] for container in json.loads(sys.argv[2])]))
"""
RUN: Final = "import sys; from konductor_sidecar.main import main; sys.exit(main())"


def added_containers(pods: list[Pod]) -> list[Pod]:
    return [added for injected in pods for added in injected["spec"]["initContainers"] if is_ours(added)]


def run_hooks(code: str, containers: list[Pod]) -> None:
    """Run each command that the kubelet would execute in these containers. It must succeed without output."""
    actions = [added.get("lifecycle", {}).get("postStart") for added in containers]
    commands = {tuple(action["exec"]["command"]) for action in actions if action}
    assert commands
    for _program, *arguments in commands:
        assert output_of(code, RUN, *arguments) == b""


@pytest.fixture
def _ready_keeper(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ready").touch()
    monkeypatch.setenv("KONDUCTOR_RUN_DIRECTORY", str(tmp_path))


@pytest.fixture
def earlier_pods(past: str) -> list[Pod]:
    """Return the pods as the previous release's webhook injects them."""
    return list(json.loads(output_of(past, INJECT, json.dumps(PODS))))


@pytest.mark.usefixtures("_ready_keeper")
def test_its_image_has_all_commands_of_the_present_webhook(past: str) -> None:
    containers = added_containers([dict(admitted(sent).pod) for sent in PODS])
    started = json.loads(output_of(past, PARSE, str(ROOT / "tests/webhook/commands.py"), json.dumps(containers)))
    assert started == [parsed(added)[0] for added in containers]
    run_hooks(past, containers)


@pytest.mark.usefixtures("_ready_keeper")
def test_the_present_image_has_all_commands_of_its_webhook(earlier_pods: list[Pod]) -> None:
    containers = added_containers(earlier_pods)
    for added in containers:
        assert parsed(added)[0].startswith(added["args"][0])
    run_hooks(os.pathsep.join(sys.path), containers)


def test_its_pods_from_a_backup_get_the_containers_of_new_pods(earlier_pods: list[Pod]) -> None:
    for restored, sent in zip(earlier_pods, PODS, strict=True):
        assert admitted(restored).pod == admitted(sent).pod
