"""How much later a pod with a wait and an acquire starts than a plain one, under a real kubelet: `make bench-start`.

Nothing has to be waited for: the barrier is open, and permits are free. A time runs from the creation of a pod to the
first command of its own container, by the clock of this machine, which must be the node's.
"""

from __future__ import annotations

import argparse
import os
import random
import secrets
import sys
from time import sleep, time
from typing import Any, Final

from benchmarks import report
from benchmarks.figures import Line, at_most, line
from tests.deploy.rendering import BASE
from tests.e2e.cluster import SYSTEM, Namespace, kubectl, pod
from tests.support.servers import until

PLAIN: Final = "a plain pod"
ANNOTATED: Final = "a pod with a wait and an acquire"
PODS: Final = {PLAIN: {}, ANNOTATED: {"konductor.io/wait-barrier": "b", "konductor.io/acquire-semaphore": "s"}}


def _start(namespace: Namespace, annotations: dict[str, str]) -> float:
    """Run a pod to its end, and return the seconds until its own container ran."""
    name = f"pod-{secrets.token_hex(4)}"
    manifest = pod(name, "date +%s.%N", env=[])
    manifest["metadata"]["annotations"] = annotations
    sleep(random.random())  # the last pod has ended at a tick of the kubelet, and real pods come at any time
    began = time()
    namespace.apply(manifest)
    namespace("wait", f"pod/{name}", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=120s")
    return float(namespace("logs", name, "-c", "main")) - began


def measure(namespace: Namespace, rounds: int) -> list[Line]:
    """Start both kinds of pod in turns, after one round that is not counted."""
    objects: list[tuple[str, str, dict[str, Any]]] = [
        ("Barrier", "b", {"expected": 1}),
        ("Semaphore", "s", {"permits": 9}),
    ]
    for kind, name, spec in objects:
        namespace.apply({"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    until(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected", interval=0.5)
    namespace.until_status("barrier/b", {"phase": "Waiting"})
    namespace.run("arrive", "koncli barrier arrive b")
    seconds = [{name: _start(namespace, each) for name, each in PODS.items()} for _ in range(rounds + 1)][1:]
    return [
        *(line(f"start of {name}", [each[name] for each in seconds], "s") for name in PODS),
        line("… beyond a plain pod", [each[ANNOTATED] - each[PLAIN] for each in seconds], "s", at_most(2)),
    ]


def main() -> int:
    """Run on the cluster of KONDUCTOR_E2E_KUBECONFIG, and print the report."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pod_start", description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=15, help="pods of each kind (15)")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    given = parser.parse_args()
    if not os.environ.get("KONDUCTOR_E2E_KUBECONFIG"):
        parser.error("no cluster is named: run make bench-start")
    os.environ["KUBECONFIG"] = os.environ["KONDUCTOR_E2E_KUBECONFIG"]
    load, namespace = report.load(), Namespace(f"konductor-bench-{secrets.token_hex(3)}")
    kubectl("apply", "-k", str(BASE))
    kubectl("-n", SYSTEM, "rollout", "status", "deployment", "--timeout=180s")
    kubectl("create", "namespace", namespace.name)
    try:
        kubectl("label", "namespace", namespace.name, "konductor.io/enabled=true")
        text = f"{load}\n\n{report.table(measure(namespace, given.rounds))}"
    finally:
        kubectl("delete", "namespace", namespace.name, "--wait=false")
    print(text)
    if given.docs:
        report.insert("pod start", text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
