"""Which Events are refusals, and for how long they count."""

import pytest

from konductor_core.rules.lifecycle.refusals import Refusal, lacks_pods, latest_refusals, workload_id

DENIED = 'Error creating: admission webhook "pods.konductor.io" denied the request: no label'
DOWN = 'Internal error occurred: failed calling webhook "pods.konductor.io": failed to call webhook: no endpoints'


def refusal(kind, message=DENIED, at="2027-01-01T00:00:00Z"):
    about = {"kind": kind, "name": "x", "uid": "u"}
    event = {"metadata": {"name": "e", "namespace": "etl"}, "involvedObject": about}
    return Refusal.of(event | {"message": message, "lastTimestamp": at})


@pytest.mark.parametrize(
    "kind, message, read",
    [
        ("Job", DENIED, ("refuses", "no label")),
        ("DaemonSet", DOWN, ("is-down", "no endpoints")),
        ("ReplicaSet", 'pods "x" is forbidden: exceeded quota: q', ("", "exceeded quota: q")),
        ("Job", DENIED.replace("konductor.io", "kyverno.svc"), ("", "")),
        ("CronJob", DENIED, ("", "")),
    ],
)
def test_an_event_names_who_has_refused(kind, message, read):
    found = refusal(kind, message)
    assert (found.webhook, found.text) == read


def test_the_last_event_of_a_workload_counts():
    later = refusal("Job", DOWN, "2027-01-01T00:00:09Z")
    assert latest_refusals([later, refusal("Job")]) == [later]


@pytest.mark.parametrize(
    "kind, spec, status, lacks",
    [
        ("ReplicaSet", {"replicas": 2}, {"replicas": 1}, True),
        ("ReplicaSet", {"replicas": 0}, {}, False),
        ("StatefulSet", {"replicas": 2}, {"replicas": 1, "readyReplicas": 1}, True),
        ("StatefulSet", {"replicas": 2}, {"replicas": 1}, False),
        ("StatefulSet", {"replicas": 2, "podManagementPolicy": "Parallel"}, {"replicas": 1}, True),
        ("DaemonSet", {}, {"desiredNumberScheduled": 2, "currentNumberScheduled": 1}, True),
        ("DaemonSet", {}, {"desiredNumberScheduled": 2, "currentNumberScheduled": 2}, False),
        ("Job", {}, {}, True),
        ("Job", {"suspend": True}, {}, False),
    ],
)
def test_a_refusal_counts_while_that_workload_tries_to_create_pods(kind, spec, status, lacks):
    for uid in ("u", "another"):
        assert lacks_pods(refusal(kind), {"metadata": {"uid": uid}, "spec": spec, "status": status}) == (
            lacks and uid == "u"
        )


def test_a_replica_set_has_the_name_of_its_deployment():
    owner = {"kind": "Deployment", "name": "web", "controller": True}
    assert workload_id(refusal("ReplicaSet"), {"metadata": {"ownerReferences": [owner]}}) == "deployment/web"
