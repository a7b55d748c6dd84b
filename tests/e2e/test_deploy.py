"""`make deploy`, with a registry on loopback. The images are those that the test cluster was given."""

import os
import shutil
import subprocess
import urllib.request
from contextlib import suppress

import pytest
import yaml

from tests.deploy.rendering import BASE, ROOT
from tests.docs.blocks import blocks
from tests.docs.shell import Shell
from tests.e2e.cluster import SYSTEM, VERSION, kubectl
from tests.e2e.pods import annotated, ended
from tests.e2e.programs import konductor
from tests.support import needs
from tests.support.servers import free_port, until
from tools.install import IMAGES
from tools.stamps import REGISTRY


@pytest.fixture
def registry(tmp_path):
    if kubectl("get", "nodes", "-o", "name").split() != ["node/node"] or not shutil.which("podman"):
        needs.skip("a node on this machine's loopback", "make test-cluster, without Docker")
    address = f"localhost:{free_port()}"
    settings = {"version": 0.1, "storage": {"filesystem": {"rootdirectory": str(tmp_path)}}, "http": {"addr": address}}
    (tmp_path / "config.yml").write_text(yaml.safe_dump(settings))

    def answers():
        with suppress(OSError), urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}"):
            return True
        return False

    command = [needs.program("docker-registry"), "serve", tmp_path / "config.yml"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            until(answers, "the registry answers")
            yield f"{address}/team"
        finally:
            process.terminate()


def deploy(*variables):
    """Run it without the build, which needs a package index."""
    command = ["make", "-C", ROOT, "deploy", "MAKE=true", "DOCKER=podman", "PUSH_ARGS=--tls-verify=false", *variables]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def check_as_the_manual_does(folder):
    prepare, run = (block for block in blocks("docs/install.md") if "konductor-try" in block.text)
    (folder / "examples").symlink_to(ROOT / "examples")
    with Shell(folder, os.environ, {}, patience=300) as shell:
        for command in (*prepare.commands(), *run.commands()):
            shell.check(command.text, command.expected, f"docs/install.md:{command.line}")


def upgrade_as_the_manual_does(registry):
    """Give the images other content, as a new clone would, and run the command of docs/upgrades.md."""
    for image in (f"{registry}/{name}:{VERSION}" for name in IMAGES):
        container = subprocess.check_output(["podman", "create", image], text=True).strip()
        subprocess.run(["podman", "commit", "--change=LABEL=release=next", container, image], check=True)
        subprocess.run(["podman", "rm", container], check=True)
    (command,) = (block.text for block in blocks("docs/upgrades.md") if block.text.startswith("make deploy"))
    return deploy(*command.replace("registry.example/konductor", registry).split()[2:])


def running_images():
    path = "jsonpath={.items[*].spec.template.spec.containers[*].image}"
    return set(kubectl("-n", SYSTEM, "get", "deployments", "-o", path).split())


def test_it_names_the_context_pushes_installs_waits_and_upgrades(registry, namespace, tmp_path):
    assert "make deploy IMAGES=registry.example/konductor" in deploy().stderr
    assert "is not the Helm release" in deploy(f"IMAGES={registry}").stderr
    for name in IMAGES:  # the node hides the machine's own images
        image = subprocess.run(
            ["ctr", "images", "export", "-", f"{REGISTRY}/{name}:{VERSION}"], stdout=subprocess.PIPE, check=True
        )
        subprocess.run(["podman", "load"], input=image.stdout, check=True)
        subprocess.run(["podman", "tag", f"{REGISTRY}/{name}:{VERSION}", f"{registry}/{name}:{VERSION}"], check=True)
    try:
        kubectl("delete", "-k", str(BASE))
        done = deploy(f"IMAGES={registry}", "HELM_ARGS=--set controller.workers=3")
        assert done.returncode == 0, done.stderr
        assert f"goes to the context {kubectl('config', 'current-context').strip()}" in done.stderr
        assert "false" not in kubectl("-n", SYSTEM, "get", "pods", "-o", "jsonpath={..ready}")
        namespace.apply(konductor("Mutex", "m"), annotated("holds", "true", acquire_mutex="m"))
        ended(namespace, "holds")
        assert namespace.get("pod/holds")["spec"]["initContainers"][0]["image"].startswith(registry)
        check_as_the_manual_does(tmp_path)

        namespace.apply(annotated("stays", "sleep 3600", acquire_mutex="m"))
        token, before = namespace.until_status("mutex/m", {"holder": "stays"})["status"]["token"], running_images()
        done = upgrade_as_the_manual_does(registry)
        assert done.returncode == 0, done.stderr
        assert running_images().isdisjoint(before)
        assert "KONDUCTOR_WORKERS=3" in kubectl("-n", SYSTEM, "set", "env", "deployment/konductor-controller", "--list")
        namespace.apply(annotated("next", "true", acquire_mutex="m"))
        assert namespace.until_status("mutex/m", {"waiting": 1})["status"]["token"] == token
        namespace("delete", "pod/stays", "--grace-period=1")
        ended(namespace, "next")
    finally:
        subprocess.run([needs.program("helm"), "uninstall", "konductor", "-n", SYSTEM], check=False)
        kubectl("delete", "-k", str(BASE), "--ignore-not-found")
        kubectl("apply", "-k", str(BASE))
        kubectl("-n", SYSTEM, "rollout", "status", "deployment", "--timeout=180s")
