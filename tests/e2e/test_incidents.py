"""Conditions, Events and warnings of a real cluster report waits that make no progress."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from tests.e2e.cluster import PATIENCE
from tests.e2e.test_admission import annotated, job
from tests.e2e.test_objects import barrier
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Namespace


def test_a_new_object_is_not_ready_before_the_controller_has_read_it(namespace: Namespace) -> None:
    answer = json.loads(namespace("create", "-o", "json", "-f", "-", given=json.dumps(barrier("b", expected=1))))
    (ready,) = answer["status"]["conditions"]
    assert (ready["type"], ready["status"]) == ("Ready", "Unknown")
    namespace("wait", "--for=condition=Ready", "barrier/b", "--timeout=30s")


def test_describe_names_the_failed_job_that_a_barrier_waits_for(namespace: Namespace) -> None:
    namespace.apply(barrier("extract-complete", expected=2))
    namespace.run("orders", "koncli barrier arrive extract-complete extract-orders")
    failing = annotated("extract-products", "false", arrive_barrier="extract-complete")
    namespace.apply(job("extract-products", failing, backoffLimit=0))
    until(
        lambda: "CannotOpen" in namespace("describe", "barrier/extract-complete"),
        "describe shows the Event",
        timeout=PATIENCE,
        interval=1,
    )
    assert "because extract-products has failed: container " in namespace("describe", "barrier/extract-complete")


def test_a_namespace_with_narrow_limits_takes_pods_with_annotations(namespace: Namespace) -> None:
    limits = {"type": "Container", "min": {"memory": "48Mi"}, "max": {"cpu": "400m", "memory": "1Gi"}}
    limits["maxLimitRequestRatio"] = {"cpu": "4"}
    limits["default"] = limits["defaultRequest"] = {"cpu": "100m", "memory": "64Mi"}
    metadata = {"name": "narrow"}
    namespace.apply(
        {"apiVersion": "v1", "kind": "LimitRange", "metadata": metadata, "spec": {"limits": [limits]}},
        {"apiVersion": "konductor.io/v1", "kind": "Mutex", "metadata": {"name": "m"}, "spec": {}},
    )
    namespace.apply(annotated("load", "true", acquire_mutex="m"))
    containers = {each["name"]: each for each in namespace.get("pod/load")["spec"]["initContainers"]}
    assert containers["konductor-acquire"]["resources"]["limits"]["cpu"] == "400m"
