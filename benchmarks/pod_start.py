"""The idle time between two pods, and how much later a pod starts, under a real kubelet: `make bench-start`.

Times are those that the apps print, by the clock of this machine, which must be the node's. The pods of the last
release are injected by its code, in a namespace that the webhook leaves alone, and run the present image.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import secrets
import subprocess
import sys
from itertools import pairwise
from time import sleep, time
from typing import Any, Final

from benchmarks import last_release, report
from benchmarks.figures import Line, at_most, line
from benchmarks.last_release import PRESENT, RELEASE
from konductor_webhook.injection.containers import SLIM_IMAGE
from tests.deploy.rendering import BASE
from tests.e2e.cluster import SYSTEM, VERSION, Namespace, kubectl, pod
from tests.support.servers import until

STARTING: Final = {"wait-barrier": "b", "acquire-semaphore": "s"}
TURNS: Final[tuple[tuple[str, dict[str, str], float], ...]] = (
    ("`init`", {}, 2.3),
    ("`init` with early release", {"early-release": "true"}, 1.3),
    ("`schedule`", {"wait-mode": "schedule"}, 4.3),
)
"""The ways to take turns at a mutex: a name, the further annotations, and the target in seconds."""
PODS_IN_TURN: Final = 12

_INJECT: Final = """
import json, sys
from konductor_webhook.containers import Defaults
from konductor_webhook.inject import inject
print(json.dumps(inject(json.load(sys.stdin), Defaults(sys.argv[1])).pod))
"""


class Version:
    """A namespace whose pods the webhook injects, or, with `python`, the code that this command imports."""

    def __init__(self, namespace: Namespace, python: list[str] | None) -> None:
        self.namespace, self._python = namespace, python

    def prepare(self) -> None:
        """Create the namespace with an open barrier, a semaphore with free permits, and a mutex."""
        namespace = self.namespace
        kubectl("create", "namespace", namespace.name)
        kubectl("label", "namespace", namespace.name, f"konductor.io/enabled={str(not self._python).lower()}")
        for kind, name, spec in (
            ("Barrier", "b", {"expected": 1}),
            ("Semaphore", "s", {"permits": 9}),
            ("Mutex", "m", {}),
        ):
            namespace.apply({"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
        until(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected", interval=0.5)
        namespace.until_status("barrier/b", {"phase": "Waiting"})
        namespace.run("arrive", "koncli barrier arrive b")

    def start(self, annotations: dict[str, str]) -> float:
        """Run a pod to its end, and return the seconds until its own container ran."""
        manifest = self._pod("date +%s.%N", annotations)
        sleep(random.random())  # the last pod has ended at a tick of the kubelet, and real pods come at any time
        began = time()
        self.namespace.apply(manifest)
        return self._printed([manifest])[0][0] - began

    def gaps(self, annotations: dict[str, str]) -> list[float]:
        """Let pods that work for a second take turns at the mutex, and return the seconds between their apps."""
        script = "date +%s.%N; sleep 1; date +%s.%N"
        manifests = [self._pod(script, {"acquire-mutex": "m", **annotations}) for _ in range(PODS_IN_TURN)]
        self.namespace.apply(*manifests)
        return [following[0] - former[1] for former, following in pairwise(sorted(self._printed(manifests)))]

    def _pod(self, script: str, annotations: dict[str, str]) -> dict[str, Any]:
        manifest = pod(f"pod-{secrets.token_hex(4)}", script, env=[])
        manifest["metadata"]["annotations"] = {f"konductor.io/{name}": text for name, text in annotations.items()}
        if self._python:
            command = [*self._python, "-c", _INJECT, f"{SLIM_IMAGE}:{VERSION}"]
            manifest = json.loads(subprocess.check_output(command, input=json.dumps(manifest), text=True))
        return manifest

    def _printed(self, manifests: list[dict[str, Any]]) -> list[list[float]]:
        names = [f"pod/{manifest['metadata']['name']}" for manifest in manifests]
        self.namespace("wait", *names, "--for=jsonpath={.status.phase}=Succeeded", "--timeout=300s")
        return [list(map(float, self.namespace("logs", name, "-c", "main").split())) for name in names]


def idle_times(versions: dict[str, Version]) -> list[Line]:
    """Return the idle time of a mutex for each way and version."""
    lines = []
    for name, more, target in TURNS:
        lines.append(line(name, versions[PRESENT].gaps(more), "s", at_most(target)))
        if "early-release" not in more:
            lines.append(line(f"{name}, as {RELEASE} injects it", versions[RELEASE].gaps(more), "s"))
    return lines


def starts(versions: dict[str, Version], rounds: int) -> list[Line]:
    """Start a plain pod and an annotated one of each version in turns, after one round that is not counted."""
    seconds = [
        (versions[PRESENT].start({}), versions[PRESENT].start(STARTING), versions[RELEASE].start(STARTING))
        for _ in range(rounds + 1)
    ][1:]
    return [
        line("start of a plain pod", [plain for plain, _, _ in seconds], "s"),
        line("added by a wait and an acquire", [present - plain for plain, present, _ in seconds], "s", at_most(1.8)),
        line(f"… as {RELEASE} injects them", [released - plain for plain, _, released in seconds], "s"),
    ]


def main() -> int:
    """Run on the cluster of KONDUCTOR_E2E_KUBECONFIG, and print the report."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pod_start", description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=15, help="starts of each kind of pod (15)")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    given = parser.parse_args()
    if not os.environ.get("KONDUCTOR_E2E_KUBECONFIG"):
        parser.error("no cluster is named: run make bench-start")
    os.environ["KUBECONFIG"] = os.environ["KONDUCTOR_E2E_KUBECONFIG"]
    load = report.load()
    kubectl("apply", "-k", str(BASE))
    kubectl("-n", SYSTEM, "rollout", "status", "deployment", "--timeout=180s")
    with last_release.pythons() as pythons:
        versions = {
            name: Version(Namespace(f"konductor-bench-{secrets.token_hex(3)}"), None if name == PRESENT else python)
            for name, python in pythons.items()
        }
        try:
            for version in versions.values():
                version.prepare()
            tables = {"idle time": idle_times(versions), "pod start": starts(versions, given.rounds)}
        finally:
            for version in versions.values():
                kubectl("delete", "namespace", version.namespace.name, "--wait=false", "--ignore-not-found")
    for name, lines in tables.items():
        print(text := f"{load}\n\n{report.table(lines)}")
        if given.docs:
            report.insert(name, text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
