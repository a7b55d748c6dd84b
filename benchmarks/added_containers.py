"""The CPU time and the delay of the added containers, beside the last release and the floor: `make bench-added`.

Twenty pods start together. Each app first prints the time, and the CPU time of its pod's control group. So the figures
include what the runtime does inside a container before its program starts, but not the kubelet and containerd.

A *floor* runs without Konductor, and has only costs that this design cannot avoid: in a stage, two more containers that
do nothing. The pods without the hook show what the prompt stop of a starting sidecar costs. The kinds take turns.

The three tables have the parts of a single pod's CPU time, the CPU time of the median pod of a stage, and the time
until its app starts. The parts are the sidecar (the *keeper*), the init container that waits and acquires, and the
keeper's postStart hook. The init container and the hook each start Python, and import next to nothing. The keeper also
pays for click, redis-py, Konductor's modules, the TLS connection and the calls to Redis.
"""

import argparse
import json
import os
import secrets
import subprocess
import sys
from pathlib import Path
from time import sleep, time
from typing import TYPE_CHECKING, Final, NamedTuple

from benchmarks import report
from benchmarks.figures import Line, at_most, line, median, ratios
from benchmarks.last_release import PRESENT, RELEASE, ROOT
from benchmarks.pod_start import NOW, PODS_IN_STAGE, SETTLE, annotated, floor, plain, prepare, without_sidecar
from benchmarks.pods import PYTHON
from tests.e2e.cluster import Document, Namespace, install, kubectl, redis_cli
from tools.stamps import REGISTRY

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

ACCOUNTS: Final = "/sys/fs/cgroup/cpuacct"
SCRIPT: Final = f"{NOW}; cat /accounts/kubepods/*/pod$OWN_UID/cpuacct.usage"
INJECTED: Final = "a wait and an acquire"
RELEASED: Final = f"{INJECTED}, {RELEASE}"


class Stage(NamedTuple):
    """When the median pod's app has started, and the CPU time that the median pod had taken by then, in seconds."""

    start: float
    cpu: float


class Parts(NamedTuple):
    """The CPU time of one pod's init containers until its app runs, in milliseconds."""

    sidecar: float
    hook: float
    init: float


def with_hook() -> Document:
    """Return a pod with two containers that do nothing, and a postStart hook that does nothing."""
    manifest = floor()
    manifest["spec"]["initContainers"][0]["lifecycle"] = {"postStart": {"exec": {"command": ["true"]}}}
    return manifest


def with_python(image: str, program: str) -> Document:
    """Return a pod with such a hook, whose init container runs a program in the image's Python."""
    manifest = with_hook()
    manifest["spec"]["initContainers"][1] |= {"image": image, "command": [PYTHON, "-Ic", program]}
    return manifest


def injected(namespace: Namespace) -> Document:
    """Return a pod with a wait and an acquire, as the webhook makes it."""
    admitted: Document = json.loads(
        namespace("create", "--dry-run=server", "-ojson", "-f-", given=json.dumps(annotated()))
    )
    return admitted


def load_released_functions() -> None:
    """Load the Redis Functions that the sidecar of the last release calls, as an upgrade would have left them."""
    path = f"{RELEASE}:konductor_core/storage/functions.lua"
    redis_cli(
        "-x", "FUNCTION", "LOAD", "REPLACE", given=subprocess.check_output(["git", "show", path], cwd=ROOT, text=True)
    )


def copy_of(template: Document, image: str) -> Document:
    """Return a copy of an injected pod with another image. The webhook leaves the containers of a copy as they are."""
    manifest: Document = json.loads(json.dumps(template))
    kept = {name: manifest["metadata"][name] for name in ("annotations", "labels")}
    manifest["metadata"] = {**plain()["metadata"], **kept}
    for container in manifest["spec"]["initContainers"]:
        container["image"] = image
    return manifest


def without_hook(manifest: Document) -> Document:
    """Remove the postStart hook from the sidecar of an injected pod."""
    del manifest["spec"]["initContainers"][0]["lifecycle"]
    manifest["metadata"]["annotations"]["konductor.io/inject"] = "false"  # or the webhook would restore the hook
    return manifest


def accounted(manifest: Document) -> Document:
    """Let a pod's app print the time, and the nanoseconds of CPU time that the pod has taken."""
    (app,) = manifest["spec"]["containers"]
    app["command"] = ["sh", "-ec", SCRIPT]
    app.setdefault("env", []).append({"name": "OWN_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}})
    app.setdefault("volumeMounts", []).append({"name": "accounts", "mountPath": "/accounts", "readOnly": True})
    manifest["spec"].setdefault("volumes", []).append({"name": "accounts", "hostPath": {"path": ACCOUNTS}})
    return manifest


def images_and_hooks(manifest: Document) -> list[tuple[str, object]]:
    """Return what tells the kinds of pods apart."""
    containers = manifest["spec"].get("initContainers", ())
    return [(container["image"], container.get("lifecycle")) for container in containers]


def stage(namespace: Namespace, make: Callable[[], Document], pods: int) -> Stage:
    """Create pods together, and run them to their end."""
    manifests = [accounted(make()) for _ in range(pods)]
    names = [f"pod/{manifest['metadata']['name']}" for manifest in manifests]
    given = json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests})
    began = time()
    namespace("create", "-f-", given=given)
    namespace("wait", *names, "--for=jsonpath={.status.phase}=Succeeded", "--timeout=300s")
    if images_and_hooks(namespace.get(names[0])) != images_and_hooks(manifests[0]):
        raise SystemExit(f"the webhook has changed the init containers of {names[0]}")
    printed = [namespace("logs", name, "-c", "main").split() for name in names]
    namespace("delete", *names, "--wait=false")
    return Stage(median([float(at) - began for at, _ in printed]), median([int(cpu) / 1e9 for _, cpu in printed]))


