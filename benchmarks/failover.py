"""How long grants stop when Redis loses its master, and whether the guarantees hold: `make bench-failover`.

It needs a throwaway cluster of three nodes with `redis.replicas=3`, named by KONDUCTOR_E2E_KUBECONFIG, and must run
where that cluster's Services can be reached. Clients hold, wait and arrive all the time, as the user of a namespace.
Each round applies one fault to the master's node, and mends it once grants have resumed.

Six clients take turns at two mutexes. Another holds a third mutex while one more waits for it, and a last client keeps
arriving at a barrier. The *pause* of a round is the longest time between two grants of a mutex. `--fault NAME BREAK
MEND` adds a fault: one shell command that kills or cuts off the master's node, and one that brings it back.
"""

import argparse
import itertools
import json
import os
import secrets
import subprocess
import sys
import textwrap
import threading
from base64 import b64decode
from collections import defaultdict
from time import monotonic
from typing import TYPE_CHECKING, Final, NamedTuple

from benchmarks import report
from benchmarks.figures import Line, at_most, line
from koncli.cluster.kuberc import with_built_in_defaults
from konductor_core import Konductor, KonductorError
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.settings.config import Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.e2e.cluster import SYSTEM, Namespace, kubectl
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

MUTEXES: Final = ("a", "b")
CLIENTS: Final = 3
"""Of each mutex."""
HOLD: Final = 0.03
TARGET: Final = 15
DRAIN: Final = (
    "drained",
    'kubectl drain "$NODE" --ignore-daemonsets --delete-emptydir-data',
    'kubectl uncordon "$NODE"',
)


class Held(NamedTuple):
    """The time for which a client relied on a lease."""

    began: float
    ended: float
    token: int


