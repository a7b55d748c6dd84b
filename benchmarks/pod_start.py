"""The idle time between two pods, and how much later pods start, under a real kubelet: `make bench-start`.

Times are those that the apps print, by the clock of this machine, which must be the node's. The floor is a pod with a
sidecar and an init container that do nothing: what the kubelet and the runtime take for two more containers.
"""

import argparse
import json
import os
import random
import secrets
import sys
from itertools import pairwise
from time import sleep, time
from typing import TYPE_CHECKING, Final

from benchmarks import report
from benchmarks.figures import Line, at_most, line, median, ratios
from benchmarks.readiness import after_readiness
from benchmarks.running_holders import holding_cost
from tests.e2e.cluster import Document, Namespace, install, kubectl, pod
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

STARTING: Final = {"wait-barrier": "b", "acquire-semaphore": "s"}
TURNS: Final[tuple[tuple[str, dict[str, str], float], ...]] = (
    ("`init`", {}, 2.3),
    ("`init` with early release", {"early-release": "true"}, 1.3),
    ("`schedule`", {"wait-mode": "schedule"}, 4.3),
)
"""The ways to take turns at a mutex: a name, the further annotations, and the target in seconds."""
PODS_IN_TURN: Final = 12
PODS_IN_STAGE: Final = 20
SETTLE: Final = 5.0
"""Seconds in which the node clears up after a stage."""
NOW: Final = "date +%s.%N"
TURN: Final = f"{NOW}; sleep 1; {NOW}"


def plain(script: str = NOW) -> Document:
    """Return a pod without Konductor."""
    return pod(f"pod-{secrets.token_hex(4)}", script, env=[])


def floor() -> Document:
    """Return a pod with a sidecar and an init container that do nothing."""
    manifest = plain()
    (app,) = manifest["spec"]["containers"]
    idle = ["sh", "-c", "trap exit TERM; sleep 1000 & wait"]
    manifest["spec"]["initContainers"] = [
        {**app, "name": "sidecar", "command": idle, "restartPolicy": "Always"},
        {**app, "name": "init", "command": ["true"]},
    ]
    return manifest


def annotated(annotations: dict[str, str] = STARTING, script: str = NOW) -> Document:
    """Return a pod that, by default, passes an open barrier and takes a free permit."""
    manifest = plain(script)
    manifest["metadata"]["annotations"] = {f"konductor.io/{name}": text for name, text in annotations.items()}
    return manifest


def without_sidecar() -> Document:
    """Return a pod that passes the same barrier and takes the same permit without added containers."""
    return annotated({**STARTING, "sidecar": "false"})


def prepare(namespace: Namespace) -> None:
    """Create the namespace with an open barrier, a semaphore with free permits, and a mutex."""
    kubectl("create", "namespace", namespace.name)
    for kind, name, spec in (
        ("Barrier", "b", {"expected": 1}),
        ("Semaphore", "s", {"permits": 99}),
        ("Mutex", "m", {}),
    ):
        namespace.apply({"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    until(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected", interval=0.5)
    namespace.until_status("barrier/b", {"phase": "Waiting"})
    namespace.run("arrive", "koncli barrier arrive b")


def run(namespace: Namespace, manifests: Sequence[Document]) -> list[list[float]]:
    """Run pods to their end. Return the times that each has printed, in seconds since the first was created."""
    names = [f"pod/{manifest['metadata']['name']}" for manifest in manifests]
    began = time()
    namespace("create", "-f", "-", given=json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))
    namespace("wait", *names, "--for=jsonpath={.status.phase}=Succeeded", "--timeout=300s")
    printed = [[float(word) - began for word in namespace("logs", name, "-c", "main").split()] for name in names]
    namespace("delete", *names, "--wait=false")
    return printed


def gaps_between(spans: list[list[float]]) -> list[float]:
    """Return the seconds from the end of each app to the start of the next."""
    return [following[0] - former[1] for former, following in pairwise(sorted(spans))]


def at_mutex(namespace: Namespace, more: dict[str, str]) -> list[float]:
    """Return the gaps between pods that lock the mutex, with further annotations."""
    return gaps_between(run(namespace, [annotated({"acquire-mutex": "m", **more}, TURN) for _ in range(PODS_IN_TURN)]))


def in_one_job(namespace: Namespace) -> list[float]:
    """Return the gaps between the plain pods of a Job with `parallelism: 1`."""
    spec = {"completions": PODS_IN_TURN, "parallelism": 1, "template": {"spec": plain(TURN)["spec"]}}
    namespace.apply({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "serial"}, "spec": spec})
    namespace("wait", "job/serial", "--for=condition=Complete", "--timeout=300s")
    names = namespace("get", "pods", "-l", "job-name=serial", "-o", "name").split()
    spans = [[float(word) for word in namespace("logs", name).split()] for name in names]
    namespace("delete", "job/serial", "--cascade=foreground")
    return gaps_between(spans)