def parts(namespace: Namespace, manifest: Document) -> Parts:
    """Start one pod, and read its control groups while its app sleeps."""

    def milliseconds(files: Iterable[Path]) -> float:
        return sum(int(file.read_text(encoding="ascii").split()[0]) for file in files) / 1e6

    manifest["spec"]["containers"][0]["command"] = ["sh", "-c", "trap exit TERM; sleep 1000 & wait"]
    name = f"pod/{manifest['metadata']['name']}"
    namespace("create", "-f-", given=json.dumps(manifest))
    namespace("wait", name, "--for=condition=Ready", "--timeout=60s")
    running = namespace.get(name)
    (pod,) = Path(ACCOUNTS).glob(f"kubepods/*/pod{running['metadata']['uid']}")
    sidecar = pod / running["status"]["initContainerStatuses"][0]["containerID"].partition("//")[2]
    first = (sidecar / "cgroup.procs").read_text(encoding="ascii").split()[0]
    own = milliseconds(Path("/proc", first).glob("task/*/schedstat"))
    # What has exited is left over: the hook in the sidecar's group, and the init container in the pod's.
    hook = milliseconds([sidecar / "cpuacct.usage"]) - own
    init = milliseconds([pod / "cpuacct.usage"]) - milliseconds(pod.glob("*/cpuacct.usage"))
    namespace("delete", name)
    return Parts(own, hook, init)


def profile(namespace: Namespace, rounds: int) -> list[Line]:
    """Split the CPU time of single pods by container."""
    template = injected(namespace)
    image = template["spec"]["initContainers"][0]["image"]
    kinds: list[Callable[[], Document]] = [
        lambda: copy_of(template, image),
        with_hook,
        lambda: with_python(image, "import os; os._exit(0)"),
    ]
    present, idle, python = zip(*([parts(namespace, make()) for make in kinds] for _ in range(rounds)), strict=True)
    rows = {
        "the keeper": [each.sidecar for each in present],
        "the acquire container": [each.init for each in present],
        "floor: a container whose Python does nothing": [each.init for each in python],
        "floor: a container that does nothing": [each.init for each in idle],
        "the keeper's hook": [each.hook for each in present],
        "floor: a hook that does nothing": [each.hook for each in idle],
    }
    return [line(name, values, "ms") for name, values in rows.items()]


def measure(namespace: Namespace, rounds: int) -> dict[str, list[Line]]:
    """Start each kind of stage in turns, after one pod of each that is not counted."""
    template = injected(namespace)
    image = template["spec"]["initContainers"][0]["image"]
    kinds: dict[str, Callable[[], Document]] = {
        "plain pods": plain,
        "floor: two containers that do nothing": floor,
        RELEASED: lambda: copy_of(template, f"{REGISTRY}/konductor-slim:{RELEASE}"),
        INJECTED: lambda: copy_of(template, image),
        "both without the hook": lambda: without_hook(copy_of(template, image)),
        "both without a sidecar": without_sidecar,
    }
    for make in kinds.values():
        stage(namespace, make, 1)
    stages: dict[str, list[Stage]] = {name: [] for name in kinds}
    for _ in range(rounds):
        for name, make in kinds.items():
            sleep(SETTLE)
            stages[name].append(stage(namespace, make, PODS_IN_STAGE))
    starts = {name: [each.start for each in found] for name, found in stages.items()}
    cpu = {name: [each.cpu * 1e3 for each in found] for name, found in stages.items()}
    return {"added cpu": _lines(cpu, "ms", 0.7), "added delay": _lines(starts, "s", 0.8)}


def _lines(samples: dict[str, list[float]], unit: str, target: float) -> list[Line]:
    return [
        *(line(name, values, unit) for name, values in samples.items()),
        line(f"{PRESENT} / {RELEASE}", ratios(samples[INJECTED], samples[RELEASED]), target=at_most(target)),
    ]


def main() -> int:
    """Run on the cluster of KONDUCTOR_E2E_KUBECONFIG, and print the report."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.added_containers", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="starts of each kind of pod and stage (5)")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    given = parser.parse_args()
    if not os.environ.get("KONDUCTOR_E2E_KUBECONFIG"):
        parser.error("no cluster is named: run make bench-added")
    if not Path(ACCOUNTS, "kubepods").is_dir():
        parser.error("it reads control groups of version 1, so it needs the local node of make test-cluster, not kind")
    os.environ["KUBECONFIG"] = os.environ["KONDUCTOR_E2E_KUBECONFIG"]
    load = report.load()
    install()
    namespace = Namespace(f"konductor-bench-{secrets.token_hex(3)}")
    try:
        prepare(namespace)
        load_released_functions()
        tables = {"added parts": profile(namespace, given.rounds), **measure(namespace, given.rounds)}
    finally:
        kubectl("delete", "namespace", namespace.name, "--wait=false", "--ignore-not-found")
    for name, lines in tables.items():
        print(text := f"{load}\n\n{report.table(lines)}")
        if given.docs:
            report.insert(name, text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
