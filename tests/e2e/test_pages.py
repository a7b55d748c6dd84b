"""Cluster examples of the docs, run on a real cluster: the blocks that begin with "```console cluster"."""

import os
from typing import TYPE_CHECKING

import pytest

from tests.deploy.rendering import ROOT
from tests.docs.blocks import PAGES, blocks
from tests.docs.shell import Shell
from tests.e2e.cluster import SYSTEM, kubectl
from tests.support import needs
from tests.support.servers import until
from tools.stamps import REGISTRY

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

IN_RECIPES = ("docs/tasks/", "docs/tutorial.md")
"""tests/recipes/tasks follows these pages."""
SHOWN = [page for page in PAGES if not page.startswith(IN_RECIPES) and any(block.cluster for block in blocks(page))]


def no_pod_terminates() -> bool:
    return not kubectl("get", "pods", "-n", SYSTEM, "-o", "jsonpath={.items[*].metadata.deletionTimestamp}")


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Shell]:
    """A shell in a clone, whose registry has the images that the nodes were given."""
    needs.program("helm")
    for name in ("deploy", "examples"):
        (tmp_path / name).symlink_to(ROOT / name)
    env = {
        "PATH": os.environ["PATH"],
        "HOME": str(tmp_path),
        "KUBECONFIG": os.environ["KUBECONFIG"],
    }
    with Shell(tmp_path, env, {"registry.example/konductor": REGISTRY}, patience=300) as started:
        yield started
    kubectl("delete", "namespace", "konductor-try", "--ignore-not-found")


@pytest.mark.parametrize("page", SHOWN)
def test_what_a_page_shows_of_a_cluster_is_what_happens_there(page: str, shell: Shell, tmp_path: Path) -> None:
    for block in blocks(page):
        if block.file:
            (tmp_path / block.file).parent.mkdir(exist_ok=True)
            (tmp_path / block.file).write_text(shell.substituted(block.text))
    for block in (block for block in blocks(page) if block.cluster):
        for command in block.commands():
            if " get pods" in command.text:  # those of an earlier rollout may still be listed
                until(no_pod_terminates, "no pod is terminating", timeout=60, interval=0.5)
            shell.check(command.text, command.expected, f"{page}:{command.line}")


def test_helm_installs_and_uninstalls_as_the_page_says_and_rolls_a_change_back(shell: Shell) -> None:
    """The next test finds no Konductor, and installs it again."""
    page = "docs/install.md"
    starts = "helm ", "kubectl delete crd"
    shown = [*blocks(page), *blocks("docs/bypass.md")]
    install, uninstall, delete_rest = (block.text for block in shown if block.text.startswith(starts))
    (rollback,) = (block.text for block in blocks("docs/upgrades.md") if block.text.startswith("helm rollback"))
    for script in (
        "kubectl delete -k deploy/",
        install,
        f"helm upgrade konductor deploy/chart --set redis.maxmemory=256mb --namespace {SYSTEM} --wait --timeout 3m",
        rollback.splitlines()[0].replace("REVISION", "1"),
        uninstall,
        "! kubectl get validatingadmissionpolicy,validatingadmissionpolicybinding | grep ignored-namespaces",
        delete_rest,
    ):
        shell.check(f"(set -e; {script.strip()}); echo $?", ["…", "0"], page)
    assert "konductor" not in kubectl("get", "crd,validatingadmissionpolicy", "-o", "name")
