"""Whether a pod has room on a node."""

import pytest

from konductor_core.rules.lifecycle.room import has_room
from konductor_core.values.kube_objects import KubeObject, KubePod

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def container(cpu, **more):
    return {"resources": {"requests": {"cpu": cpu}}, **more}


def in_pool(operator):
    term = {"matchExpressions": [{"key": "pool", "operator": operator, "values": ["batch"]}]}
    return {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}}


def apart_from(size):
    return {"affinity": {"podAntiAffinity": {REQUIRED: [{"labelSelector": {"matchLabels": {"size": size}}}]}}}


@pytest.mark.parametrize(
    "spec, fits",
    [
        ({}, True),
        ({"containers": [container("1001m")]}, False),
        ({"initContainers": [container("1")]}, True),
        ({"initContainers": [container("1m", restartPolicy="Always")]}, False),
        ({"containers": [{"resources": {"requests": {"example.org/gpu": "1"}}}]}, False),
        ({"containers": [{"ports": [{"hostPort": 80}]}]}, False),
        ({"tolerations": []}, False),
        ({"nodeSelector": {"pool": "gpu"}}, False),
        (in_pool("In"), True),
        (in_pool("NotIn"), False),
        (apart_from("large"), False),
        (apart_from("small"), True),
    ],
)
def test_a_pod_has_room_if_no_rule_of_the_scheduler_is_against_it(spec, fits):
    node = {
        "metadata": {"labels": {"pool": "batch"}},
        "spec": {"taints": [{"key": "batch", "effect": "NoSchedule"}]},
        "status": {"allocatable": {"cpu": "2", "pods": "2"}},
    }
    other = {
        "metadata": {"labels": {"size": "large"}},
        "spec": {"containers": [container("1", ports=[{"hostPort": 80}])]},
    }
    pod = {"spec": {"containers": [container("1")], "tolerations": [{"key": "batch", "operator": "Exists"}]} | spec}
    assert has_room(KubePod(pod), KubeObject(node), [KubePod(other)]) == fits
