"""Conditions and keys that the manifests cannot bring about."""

import pytest

from konductor_core.models import Condition
from konductor_core.models.gate import STATES
from tests.core.check.documents import job, namespace, report_of, said, server, service
from tests.local.running import konductor


def generated(prefix):
    return job("x") | {"metadata": {"generateName": prefix, "namespace": "shop"}}


def pod(policy):
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}} | {
        "spec": {"restartPolicy": policy, "containers": [{"name": "main", "command": ["true"]}]}
    }


def gate(condition, **spec):
    return konductor("Gate", "g", conditions=[Condition.parse(condition).to_dict()], **spec)


TWO = job("b", {"completions": 2}, arrive_barrier="x")
NEVER = {
    "job/x:5": ([job("x", {"completions": 4})], "4 completions, not 5"),
    "job/x:2": ([job("x")], "1 completion, not 2"),
    "job/x": ([generated("x")], "generateName"),
    "job/y": ([generated("y-")], "generateName"),
    "pod/x=Succeeded": ([pod("Always")], "never succeeds"),
    "service/x": ([service("x") | {"spec": {"type": "ExternalName"}}], "ExternalName"),
    "barrier/x:3": ([konductor("Barrier", "x", expected=2), TWO], "at most 2 arrivals"),
    "barrier/x:2": ([konductor("Barrier", "x", expected=2, cyclic=True), TWO], "cyclic"),
    "semaphore/x:3": ([konductor("Semaphore", "x", permits=2)], "2 permits, not 3"),
    **{
        f"{kind.lower()}/x/key": ([konductor(kind, "x")], "is not keyed")
        for kind in ("Mutex", "RWMutex", "Lease", "Once", "WaitGroup")
    },
    "gate/x/key": ([konductor("Gate", "x", conditions=[{"type": "Job", "name": "b"}]), job("b")], "is not keyed"),
}
DOUBTFUL = {
    "deployment/x:3": ([server("x")], "do not give it 3 pods"),
    "statefulset/x:3": ([server("x") | {"kind": "StatefulSet"}], "do not give it 3 pods"),
    "other/daemonset/x": ([namespace("other", {})], "add shop to its annotation konductor.io/gates-from"),
    "semaphore/x=Full": ([konductor("Semaphore", "x", permits=2)], "does not become Full"),
    "lease/x": ([konductor("Lease", "x")], "does not become Held"),
    "mutex/x=Locked": ([konductor("Mutex", "x")], "does not become Locked"),
    "rwmutex/x=ReadLocked": ([konductor("RWMutex", "x")], "does not become ReadLocked"),
    "once/x=Running": ([konductor("Once", "x")], "does not become Running"),
    "waitgroup/x=Waiting": ([konductor("WaitGroup", "x")], "does not become Waiting"),
}


def test_the_tables_have_each_type_of_condition():
    assert {Condition.parse(each).type for each in (*NEVER, *DOUBTFUL)} == set(STATES)


@pytest.mark.parametrize("condition", NEVER)
def test_what_can_never_be_met_fails_the_check_if_a_pod_needs_it(condition):
    others, text = NEVER[condition]
    for first in ([job("a", wait_for=condition)], [gate(condition), job("a", wait_gate="g")]):
        (line,) = said([*first, *others])
        assert line.startswith("f:1: never: ")
        assert text in line


@pytest.mark.parametrize("condition", DOUBTFUL)
def test_what_only_others_can_bring_about_is_a_warning(condition):
    others, text = DOUBTFUL[condition]
    (line,) = said([job("a", wait_for=condition), *others])
    assert line.startswith("f:1: warning: ")
    assert text in line


def test_a_gate_that_no_pod_needs_keeps_the_exit_code():
    (line,) = said([gate("job/x:2"), job("x")])
    assert line.startswith("f:1: warning: gate/g waits for job/x, but")


def test_a_gate_needs_the_key_of_a_keyed_lock():
    documents = [gate("mutex/x", keyed=True), job("a", wait_gate="g", run="1"), konductor("Mutex", "x", keyed=True)]
    assert said(documents) == ["f:1: never: gate/g waits for mutex/x, but that is keyed: give the condition a key"]


@pytest.mark.parametrize("state", ["Running", "Failed"])
def test_a_job_behind_its_waiter_neither_starts_nor_fails(state):
    documents = [job("a", wait_for=f"job/b={state}"), job("b", wait_for="job/a")]
    assert said(documents) == ["f:1: never: job/a waits for job/b, which waits for job/a"]


@pytest.mark.parametrize(
    "annotation, kind, spec, label",
    [
        ("acquire_mutex", "Mutex", {}, "never"),
        ("wait_barrier", "Barrier", {"expected": 1}, "never"),
        ("arrive_barrier", "Barrier", {"expected": 1}, "warning"),
    ],
)
def test_a_key_of_an_object_without_keys_is_reported(annotation, kind, spec, label):
    (line,) = said([job("a", **{annotation: "x/orders"}), konductor(kind, "x", **spec)])
    assert line.startswith(f"f:1: {label}: ")
    assert line.endswith("is not keyed: leave out the key, or set keyed: true")


@pytest.mark.parametrize(
    "documents",
    [
        [job("a", wait_for="job/x:4"), job("x", {"completions": 4})],
        [job("a", wait_for="job/x:3"), job("x", {"parallelism": 3})],
        [job("a", wait_for="job/x"), job("x"), generated("x")],
        [job("a", wait_for="job[app=x]:1", run="1"), job("x", run="1") | {"metadata": {"generateName": "x"}}],
        [job("a", wait_for="pod/x=Succeeded"), pod("Never")],
        [
            job("a", wait_for="lease/x"),
            server("b", 1, acquire_lease="x") | {"kind": "StatefulSet"},
            konductor("Lease", "x"),
        ],
    ],
)
def test_their_working_neighbours_get_no_word(documents):
    assert (said(documents), report_of(documents).answer != "never") == ([], True)


def test_a_gate_may_name_a_key_that_no_pod_names():
    assert said([gate("mutex/x/key"), job("a", wait_gate="g"), konductor("Mutex", "x", keyed=True)]) == []


def test_a_key_at_which_nobody_arrives_is_reported_at_the_waiter():
    barrier = konductor("Barrier", "b", expected=1, keyed=True)
    (line,) = said([barrier, job("a", arrive_barrier="b/europe"), job("c", wait_barrier="b/euorpe")])
    assert line == (
        "f:3: never: job/c waits for barrier/b/euorpe, and none of these manifests arrives there: "
        "they arrive at barrier/b/europe"
    )
