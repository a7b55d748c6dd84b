"""Install Konductor for docs/tutorial.md, in a kind cluster of its own or in a named context.

Every call of kubectl gets a kubeconfig that has only that cluster. The caller's kubeconfig is never written.
"""

import argparse
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from koncli.cluster.kuberc import with_built_in_defaults
from tools.binaries import MissingProgramError, find
from tools.cluster import clusters, images
from tools.podman import BuildError, Podman

NAME: Final = "konductor-tutorial"
"""Of the kind cluster, of the reader's namespace, and in the label that kustomization.yaml sets."""
LABEL: Final = f"app.kubernetes.io/managed-by={NAME}"
"""Marks the nodes of the kind cluster as ours."""
SYSTEM: Final = "konductor-system"
KUSTOMIZATION: Final = Path(__file__).parent


class RefusedError(Exception):
    """Konductor cannot be installed; the message says what to do."""


def _output(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def _command(kubectl: list[str], *arguments: str) -> list[str]:
    """Return a call of `kubectl` to which the default options in the user's preferences do not apply."""
    return [*kubectl, *with_built_in_defaults(arguments)]


def start_kind(kubeconfig: Path, kubectl: list[str]) -> None:
    """Create the kind cluster unless an earlier call has, and write its kubeconfig, which `kubectl` reads."""
    if lacks := clusters.kind_lacks():
        raise RefusedError(
            f"a kind cluster needs {' and '.join(lacks)}. To use a cluster that you have, name its context: "
            "make tutorial CONTEXT=minikube LOAD='minikube image load'"
        )
    options = (f"--name={NAME}", f"--kubeconfig={kubeconfig}")
    if NAME not in _output("kind", "get", "clusters").split():
        clusters.run("kind", "create", "cluster", *options, "--wait=3m")
        clusters.run(*_command(kubectl, "label", "nodes", "--all", LABEL))
        return
    clusters.run("kind", "export", "kubeconfig", *options)
    get_nodes = _command(kubectl, "get", "nodes", "--request-timeout=10s", "-o", "name", f"--selector={LABEL}")
    if not _output(*get_nodes):
        raise RefusedError(
            f"kind has a cluster {NAME} without the label that make tutorial gives its own, so nothing was changed. "
            "If that cluster is yours, and Konductor may be installed in it, run: "
            f"make tutorial CONTEXT=kind-{NAME} LOAD='kind load docker-image --name={NAME}'"
        )


def is_installed(kubectl: list[str]) -> bool:
    """Tell whether an earlier call has installed Konductor. Raises `RefusedError` for anybody else's installation."""
    shown = "jsonpath={.metadata.name} {.metadata.labels.app\\.kubernetes\\.io/managed-by}"
    get = _command(kubectl, "get", "--ignore-not-found", "--request-timeout=10s")
    found = _output(*get, "namespace", SYSTEM, "-o", shown)
    if found.split() == [SYSTEM, NAME]:
        return True
    # An installation in another namespace has CRDs and webhook configurations too, which the manifests would overwrite.
    if found or _output(*get, "crd", "semaphores.konductor.io", "-o", "name"):
        raise RefusedError(
            f"the cluster has Konductor's CRDs or a namespace {SYSTEM} that make tutorial has not created, so nothing "
            "was changed. If Konductor runs there, follow the tutorial in an empty namespace, with .venv/bin/koncli"
        )
    return False


def build_and_load(load: list[str]) -> None:
    """Build the images, and give each to the command `load`, if there is one."""
    if clusters.docker_runs():
        images.own_with_docker()
    else:
        try:
            find("podman")
        except MissingProgramError:
            raise RefusedError("building the images needs a running Docker, or podman") from None
        with tempfile.TemporaryDirectory() as folder:
            images.own_with_podman(Podman(Path(folder)))
    if load:
        for image in images.OWN:
            clusters.run(*load, image)


def install(kubectl: list[str], *, again: bool) -> None:
    """Apply the manifests, and wait until the controller and the webhook are ready."""
    clusters.run(*_command(kubectl, "apply", "--kustomize", str(KUSTOMIZATION)))
    if again:
        # The images have the same names as before, so nothing else would replace the pods.
        clusters.run(*_command(kubectl, "-n", SYSTEM, "rollout", "restart", "deployment"))
    try:
        clusters.run(*_command(kubectl, "-n", SYSTEM, "rollout", "status", "deployment", "--timeout=5m"))
    except subprocess.CalledProcessError:
        raise RefusedError(
            f"Konductor is not ready: {shlex.join(kubectl)} -n {SYSTEM} describe pods says why. If the nodes lack the "
            "images, repeat the command with LOAD='COMMAND THAT LOADS AN IMAGE'"
        ) from None


def write_env(file: Path, kubeconfig: Path) -> None:
    """Write the commands that point a shell's kubectl and koncli at the cluster."""
    file.write_text(
        f"export KUBECONFIG={shlex.quote(str(kubeconfig))}\n"
        f'export PATH={shlex.quote(str(Path(sys.prefix, "bin")))}:"$PATH"\n'
        "unset KONDUCTOR_REDIS_URL KONDUCTOR_CONTEXT KONDUCTOR_NAMESPACE KONCLI_NAMESPACE\n",
        encoding="utf-8",
    )


def prepare(context: str, load: list[str], folder: Path) -> str:
    """Install Konductor, and return how to reach and remove it."""
    if load and not context:
        raise RefusedError("LOAD is for a cluster that you name: add CONTEXT=NAME")
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    kubeconfig = folder.resolve() / "kubeconfig"
    # A shell that has read the last call's env file uses `kubeconfig`, so that changes only when all has worked.
    candidate = kubeconfig.with_suffix(".new")
    candidate.unlink(missing_ok=True)
    kubectl = [find("kubectl"), f"--kubeconfig={candidate}"]
    if context:
        clusters.copy_context(context, candidate)
        removal = shlex.join(["kubectl", f"--context={context}", "delete", "-k", "tools/tutorial"])
    else:
        start_kind(candidate, kubectl)
        load = ["kind", "load", "docker-image", f"--name={NAME}"]
        removal = f"kind delete cluster --name={NAME}"
    again = is_installed(kubectl)
    build_and_load(load)
    install(kubectl, again=again)
    _output(*_command(kubectl, "config", "set-context", "--current", f"--namespace={NAME}"))
    candidate.replace(kubeconfig)
    write_env(folder / "env", kubeconfig)
    return (
        f"\nKonductor runs in {f'the context {context}' if context else f'the kind cluster {NAME}'}.\n"
        f"To use it in this shell:\n  . {shlex.quote(str(folder / 'env'))}\n"
        f"To delete it, with all Konductor resources of that cluster and the namespace {NAME}:\n  {removal}\n"
        "Go on with docs/tutorial.md."
    )


def main() -> None:
    """Exit with the reason if a step fails."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--context", default="", help="context of the kubeconfig; by default a kind cluster is created")
    parser.add_argument("--load", default="", type=shlex.split, help="command that brings an image into that cluster")
    parser.add_argument("--folder", default="build/tutorial", type=Path, help="where the kubeconfig goes")
    given = parser.parse_args()
    try:
        print(prepare(given.context, given.load, given.folder))
    except (RefusedError, BuildError, MissingProgramError, subprocess.CalledProcessError, FileNotFoundError) as error:
        raise SystemExit(str(error)) from None


if __name__ == "__main__":
    main()
