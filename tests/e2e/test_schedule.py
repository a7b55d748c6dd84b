"""Permits before nodes: a pod with `wait-mode: schedule` gets a node once it has what it acquires."""

import json
import secrets
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from datetime import datetime
from statistics import median
from typing import TYPE_CHECKING, Any

import pytest

from tests.e2e.cluster import Document, Namespace, kubectl, pod
from tests.e2e.installation import without_controller
from tests.e2e.leaders import LONG, eventually, kill_controller
from tests.e2e.objects import barrier, semaphore
from tests.e2e.pods import annotated, ended
from tests.support import needs

if TYPE_CHECKING:
    from collections.abc import Iterator


def gpu_job(name: str, script: str = "true", **annotations: str) -> Document:
    """Return a pod that acquires a permit of `gpus`, by default before it is scheduled."""
    return annotated(name, script, **{"acquire_semaphore": "gpus", "wait_mode": "schedule", **annotations})


def on(document: Document, label: str) -> Document:
    """Return the pod, which runs only on a node with this label."""
    return {**document, "spec": {**document["spec"], "nodeSelector": {label: "true"}}}


def is_gated(namespace: Namespace, name: str) -> bool:
    return bool(namespace.get(f"pod/{name}")["spec"].get("schedulingGates"))


def holders(namespace: Namespace) -> list[str]:
    return [each["holder"] for each in namespace.get("semaphore/gpus").get("status", {}).get("holders", [])]


def take(namespace: Namespace) -> None:
    """Let another pod hold a permit until it is deleted."""
    namespace.apply(gpu_job("other", "sleep 3600", wait_mode="init"))
    eventually(lambda: "other" in holders(namespace), "another pod holds the permit")


def token(namespace: Namespace, name: str) -> int:
    """Return the fencing token that a pod holds with, or 0."""
    found = namespace.get("semaphore/gpus").get("status", {}).get("holders", [])
    return next((each["token"] for each in found if each["holder"] == name), 0)


@contextmanager
def a_node_label() -> Iterator[str]:
    """Yield a label that no node has, and remove it from all nodes at the end."""
    label = f"konductor-e2e-{secrets.token_hex(3)}"
    try:
        yield label
    finally:
        kubectl("label", "nodes", "--all", f"{label}-")


class Watch:
    """Notes when each pod of a namespace lost its scheduling gate, in ms since 1970."""

    def __init__(self, namespace: Namespace) -> None:
        shown = r'jsonpath={.metadata.name}{" "}{.spec.schedulingGates}{"\n"}'
        command = [needs.program("kubectl"), "-n", namespace.name, "get", "pods", "--watch", "-o", shown]
        self.lifted: dict[str, float] = {}
        self._process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self._process.stdout is not None
        with self._process.stdout as lines:
            for line in lines:
                name, _, gates = line.strip().partition(" ")
                if name and not gates:
                    self.lifted.setdefault(name, time.time() * 1000)  # noqa: TID251 - the server has the same clock

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait()
        self._reader.join()


