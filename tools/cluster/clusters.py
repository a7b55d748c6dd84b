"""The clusters that the tests can run on. Each yields the words that run a command with its kubeconfig."""

import os
import re
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

import yaml

from tools.binaries import find, from_conda, installer
from tools.cluster.kubectl import write_wrapper
from tools.deploy import CHART

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

__all__ = ["copy_context", "docker_runs", "kind", "kind_lacks", "named", "node", "node_lacks", "run"]

NODE: Final = Path(__file__).with_name("node")
DEBIAN: Final = {
    "busybox": "busybox-static",
    "conntrack": "conntrack",
    "containerd": "containerd",
    "etcd": "etcd-server",
    "ip": "iproute2",
    "iptables": "iptables",
    "pgrep": "procps",
    "podman": "podman",
    "runc": "runc",
    "/usr/lib/cni/bridge": "containernetworking-plugins",
}
"""Programs of the node → their packages."""


def run(*command: str | Path) -> None:
    """Run a program. Raises `subprocess.CalledProcessError`."""
    subprocess.run(command, check=True)


def docker_runs() -> bool:
    """Tell if a Docker engine answers."""
    docker = shutil.which("docker")
    return docker is not None and subprocess.run([docker, "info"], capture_output=True, check=False).returncode == 0


def kind_lacks() -> list[str]:
    """Return what this machine lacks for `kind`."""
    return [what for what, has in {"a running Docker": docker_runs(), "kind": shutil.which("kind")}.items() if not has]


def node_lacks() -> list[str]:
    """Return what this machine lacks for `node`."""
    packages = " ".join(package for program, package in DEBIAN.items() if not shutil.which(program))
    needs = {
        "root": os.geteuid() == 0,
        "control groups of version 1": Path("/sys/fs/cgroup/memory").is_dir(),
        "micromamba, mamba or conda": installer(),
        f"apt-get install {packages}": not packages,
    }
    return [what for what, has in needs.items() if not has]


def copy_context(context: str, kubeconfig: Path) -> None:
    """Write a kubeconfig that has one context of the caller's, and no other."""
    kubeconfig.touch(mode=0o600)
    with kubeconfig.open("wb") as file:
        command = [find("kubectl"), "config", "view", "--minify", "--flatten", f"--context={context}"]
        subprocess.run(command, stdout=file, check=True)


def _on_this_machine(folder: Path) -> list[str]:
    """Return the words that run a command with the kubeconfig in `folder`, and with kubectl's own default options.

    Such a command has the developer's home folder, and so their preferences for kubectl. One on `node` has neither.
    """
    write_wrapper(folder / "bin", find("kubectl"))
    path = os.pathsep.join([str(folder / "bin"), os.environ["PATH"]])
    return ["env", f"PATH={path}", f"KONDUCTOR_E2E_KUBECONFIG={folder / 'kubeconfig'}"]


@contextmanager
def named(context: str, folder: Path) -> Iterator[list[str]]:
    """Use a context of the caller's kubeconfig."""
    copy_context(context, folder / "kubeconfig")
    yield _on_this_machine(folder)


@contextmanager
def kind(name: str, folder: Path, images: Sequence[str], version: str) -> Iterator[list[str]]:
    """Start a cluster in Docker. Without a version it has that of kind's own node image."""
    options = (f"--name={name}", f"--kubeconfig={folder / 'kubeconfig'}")
    full = f"{version}.0" if version.count(".") == 1 else version
    try:
        run("kind", "create", "cluster", *options, "--wait=3m", *([f"--image=kindest/node:v{full}"] if version else []))
        run("kind", "load", "docker-image", options[0], *images)
        yield _on_this_machine(folder)
    finally:
        run("kind", "delete", "cluster", *options)


@contextmanager
def node(name: str, images: Sequence[str], version: str) -> Iterator[list[str]]:
    """Start a cluster of one node in namespaces of its own. Its Valkey has the version of the chart's image."""
    valkey = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))["redis"]["image"]
    kubernetes = from_conda(f"kubernetes-server={version}", f"kubernetes-client={version}", "coredns")
    server = from_conda("valkey-server=" + re.findall(r":([0-9.]+)", valkey)[0])
    path = os.pathsep.join([str(kubernetes), os.environ["PATH"], str(server)])
    command = ["env", f"PATH={path}", f"CLUSTER_NAME={name}", f"VALKEY_IMAGE={valkey}", str(NODE)]
    try:
        run(*command, "up")
        run(*command, "load", *images)
        yield [*command, "exec", "--"]
    finally:
        run(*command, "down")
