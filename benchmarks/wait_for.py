"""What `wait-for` adds to a pod's start, and what waiting pods cost, under a real kubelet: `make bench-wait-for`.

Each measured pod is the first of a new ReplicaSet, so its wait includes the write of a WaitRecord.

Those pods wait for a complete Job and a ready Service. Then 1,000 pods wait for a missing Job and Service. Their cost
is the CPU time of both controller replicas over two minutes, from 30 s after the last pod has got its Event `Waiting`.
"""

import argparse
import json
import os
import random
import secrets
import sys
from time import sleep, time
from typing import TYPE_CHECKING, Final

from benchmarks import report
from benchmarks.cluster_cpu import controllers_share
from benchmarks.fan_in import fan_ins
from benchmarks.figures import Line, at_most, line
from benchmarks.pod_start import NOW, annotated, plain
from tests.e2e.cluster import Namespace, install, kubectl
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Document

WAITING: Final = {"wait-for": "job/migrate, service/db"}
SERVING: Final = f"{NOW}; trap exit TERM; sleep 10000 & wait"
NAMESPACES: Final = 100
PODS_EACH: Final = 10


def create(*manifests: Document) -> None:
    """Create objects with one call of kubectl."""
    kubectl("create", "-f", "-", given=json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))


def replica_set(namespace: str, pod: Document, replicas: int = 1) -> Document:
    """Return a ReplicaSet of such pods. Their label `app` is its name."""
    labels = {"app": pod["metadata"]["name"]}
    template = {"metadata": {**pod["metadata"], "labels": labels}, "spec": {**pod["spec"], "restartPolicy": "Always"}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    metadata = {"name": labels["app"], "namespace": namespace}
    return {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata, "spec": spec}


def start(namespace: Namespace, pod: Document) -> float:
    """Return the seconds from the creation of a ReplicaSet to the first command of its pod."""
    name = f"replicaset/{pod['metadata']['name']}"
    sleep(random.random())  # real pods come at any time between two ticks of the kubelet
    began = time()
    create(replica_set(namespace.name, pod))
    namespace("wait", name, "--for=jsonpath={.status.readyReplicas}=1", "--timeout=120s")
    seconds = float(namespace("logs", name)) - began
    namespace("delete", name, "--cascade=foreground")
    return seconds


def starts(namespace: Namespace, rounds: int) -> list[Line]:
    """Start plain pods and pods whose conditions are met in turns, after one round that is not counted."""
    database = replica_set(namespace.name, plain(SERVING))
    service = {"selector": database["spec"]["selector"]["matchLabels"], "ports": [{"port": 5432}]}
    migration = annotated({"wait-for": "service/db"})
    job = {"template": {"metadata": migration["metadata"], "spec": migration["spec"]}}
    namespace.apply(
        database,
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": service},
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "migrate"}, "spec": job},
    )
    plains, added = [], []
    for _ in range(rounds + 1):
        plains.append(start(namespace, plain(SERVING)))
        added.append(start(namespace, annotated(WAITING, SERVING)) - plains[-1])
    return [
        line("start of a plain replica", plains[1:], "s"),
        line("added by `wait-for`", added[1:], "s", at_most(0.3)),
    ]


def waiting_cost(namespaces: list[str]) -> Line:
    """Let pods wait for a missing Job and Service, and measure the controllers once each pod has its Event."""
    count = len(namespaces) * PODS_EACH
    create(*({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in namespaces))
    create(*(replica_set(name, annotated(WAITING), PODS_EACH) for name in namespaces))
    events = "get", "events", "-A", "--field-selector=reason=Waiting", "-o", "jsonpath={.items[*].metadata.namespace}"

    def all_wait() -> bool:
        return sum(name in namespaces for name in kubectl(*events).split()) >= count

    until(all_wait, "all pods wait", timeout=600, interval=5)
    share = controllers_share()
    return Line(f"{count:,} waiting pods in {len(namespaces)} namespaces", share, "% of a core", None, at_most(5))


def main() -> int:
    """Run on the cluster of KONDUCTOR_E2E_KUBECONFIG, and print the report."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.wait_for", description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=15, help="starts of each kind of pod (15)")
    parser.add_argument("--only", choices=["fan-in", "wait-for"], help="measure only this")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    given = parser.parse_args()
    if not os.environ.get("KONDUCTOR_E2E_KUBECONFIG"):
        parser.error("no cluster is named: run make bench-wait-for")
    os.environ["KUBECONFIG"] = os.environ["KONDUCTOR_E2E_KUBECONFIG"]
    load = report.load()
    install()
    name = f"konductor-bench-{secrets.token_hex(3)}"
    teams = [f"{name}-{number}" for number in range(NAMESPACES)]
    tables = {} if given.only == "wait-for" else {"fan-in": fan_ins(name)}
    try:
        if given.only != "fan-in":
            kubectl("create", "namespace", name)
            tables["wait-for"] = [*starts(Namespace(name), given.rounds), waiting_cost(teams)]
    finally:
        kubectl("delete", "namespace", name, *teams, "--wait=false", "--ignore-not-found")
    for section, lines in tables.items():
        print(text := f"{load}\n\n{report.table(lines)}")
        if given.docs:
            report.insert(section, text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