def moment(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def busy(found: Document) -> tuple[float, float]:
    """Return from when to when a pod has used its permit: from its node, or its acquire, to the end of its work."""
    status = found["status"]
    started = next(each["lastTransitionTime"] for each in status["conditions"] if each["type"] == "PodScheduled")
    if found["metadata"]["annotations"]["konductor.io/wait-mode"] == "init":
        acquire = next(each for each in status["initContainerStatuses"] if each["name"] == "konductor-acquire")
        started = acquire["state"]["terminated"]["finishedAt"]
    return moment(started), moment(status["containerStatuses"][0]["state"]["terminated"]["finishedAt"])


def most_at_once(spans: list[tuple[float, float]]) -> int:
    """Return how many spans overlap at most. One may begin in the second in which another ends."""
    changes = sorted([(end, -1) for _, end in spans] + [(max(begin, 0), 1) for begin, _ in spans])
    found = now = 0
    for _, change in changes:
        now += change
        found = max(found, now)
    return found


@pytest.mark.timeout(LONG)
def test_a_pod_keeps_its_place_and_its_permit_when_the_controller_is_killed_at_any_step(namespace: Namespace) -> None:
    namespace.apply(semaphore("gpus", permits=1))
    take(namespace)
    with a_node_label() as label:
        steps = on(gpu_job("p", "sleep 15"), label)
        steps["spec"]["initContainers"] = [
            {**steps["spec"]["containers"][0], "name": "slow", "command": ["sleep", "25"]}
        ]
        steps["metadata"]["annotations"]["konductor.io/acquire-for"] = "main"
        namespace.apply(steps)
        eventually(lambda: _waiters(namespace) == ["p"], "the pod waits in the queue")
        namespace.apply(gpu_job("q"))
        eventually(lambda: _waiters(namespace) == ["p", "q"], "the next pod waits behind it")
        kill_controller()  # after the pod has asked
        with without_controller():
            namespace("delete", "pod/other")  # its permit is granted while there is none
        eventually(lambda: not is_gated(namespace, "p"), "the gate is lifted")
        eventually(lambda: token(namespace, "p"), "the pod holds the permit")
        before = token(namespace, "p")
        kill_controller()  # after the gate was lifted
        kubectl("label", "nodes", "--all", f"{label}=true")
        eventually(lambda: namespace.get("pod/p")["spec"].get("nodeName"), "the pod has a node")
        kill_controller()  # after the pod was scheduled
        namespace("wait", "--for=condition=Initialized", "pod/p", "--timeout=120s")
        assert token(namespace, "p") == before
        kill_controller()  # after the pod has continued its lease
        assert is_gated(namespace, "q")
        ended(namespace, "p")
        eventually(lambda: not is_gated(namespace, "q"), "the next pod is scheduled")
        ended(namespace, "q")


def _waiters(namespace: Namespace) -> list[str]:
    return [each["holder"] for each in namespace.get("semaphore/gpus").get("status", {}).get("waiters", [])]


def test_a_pod_that_fits_nowhere_gives_its_permit_back_and_queues_when_it_starts(namespace: Namespace) -> None:
    namespace.apply(semaphore("gpus", permits=1))
    with a_node_label() as label:
        namespace.apply(on(gpu_job("large", schedule_timeout="5s"), label))
        namespace.apply(gpu_job("small"))
        ended(namespace, "small")
        events = namespace("get", "events", "--field-selector=reason=PermitsReturned")
        assert "was not scheduled within 5s: semaphore/gpus went to others" in events
        kubectl("label", "nodes", "--all", f"{label}=true")
        ended(namespace, "large")


def test_a_pod_whose_node_is_lost_before_it_starts_gives_its_permit_back_when_it_is_deleted(
    namespace: Namespace,
) -> None:
    namespace.apply(semaphore("gpus", permits=1))
    node = f"lost-{secrets.token_hex(3)}"
    amounts = {"cpu": "8", "memory": "8Gi", "pods": "10"}
    ready = {"type": "Ready", "status": "True", "reason": "Test", "message": "", "lastTransitionTime": None}
    kubectl(
        "create",
        "-f",
        "-",
        given=json.dumps({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node, "labels": {node: "true"}}}),
    )
    try:
        status = {"status": {"capacity": amounts, "allocatable": amounts, "conditions": [ready]}}
        kubectl("patch", f"node/{node}", "--subresource=status", "--type=merge", "-p", json.dumps(status))
        kubectl("cordon", node)  # else the next pod may be scheduled there too
        lost = on(gpu_job("lost"), node)
        lost["spec"]["tolerations"] = [{"operator": "Exists"}]
        namespace.apply(lost)
        eventually(lambda: namespace.get("pod/lost")["spec"].get("nodeName") == node, "the pod is on the lost node")
        namespace.apply(gpu_job("next"))
        eventually(lambda: _waiters(namespace) == ["next"], "the next pod waits")
        assert holders(namespace) == ["lost"]
        namespace("delete", "pod/lost", "--wait=false")
        ended(namespace, "next")
    finally:
        namespace("delete", "pod/lost", "--force", "--grace-period=0", "--ignore-not-found")
        kubectl("delete", f"node/{node}")


