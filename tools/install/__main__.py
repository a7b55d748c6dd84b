"""The steps of `make deploy`: check the cluster, build and push the images, and install the chart."""

import argparse
import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
from typing import TYPE_CHECKING

from koncli.cluster.kuberc import with_built_in_defaults
from koncli.doctor.redis_pods import QUERY, stuck_redis
from tools.binaries import MissingProgramError, find
from tools.deploy import CHART, NAMESPACE
from tools.install import IMAGES
from tools.install.failures import causes
from tools.install.platforms import choose_platform
from tools.stamps import VERSION

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json


def _output(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()  # noqa: S603 - the caller's programs


def _kubectl(*arguments: str) -> str:
    return _output(find("kubectl"), *with_built_in_defaults(arguments))


def _run(*command: str) -> None:
    subprocess.run(command, check=True)  # noqa: S603 - as above


def _warn(text: str) -> None:
    if text:
        print(f"warning: {text}", file=sys.stderr)


def _list(context: str, *query: str) -> list[Json]:
    """Return what `kubectl get` lists, or nothing after kubectl has printed why it cannot."""
    place = (f"--context={context}", "-n", NAMESPACE, "--request-timeout=10s")
    try:
        return list(json.loads(_kubectl(*place, "get", *query, "-o", "json"))["items"])
    except subprocess.CalledProcessError:
        return []


def check(context: str) -> str:
    """Name the context, by default the current one, and return it if the chart can be installed there."""
    try:
        context = context or _kubectl("config", "current-context")
    except subprocess.CalledProcessError:
        raise SystemExit("kubectl has no current context: choose one with make deploy CONTEXT=NAME") from None
    print(f"Konductor goes to the context {context}, namespace {NAMESPACE}", file=sys.stderr)
    shown = "jsonpath={.metadata.name} {.metadata.annotations.meta\\.helm\\.sh/release-name}"
    get = ("get", "deployment/konductor-controller", "--ignore-not-found", "--request-timeout=10s", "-o", shown)
    if _kubectl(f"--context={context}", "-n", NAMESPACE, *get).split()[-1:] not in ([], ["konductor"]):
        raise SystemExit(
            f"the Konductor in {context} is not the Helm release konductor: update it as it was installed, "
            "or hand it over to Helm: see docs/install.md#change-from-kubectl-to-helm"
        )
    return context


def node_platforms(context: str) -> list[str]:
    """Return the platform of each node, as its kubelet reports it."""
    infos = [node["status"]["nodeInfo"] for node in _list(context, "nodes")]
    return [f"{info['operatingSystem']}/{info['architecture']}" for info in infos]


def build(make: list[str], platform: str) -> None:
    """Run `make images`, which inherits the variables of `make deploy`."""
    if platform:
        print(f"The images are built for {platform}", file=sys.stderr)
    try:
        _run(*make, "--no-print-directory", "images", f"NODE_PLATFORM={platform}")
    except subprocess.CalledProcessError:
        raise SystemExit(
            'the images were not built, and the cluster is unchanged. If the error above is "exec format error", '
            "this machine needs an emulator: see docs/install.md#processor-architectures"
        ) from None


def push(registry: str, docker: list[str], options: list[str]) -> str:
    """Push the images, and return a tag of them that changes with their content: nodes keep a tag that they have."""
    names = [f"{registry}/{each}:{VERSION}" for each in IMAGES]
    digest = hashlib.sha256(_output(*docker, "image", "inspect", "--format={{.Id}}", *names).encode()).hexdigest()
    suffix = f"-{digest[:12]}"
    for name in names:
        _run(*docker, "tag", name, name + suffix)
        _run(*docker, "push", *options, name + suffix)
        _run(*docker, "push", *options, name)
    return VERSION + suffix


def install(context: str, registry: str, tag: str, options: list[str]) -> None:
    """Install or upgrade the release with its earlier values, and wait until all of it is ready."""
    place = (f"--kube-context={context}", f"--namespace={NAMESPACE}", "--create-namespace")
    images = (f"--set-string=image.registry={registry}", f"--set-string=image.tag={tag}")
    waits = ("--reset-then-reuse-values", "--wait", "--timeout=5m")
    kubectl = shlex.join(["kubectl", f"--context={context}"])
    # Said only after the failure, this would leave Redis down for Helm's five minutes.
    if finding := stuck_redis(_list(context, *QUERY), kubectl):
        _warn(f"{finding.message}: {finding.remedy}")
    try:
        _run(find("helm"), "upgrade", "--install", "konductor", str(CHART), *place, *images, *waits, *options)
    except subprocess.CalledProcessError:
        lines = ["Helm has failed with the error above", *causes(_list(context, *QUERY), kubectl)]
        raise SystemExit("\n- ".join(lines)) from None


def deploy(given: argparse.Namespace) -> None:
    """Run all steps in one context: the current one may change during the build."""
    context = check(given.context)
    choice = choose_platform(node_platforms(context), given.build_args, os.environ)
    _warn(choice.warning)
    build(given.make, choice.platform)
    tag = push(given.registry, given.docker, given.push_args)
    try:
        install(context, given.registry, tag, given.helm_args)
    finally:
        _warn(choice.warning)  # the output of the build has pushed the first warning off the screen


def main() -> None:
    """Exit with the reason if a step fails."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build_args", nargs="*", help="what `make images` adds to each build, after --")
    parser.add_argument("--context", default="")
    parser.add_argument("--registry", default="")
    for name, default in {"--make": "make", "--docker": "docker", "--push-args": "", "--helm-args": ""}.items():
        parser.add_argument(name, default=default, type=shlex.split)
    given = parser.parse_args()
    if not given.registry:
        raise SystemExit(
            "name a registry that the cluster's nodes reach: make deploy IMAGES=registry.example/konductor"
        )
    if not (given.docker and shutil.which(given.docker[0])):
        raise SystemExit(f"DOCKER={shlex.join(given.docker)} is not installed: install Docker, or add DOCKER=podman")
    try:
        deploy(given)
    except (MissingProgramError, subprocess.CalledProcessError, FileNotFoundError) as error:
        raise SystemExit(str(error)) from None


if __name__ == "__main__":
    main()