class Load:
    """Clients in threads, and their history. One holds the mutex `kept` throughout, and another waits for it."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.held: defaultdict[str, list[Held]] = defaultdict(list)
        self.arrived: list[str] = []
        self.errors: list[str] = []
        self.stop = threading.Event()
        self._numbers = itertools.count()

    def start(self, work: Callable[..., None], *arguments: object) -> threading.Thread:
        """Repeat a piece of work with a client of its own, until `stop` is set."""

        def repeat() -> None:
            with Konductor(settings=self.settings) as k:
                while not self.stop.is_set():
                    try:
                        work(k, *arguments)
                    except KonductorError as error:
                        self.errors.append(f"{work.__name__}: {error}")

        thread = threading.Thread(target=repeat, daemon=True)
        thread.start()
        return thread

    def hold(self, k: Konductor, name: str, seconds: float | None) -> None:
        """Hold a mutex for some seconds, or to the end."""
        with k.mutex(name).lock(ttl="5m") as lease:
            began = monotonic()
            self.stop.wait(seconds)
            self.held[name].append(Held(began, monotonic(), lease.token))

    def arrive(self, k: Konductor) -> None:
        """Arrive under a new ID."""
        arrival = f"id-{next(self._numbers)}"
        k.barrier("b").arrive(arrival)
        self.arrived.append(arrival)
        self.stop.wait(4 * HOLD)

    def has_resumed(self, since: float) -> bool:
        """Tell if each mutex was granted twenty times after a moment."""
        return all(sum(each.began > since for each in self.held[name][-20:]) == 20 for name in MUTEXES)

    def longest_pause(self, since: float) -> float:
        """Return the longest time without a grant of one of the mutexes, after a moment."""
        pairs = (pair for name in MUTEXES for pair in itertools.pairwise(sorted(self.held[name])))
        return max(later.began - earlier.began for earlier, later in pairs if later.began > since)


def violations(held: Sequence[Held]) -> Iterator[str]:
    """Yield how the history of a mutex breaks its guarantees."""
    for earlier, later in itertools.pairwise(sorted(held)):
        if later.began < earlier.ended:
            yield "two holders"
        if later.token <= earlier.token:
            yield "a token that did not grow"


def _master_node() -> str:
    """Wait until all three servers are ready, and return the node of the master."""
    pods = [f"konductor-redis-{number}" for number in range(3)]
    script = ". /etc/redis/settings.sh; cli ROLE"

    def role(pod: str) -> list[str]:
        arguments = ["-n", SYSTEM, "exec", "--request-timeout=5s", pod, "-c", "redis", "--", "sh", "-c", script]
        command = ["kubectl", *with_built_in_defaults(arguments)]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()

    def whole() -> list[str]:
        followed = [each[1].partition(".")[0] for each in map(role, pods) if each[3:4] == ["connected"]]
        return followed[:1] if len(followed) == 2 and len(set(followed)) == 1 else []

    until(whole, "a master has two replicas", timeout=180, interval=1)
    kubectl("-n", SYSTEM, "wait", "--for=condition=Ready", "--timeout=180s", *(f"pod/{each}" for each in pods))
    return kubectl("-n", SYSTEM, "get", "pod", *whole(), "-o", "jsonpath={.spec.nodeName}")


def _settings(namespace: Namespace) -> Settings:
    until(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected", interval=0.5)
    data = json.loads(namespace("get", "secret/konductor-connection", "-o", "jsonpath={.data}"))
    names = {"redis-url": "redis_url", "ca.crt": "redis_ca", "min-replicas": "min_replicas"}
    return Settings.load({"namespace": namespace.name} | {names[key]: b64decode(data[key]).decode() for key in data})


def _round(load: Load, fault: Sequence[str]) -> float:
    name, breaks, mends = fault
    variables = {**os.environ, "NODE": _master_node()}
    began = monotonic()
    subprocess.run(["sh", "-c", breaks], env=variables, check=True, stdout=subprocess.DEVNULL)
    broken = monotonic()
    until(lambda: load.has_resumed(broken), f"grants resume after: {name}", timeout=400, interval=0.2)
    subprocess.run(["sh", "-c", mends], env=variables, check=True, stdout=subprocess.DEVNULL)
    _master_node()
    pause = load.longest_pause(began)
    print(f"{variables['NODE']} {name}: {pause:.1f} s", *load.errors[-1:], file=sys.stderr)
    return pause


def measure(namespace: Namespace, faults: Sequence[Sequence[str]], rounds: int) -> tuple[list[Line], str, bool]:
    """Apply the faults in turn. Return the figures, the verdict on the history, and whether that is clean."""
    load = Load(_settings(namespace))
    with Konductor(settings=load.settings) as k:
        for name in (*MUTEXES, "kept"):
            k.mutex(name).define()
        k.barrier("b").define(100_000)
        threads = [load.start(load.hold, name, HOLD) for name in MUTEXES for _ in range(CLIENTS)]
        threads += [load.start(load.hold, "kept", None), load.start(load.hold, "kept", None), load.start(load.arrive)]
        until(lambda: load.has_resumed(0), "the clients work")
        pauses = defaultdict(list)
        for fault in itertools.islice(itertools.cycle(faults), rounds):
            pauses[fault[0]].append(_round(load, fault))
        load.stop.set()
        for thread in threads:
            thread.join()
        barrier = ObjectKeys(namespace.name, Kind.BARRIER, "b")
        lost = sum(not k.driver.run(pod_arrivals.has_arrived(barrier, each)) for each in load.arrived)
    found = [each for held in load.held.values() for each in violations(held)]
    verdict = (
        f"{rounds} rounds, {sum(map(len, load.held.values())):,} grants: {found.count('two holders')} with a second "
        f"holder, {len(found) - found.count('two holders')} with a token that did not grow. {lost} of "
        f"{len(load.arrived):,} acknowledged arrivals lost. Failed calls: {len(load.errors)}."
    )
    lines = [line(f"pause of grants: {name}", seconds, "s") for name, seconds in pauses.items()]
    longest = line("the longest of all rounds", [max(map(max, pauses.values()))], "s", at_most(TARGET))
    return [*lines, longest], verdict, not (found or lost)


def main() -> int:
    """Run, and print the report. Exit 1 if a guarantee was broken."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.failover", description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=20, help="faults in all (20)")
    parser.add_argument(
        "--fault",
        nargs=3,
        action="append",
        default=[DRAIN],
        metavar=("NAME", "BREAK", "MEND"),
        help="a fault besides a drain, as two shell commands; $NODE is the master's node",
    )
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    given = parser.parse_args()
    if not os.environ.get("KONDUCTOR_E2E_KUBECONFIG"):
        parser.error("name a cluster that may be disturbed: set KONDUCTOR_E2E_KUBECONFIG")
    os.environ["KUBECONFIG"] = os.environ["KONDUCTOR_E2E_KUBECONFIG"]
    load, namespace = report.load(), Namespace(f"konductor-bench-{secrets.token_hex(3)}")
    kubectl("create", "namespace", namespace.name)
    try:
        kubectl("label", "namespace", namespace.name, "konductor.io/enabled=true")
        lines, verdict, is_clean = measure(namespace, given.fault, given.rounds)
    finally:
        kubectl("delete", "namespace", namespace.name, "--wait=false")
    text = f"{load}\n\n{report.table(lines)}\n\n{textwrap.fill(verdict, width=100)}"
    print(text)
    if given.docs:
        report.insert("failover", text)
    return 0 if is_clean else 1


if __name__ == "__main__":
    sys.exit(main())