def test_a_pod_waits_for_a_barrier_and_then_for_a_permit_without_a_node(namespace: Namespace) -> None:
    namespace.apply(semaphore("gpus", permits=1), barrier("data", expected=1))
    namespace.apply(gpu_job("p", wait_barrier="data"), gpu_job("q"))
    ended(namespace, "q")
    assert is_gated(namespace, "p")
    assert (_waiters(namespace), holders(namespace)) == ([], [])
    take(namespace)
    namespace.run("arrives", "koncli barrier arrive data")
    eventually(lambda: _waiters(namespace) == ["p"], "the pod waits for the permit")
    assert is_gated(namespace, "p")
    namespace("delete", "pod/other", "--wait=false")
    ended(namespace, "p")


def test_a_gated_pod_that_is_deleted_leaves_the_queue_at_once(namespace: Namespace) -> None:
    namespace.apply(semaphore("gpus", permits=1))
    take(namespace)
    namespace.apply(gpu_job("a"), gpu_job("b"))
    eventually(lambda: _waiters(namespace) == ["a", "b"], "both wait")
    namespace("delete", "pod/a")
    eventually(lambda: _waiters(namespace) == ["b"], "only the other waits", 10)


@pytest.mark.timeout(LONG)
def test_thirty_pods_take_turns_on_four_permits_before_they_have_nodes(namespace: Namespace) -> None:
    namespace.apply(semaphore("gpus", permits=0))
    watch = Watch(namespace)
    names = [f"job-{number:02}" for number in range(30)]
    others = [f"other-{number}" for number in range(3)]
    namespace.apply(*(gpu_job(name, "sleep 1") for name in names[:15]))
    namespace.apply(*(gpu_job(name, "sleep 1", wait_mode="init") for name in others))
    namespace.apply(pod("by-hand", "koncli acquire semaphore/gpus --timeout=10m && koncli semaphore release gpus"))
    namespace.apply(*(gpu_job(name, "sleep 1") for name in names[15:]))
    assert "SchedulingGated" in namespace("get", "pods")
    eventually(lambda: {*names} <= {*_waiters(namespace)}, "all pods are in the queue", LONG)
    explained = namespace.run("asks", "koncli explain job-14; koncli top --once")
    assert "job-14 has waited for semaphore/gpus for" in explained
    assert "it is number 15 of" in explained
    assert "job-03 semaphore/gpus 4" in " ".join(explained.split()), "koncli top shows its position"
    namespace("patch", "semaphore/gpus", "--type=merge", "-p", '{"spec": {"permits": 4}}')

    def phases() -> set[str]:
        return set(namespace("get", "pods", "-o", "jsonpath={.items[*].status.phase}").split())

    eventually(lambda: phases() == {"Succeeded"}, "all pods have succeeded", LONG)
    watch.stop()
    pods = json.loads(namespace("get", "pods", "-o", "json"))["items"]
    spans = {each["metadata"]["name"]: busy(each) for each in pods if each["metadata"]["name"] in {*names, *others}}
    assert most_at_once(list(spans.values())) <= 4
    events = json.loads(namespace.run("events", "koncli events semaphore/gpus --limit 500 -o json"))
    granted = {each["holder"]: each for each in _listed(events) if each["type"] == "granted"}
    assert [name for name in granted if name in names] == names, "in the order in which they were created"
    delays = sorted(watch.lifted[name] - moment(granted[name]["at"]) * 1000 for name in names)
    sys.stdout.write(f"gates lifted after {median(delays):.0f} ms (median), at most {delays[-1]:.0f} ms\n")
    assert median(delays) < 2_000


def _listed(events: Any) -> list[Document]:
    return list(events if isinstance(events, list) else events.get("events") or events.get("items") or [])
