"""`koncli check` warns of an `onConflict` that does not suit the work."""

import pytest

from tests.core.check.manifests import checked, job

LOCK = {"acquire-mutex": "m"}
RETRY = "would retry a superseded pod"
ARRIVE = {"arrive-barrier": "b"}


def resource(kind, name, **spec):
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def warnings(on_conflict, *documents):
    report = checked(resource("Mutex", "m", onConflict=on_conflict), *documents)
    assert not any("onConflict" in finding.text for finding in report.findings)
    return [warning for warning in report.warnings if "onConflict" in warning and RETRY not in warning]


@pytest.mark.parametrize(
    "on_conflict, spec, count", [("Skip", {}, 1), ("Skip", {"backoffLimit": 0}, 0), ("Queue", {}, 0)]
)
def test_a_job_that_would_retry_a_superseded_pod_gets_the_webhooks_warning(on_conflict, spec, count):
    work = job("a", LOCK)
    work["spec"] |= spec
    found = checked(resource("Mutex", "m", onConflict=on_conflict), work).warnings
    assert [RETRY in warning for warning in found] == [True] * count


@pytest.mark.parametrize("on_conflict", ["Queue", "Skip", "KeepNewest", "Replace"])
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "ReplicaSet", "DaemonSet", "Job"])
def test_replace_does_not_suit_workloads_that_replace_their_pods(kind, on_conflict):
    workload = job("api", LOCK)
    if kind != "Job":
        workload |= {"apiVersion": "apps/v1", "kind": kind}
        del workload["spec"]["template"]["spec"]["restartPolicy"]
    assert len(warnings(on_conflict, workload)) == (on_conflict == "Replace" and kind != "Job")


@pytest.mark.parametrize(
    "on_conflict, jobs, count",
    [
        ("Skip", [job("a", LOCK | ARRIVE)], 1),
        ("Skip", [job("a", LOCK | ARRIVE | {"arrive-on": "completion"})], 1),
        ("Skip", [job("a", LOCK | {"done-waitgroup": "g"})], 1),
        ("Skip", [job("a", ARRIVE, "koncli exec --mutex m -- work")], 1),
        ("Skip", [job("a", LOCK | ARRIVE), job("b", LOCK | ARRIVE)], 1),
        ("Skip", [job("a", LOCK | ARRIVE), job("spare", ARRIVE)], 0),
        ("Skip", [job("a", LOCK), job("b", ARRIVE)], 0),
        ("Skip", [job("a", ARRIVE | {"arrive-on": "start"}, "koncli exec --mutex m -- work")], 0),
        ("Skip", [job("a", LOCK | ARRIVE | {"hold-until": "barrier/b"})], 0),
        ("Skip", [job("a", LOCK | ARRIVE | {"hold-until": "barrier/b"}), job("b", {"wait-barrier": "b"})], 1),
        ("KeepNewest", [job("a", LOCK | ARRIVE)], 0),
    ],
)
def test_skip_does_not_suit_work_that_a_latch_needs(on_conflict, jobs, count):
    latches = resource("Barrier", "b", expected=1, keyed=True, timeout="1h"), resource("WaitGroup", "g")
    assert len(warnings(on_conflict, *latches, *jobs)) == count
