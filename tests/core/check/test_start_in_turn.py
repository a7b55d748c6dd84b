"""Pods that start in turn must not keep a lock from the app that they wait for."""

import pytest

from tests.core.check.documents import job, report_of, server, service
from tests.local.running import konductor

LOCKS = [
    konductor("Mutex", "schema", maxHold="10m"),
    konductor("Mutex", "other", maxHold="10m"),
    konductor("Mutex", "apps", maxHold="10m", keyed=True),
    konductor("RWMutex", "tables", maxHold="10m"),
    konductor("Semaphore", "starts", permits=3, maxHold="10m"),
    konductor("Semaphore", "rate", permits=1, window="1m"),
]
MUTEX, SEMAPHORE = {"acquire_mutex": "schema"}, {"acquire_semaphore": "starts"}
NEEDS_API = {"wait_for": "service/api"}


def in_turn(name, replicas=1, kind="Deployment", **annotations):
    made = server(name, replicas, early_release="ready", **annotations) | {"kind": kind}
    made["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 80}}
    return made


def migrating(name, **annotations):
    made = server(name, acquire_for="migrate", **MUTEX, **annotations)
    made["spec"]["template"]["spec"]["initContainers"] = [{"name": "migrate", "command": ["true"]}]
    return made


def autoscaler(name, most):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": name}, "maxReplicas": most}
    return {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": name}, "spec": spec}


def reports(workloads):
    documents = [*LOCKS, service("api"), service("gateway"), *workloads]
    return report_of(documents, is_whole=True), report_of(documents)


@pytest.mark.parametrize(
    "workloads",
    [
        [in_turn("web", **MUTEX, **NEEDS_API), in_turn("api", **MUTEX)],
        [in_turn("web", **MUTEX, wait_for="deployment/api"), in_turn("api", **MUTEX)],
        [in_turn("web", **MUTEX, wait_for="statefulset/api"), in_turn("api", kind="StatefulSet", **MUTEX)],
        [in_turn("web", **MUTEX, **NEEDS_API), migrating("api")],
        [in_turn("web", **MUTEX, wait_for="service/gateway"), server("gateway", **NEEDS_API), in_turn("api", **MUTEX)],
        [in_turn("web", acquire_mutex="apps/a", **NEEDS_API), in_turn("api", acquire_mutex="apps/a")],
        [in_turn("web", 3, **SEMAPHORE, **NEEDS_API), in_turn("api", **SEMAPHORE)],
        [in_turn("web", 2, **SEMAPHORE, **NEEDS_API), in_turn("api", acquire_semaphore="starts=2")],
        [in_turn("web", **SEMAPHORE, **NEEDS_API), autoscaler("web", 3), in_turn("api", **SEMAPHORE)],
        [in_turn("web", kind="DaemonSet", **SEMAPHORE, **NEEDS_API), in_turn("api", **SEMAPHORE)],
        [in_turn("web", acquire_rwmutex="tables=read", **NEEDS_API), in_turn("api", acquire_rwmutex="tables=write")],
        [in_turn("web", acquire_rwmutex="tables=write", **NEEDS_API), in_turn("api", acquire_rwmutex="tables=read")],
    ],
)
def test_pods_that_can_take_all_permits_of_the_app_that_they_need_may_never_start(workloads):
    strict, lenient = reports(workloads)
    (found,) = strict.findings
    assert (found.certain, "/web holds" in found.text, "a lock of its own" in found.text) == (False, True, True)
    assert (strict.warnings, lenient.findings) == ((), ())
    assert [found.text in warning for warning in lenient.warnings] == [True]


def test_the_permits_of_all_apps_that_need_one_app_add_up():
    waiters = [in_turn("web", 2, **SEMAPHORE, **NEEDS_API), in_turn("worker", **SEMAPHORE, **NEEDS_API)]
    strict, lenient = reports([*waiters, in_turn("api", **SEMAPHORE)])
    assert len(strict.findings) == 2
    assert [warning.endswith("(the same for deployment/worker)") for warning in lenient.warnings] == [True]


@pytest.mark.parametrize(
    "workloads",
    [
        [in_turn("web", **MUTEX), in_turn("api", **MUTEX)],
        [in_turn("web", **MUTEX, **NEEDS_API), in_turn("api", acquire_mutex="other")],
        [in_turn("web", acquire_mutex="apps/web", **NEEDS_API), in_turn("api", acquire_mutex="apps/api")],
        [in_turn("web", 0, **MUTEX, **NEEDS_API), in_turn("api", **MUTEX)],
        [in_turn("web", 2, **SEMAPHORE, **NEEDS_API), in_turn("api", 5, **SEMAPHORE)],
        [in_turn("web", **SEMAPHORE, **NEEDS_API), autoscaler("web", 2), in_turn("api", **SEMAPHORE)],
        [in_turn("web", **SEMAPHORE, **NEEDS_API), autoscaler("api", 9), in_turn("api", **SEMAPHORE)],
        [in_turn("web", 5, "StatefulSet", **SEMAPHORE, **NEEDS_API), in_turn("api", **SEMAPHORE)],
        [in_turn("web", 5, acquire_semaphore="rate", **NEEDS_API), in_turn("api", acquire_semaphore="rate")],
        [
            in_turn("web", kind="DaemonSet", acquire_rwmutex="tables=read", **NEEDS_API),
            in_turn("api", acquire_rwmutex="tables=read"),
        ],
        [in_turn("web", **MUTEX, wait_for="job/migrate"), job("migrate", **MUTEX)],
        [migrating("web", **NEEDS_API), migrating("api")],
        [migrating("web", **NEEDS_API), in_turn("api", **MUTEX)],
    ],
)
def test_pods_that_leave_a_permit_to_the_app_that_they_need_get_no_word(workloads):
    strict, _ = reports(workloads)
    assert (strict.findings, strict.warnings) == ((), ())
