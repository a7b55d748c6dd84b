"""The basic uses work on a real kubelet with no option set, and for longer than the TTL.

To spare CI's time, one fixture starts the pods of all tests, and lets the TTL pass once.
"""

import time
from functools import partial

import pytest

from tests.e2e.cluster import new_namespace, redis_cli, use_cluster
from tests.e2e.pods import annotated, ended, job
from tests.e2e.programs import eventually, konductor, status
from tests.recipes.apps import CONTAINER, App
from tests.support.servers import until

pytestmark = pytest.mark.core

TTL = 15
"""Seconds."""
WORK = CONTAINER["command"][-1]
"""Runs until /dev/shm/code has its exit code."""
RELEASES = {
    "permit": ("semaphore", "release", {}),
    "no-sidecar": ("semaphore", "release", {"sidecar": "false"}),
    "lock": ("mutex", "unlock", {}),
}
"""The name of a resource and of the Job that releases it → the kind, koncli's verb, and further annotations."""


def pod_of(namespace, job_name):
    return namespace("get", "pods", "-l", f"job-name={job_name}", "-o", "jsonpath={.items[*].metadata.name}")


def has_released(namespace, ref):
    shown = status(namespace, ref)
    return shown.get("counters", {}).get("grants") and not shown["holdersTotal"]


def start_first_pods(namespace):
    """Create the resources, and wait until their first pods wait, have arrived, hold a permit or have released."""
    documents = [
        konductor("Barrier", "extracted", expected=1),
        konductor("Barrier", "transformed", expected=2),
        konductor("Semaphore", "gpu", permits=1, ttl=f"{TTL}s"),
    ]
    workloads = [
        annotated("load", "true", wait_barrier="extracted"),
        annotated("transform-1", "koncli barrier arrive transformed"),
        annotated("train-1", WORK, acquire_semaphore="gpu"),
    ]
    for name, (kind, verb, annotations) in RELEASES.items():
        permits = {"permits": 1} if kind == "semaphore" else {}
        documents.append(konductor(kind.title(), name, ttl=f"{TTL}s", **permits))
        template = annotated(name, f"koncli {kind} {verb} {name}; {WORK}", **{f"acquire_{kind}": name}, **annotations)
        workloads.append(job(name, template, backoffLimit=0))
    namespace.apply(*documents, *workloads)
    namespace.until_status("barrier/extracted", {"waiting": 1})
    namespace.until_status("barrier/transformed", {"arrived": 1})
    namespace.until_status("semaphore/gpu", {"holdersTotal": 1})
    for name, (kind, *_) in RELEASES.items():
        eventually(f"{name} is released", partial(has_released, namespace, f"{kind}/{name}"))


def start_next_pods(namespace):
    """Let a further pod ask for each semaphore and mutex."""
    pods = [annotated(f"after-{name}", WORK, **{f"acquire_{kind}": name}) for name, (kind, *_) in RELEASES.items()]
    namespace.apply(annotated("train-2", WORK, acquire_semaphore="gpu"), *pods)
    namespace.until_status("semaphore/gpu", {"waiting": 1})


@pytest.fixture(scope="module")
def namespace():
    """Yield a namespace whose pods have waited, held a permit, or worked after a release, for longer than the TTL."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        use_cluster(monkeypatch)
        with new_namespace() as made:
            start_first_pods(made)
            # The controller compares pods without a sidecar with Redis only every few minutes, or when it reconnects.
            redis_cli("client", "kill", "type", "pubsub")
            end = time.monotonic() + TTL + 1
            start_next_pods(made)
            until(lambda: time.monotonic() > end, "the TTL has passed", interval=0.1)
            yield made


def test_wait_barrier_holds_an_app_back_until_the_barrier_opens(namespace):
    assert App(namespace, "load").state() == "waiting"
    assert status(namespace, "barrier/extracted")["waiting"] == 1
    namespace.apply(annotated("extract", "koncli barrier arrive extracted"))
    ended(namespace, "load")


def test_an_explicit_arrival_outlasts_its_pod_and_the_last_one_opens_the_barrier(namespace):
    ended(namespace, "transform-1")
    assert namespace.rows("barrier/transformed")[1] == ["transformed", "1/2", "0", "Waiting"]
    namespace.apply(annotated("transform-2", "koncli barrier arrive transformed"))
    namespace.until_status("barrier/transformed", {"arrived": 2, "phase": "Open"})


def test_kubectl_get_semaphores_counts_the_holder_and_the_waiter(namespace):
    header, *rows = namespace.rows("semaphores")
    assert header[:6] == ["NAME", "PERMITS", "IN-USE", "AVAILABLE", "WAITING", "PHASE"]
    assert ["gpu", "1", "1", "0", "1", "Full"] in rows


def test_redis_cli_shows_the_holder_and_the_waiter(namespace):
    key = f"konductor:{{{namespace.name}}}:semaphore:gpu"
    now_s, _ = redis_cli("time").split()
    unexpired = redis_cli("zrange", f"{key}:leases", f"{now_s}000", "+inf", "byscore")
    assert unexpired.split() == ["train-1"]
    assert redis_cli("hmget", f"{key}:lease:train-1", "pod", "permits").split() == ["train-1", "1"]
    assert redis_cli("zrange", f"{key}:queue", "0", "-1").split() == ["train-2"]


@pytest.fixture(scope="module")
def states_beside_next_pods(namespace):
    """Return the state of each releasing Job's app once the next pods work. Then let all those apps exit together."""
    states = {}
    for name in RELEASES:
        App(namespace, f"after-{name}").starts()
        states[name] = App(namespace, pod_of(namespace, name)).state()
    for name in RELEASES:
        # The container may end before kubectl has its answer.
        namespace("exec", f"job/{name}", "-c", "main", "--", "sh", "-c", "echo 0 >/dev/shm/code", check=False)
    return states


@pytest.mark.parametrize("name", RELEASES)
def test_after_an_explicit_release_the_next_pod_starts_and_the_app_works_on(name, states_beside_next_pods, namespace):
    kind, *_ = RELEASES[name]
    assert states_beside_next_pods[name] == "running"
    namespace("wait", "--for=condition=Complete", f"job/{name}", "--timeout=60s")
    assert [lease["pod"] for lease in status(namespace, f"{kind}/{name}")["holders"]] == [f"after-{name}"]
    of_pod = f"involvedObject.name={pod_of(namespace, name)}"
    assert "LeaseLost" not in namespace("get", "events", "--field-selector", of_pod)