def idle_times(namespace: Namespace) -> list[Line]:
    """Let pods that work for a second take turns at the mutex, in each way. Return the seconds between their apps."""
    lines = [line(name, at_mutex(namespace, more), "s", at_most(target)) for name, more, target in TURNS]
    serial = in_one_job(namespace)
    return [
        *lines,
        line("without a sidecar", at_mutex(namespace, {"sidecar": "false"}), "s", at_most(median(serial) + 0.3)),
        line("a plain Job with `parallelism: 1`", serial, "s"),
    ]


def start(namespace: Namespace, make: Callable[[], Document], pods: int) -> float:
    """Create pods together, and return the seconds until the median one ran its own container."""
    if pods > 1:
        sleep(SETTLE)
    sleep(random.random())  # the last pod has ended at a tick of the kubelet, and real pods come at any time
    return median([times[0] for times in run(namespace, [make() for _ in range(pods)])])


def in_turns(
    namespace: Namespace, kinds: Sequence[Callable[[], Document]], pods: int, rounds: int
) -> list[Sequence[float]]:
    """Return the start times of each kind of pod, after one round that is not counted."""
    seconds = [[start(namespace, make, pods) for make in kinds] for _ in range(rounds + 1)]
    return list(zip(*seconds[1:], strict=True))


def starts(namespace: Namespace, rounds: int) -> list[Line]:
    """Return what two more containers add to the start of a single pod."""
    plains, floors, annotateds, bare = in_turns(namespace, (plain, floor, annotated, without_sidecar), 1, rounds)

    def added(seconds: Sequence[float]) -> list[float]:
        return [later - earlier for later, earlier in zip(seconds, plains, strict=True)]

    return [
        line("start of a plain pod", plains, "s"),
        line("added by two containers that do nothing", added(floors), "s"),
        line("added by a wait and an acquire", added(annotateds), "s", at_most(1.1)),
        line("added by both without a sidecar", added(bare), "s", at_most(0.3)),
    ]


def stages_without_sidecar(namespace: Namespace, rounds: int) -> list[Line]:
    """Return when the median pod of a stage runs if Konductor adds no containers.

    The difference from plain pods can be smaller than that between two rounds, so this needs many rounds.
    """
    plains, bare = in_turns(namespace, (plain, without_sidecar), PODS_IN_STAGE, rounds)
    return [
        line("plain pods", plains, "s"),
        line("with both, without a sidecar", bare, "s"),
        line("without a sidecar / plain pods", ratios(bare, plains), target=at_most(1.4)),
    ]


def stages_with_sidecar(namespace: Namespace, rounds: int) -> list[Line]:
    """Return when the median pod of a stage runs if it has two more containers."""
    plains, floors, annotateds = in_turns(namespace, (plain, floor, annotated), PODS_IN_STAGE, rounds)
    return [
        line("plain pods", plains, "s"),
        line("with two containers that do nothing", floors, "s"),
        line("with a wait and an acquire", annotateds, "s"),
        line("two containers that do nothing / plain pods", ratios(floors, plains)),
        line("a wait and an acquire / plain pods", ratios(annotateds, plains), target=at_most(3)),
    ]


def main() -> int:
    """Run on the cluster of KONDUCTOR_E2E_KUBECONFIG, and print the report."""
    namespace = Namespace(f"konductor-bench-{secrets.token_hex(3)}")
    parts: dict[str, Callable[[], list[Line]]] = {
        "idle time": lambda: idle_times(namespace),
        "readiness": lambda: after_readiness(namespace),
        "pod start": lambda: starts(namespace, given.rounds),
        "stage start": lambda: stages_without_sidecar(namespace, given.rounds),
        "stage with a sidecar": lambda: stages_with_sidecar(namespace, given.stages),
        "running holders": lambda: holding_cost(namespace),
    }
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pod_start", description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--rounds", type=int, default=15, help="starts of single pods, and of stages without a sidecar (15)"
    )
    parser.add_argument("--stages", type=int, default=3, help="starts of stages with a sidecar, which take longer (3)")
    parser.add_argument("--only", action="append", choices=parts, help="run this part; may be given several times")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    given = parser.parse_args()
    if not os.environ.get("KONDUCTOR_E2E_KUBECONFIG"):
        parser.error("no cluster is named: run make bench-start")
    os.environ["KUBECONFIG"] = os.environ["KONDUCTOR_E2E_KUBECONFIG"]
    load = report.load()
    install()
    try:
        prepare(namespace)
        tables = {name: parts[name]() for name in given.only or parts}
    finally:
        kubectl("delete", "namespace", namespace.name, "--wait=false", "--ignore-not-found")
    for name, lines in tables.items():
        print(text := f"{load}\n\n{report.table(lines)}")
        if given.docs:
            report.insert(name, text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
