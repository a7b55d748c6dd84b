"""`koncli check` knows which containers of a pod run under its locks."""

import re

import pytest

from konductor_core.check.check import check_alone
from tests.core.check.manifests import checked
from tests.local.control.annotated import annotated
from tests.local.running import deployment, job, konductor

MUTEX = konductor("Mutex", "m")
EXEC = "koncli exec --mutex m -- true"
APP = {"command": ["true"]}


def init(name, command="true", **more):
    return {"name": name, "image": "i", "command": command.split(), **more}


def shop(*containers, kind="Deployment", replicas=3, **annotations):
    spec = {} if kind == "DaemonSet" else {"replicas": replicas}
    made = deployment("shop", "", init=list(containers), container=APP, deployment=spec)
    return annotated(made, **annotations) | {"kind": kind}


def task(name, *containers, pods=1, **annotations):
    spec = {"completions": pods, "parallelism": pods, "completionMode": "Indexed"}
    return annotated(job(name, "", init=list(containers), container=APP, job=spec), **annotations)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize(
    "containers, annotations",
    [
        ([init("migrate")], {"acquire_mutex": "m", "acquire_for": "migrate"}),
        ([init("a"), init("b")], {"acquire_mutex": "m, keyed/k", "acquire_for": "b, a"}),
        ([init("migrate", EXEC)], {}),
        ([init("warm", "koncli exec --semaphore s=2 -- true")], {}),
        ([init("lock", "koncli mutex lock m"), init("migrate"), init("unlock", "koncli mutex unlock m")], {}),
    ],
)
def test_a_lock_that_is_released_before_the_app_is_fine(kind, containers, annotations):
    workload = shop(*containers, kind=kind, **annotations)
    others = konductor("Mutex", "keyed", keyed=True), konductor("Semaphore", "s", permits=2)
    report = checked(MUTEX, *others, workload, task("later", acquire_mutex="m", wait_for=f"{kind.lower()}/shop"))
    assert (report.findings, report.warnings, report.answer) == ((), (), "fine")
    assert check_alone(workload) == []


def test_a_native_sidecar_keeps_its_lock():
    workload = shop(init("proxy", EXEC, restartPolicy="Always"))
    assert checked(MUTEX, workload).answer == "unknown"
    assert "Replace" in checked(konductor("Mutex", "m", onConflict="Replace"), workload).warnings[0]


def test_a_release_that_a_script_may_skip_is_neither_fine_nor_a_finding():
    unlock = init("unlock", "sh -c", args=["test -e /done && koncli mutex unlock m"])
    report = checked(MUTEX, shop(init("lock", "koncli mutex lock m"), unlock))
    assert (report.findings, report.answer) == ((), "unknown")


@pytest.mark.parametrize("replicas, text", [(3, "as long as they run"), (1, "cannot be updated")])
@pytest.mark.parametrize("more", [{}, {"acquire_for": "*"}, {"acquire_for": "migrate, main"}, {"sidecar": "false"}])
def test_replicas_with_init_containers_that_keep_their_lock_are_told_of_acquire_for(more, replicas, text):
    (finding,) = check_alone(shop(init("migrate"), replicas=replicas, acquire_mutex="m", **more))
    assert text in finding
    assert "konductor.io/acquire-for" in finding
    (finding,) = check_alone(shop(init("proxy", restartPolicy="Always"), replicas=replicas, acquire_mutex="m"))
    assert "acquire-for" not in finding


@pytest.mark.parametrize(
    "more, answer",
    [
        ({}, "never"),
        ({"acquire_for": "main"}, "fine"),
        ({"acquire_for": "a"}, "fine"),
        ({"acquire_for": "z"}, "fine"),
        ({"acquire_for": "*", "init_first": "meet"}, "fine"),
        ({"acquire_for": "meet"}, "never"),
        ({"acquire_for": "a, z"}, "never"),
        ({"acquire_for": "a, main"}, "never"),
        ({"sidecar": "false"}, "never"),
    ],
)
def test_two_pods_cannot_meet_in_a_container_that_their_mutex_covers(more, answer):
    containers = init("a"), init("meet", "koncli barrier arrive b --wait"), init("z")
    pair = task("pair", *containers, pods=2, acquire_mutex="m", **more)
    assert checked(MUTEX, konductor("Barrier", "b", expected=2), pair).answer == answer


def test_the_webhooks_warning_about_the_order_of_init_containers_is_shown():
    barrier, gang = (
        konductor("Barrier", "b", expected=1),
        {"arrive_barrier": "b", "wait_barrier": "b", "arrive_on": "start"},
    )
    (warning,) = checked(barrier, task("j", init("load"), **gang)).warnings
    assert warning.startswith(
        "all.yaml:2: warning: job/j: init container load runs after the pods have met at barrier/b"
    )
    assert checked(barrier, task("j", init("load"), **gang, init_first="load")).warnings == ()


def test_a_semaphore_with_an_init_container_needs_acquire_for():
    semaphore = konductor("Semaphore", "s", permits=1)
    (finding,) = checked(semaphore, task("j", init("load"), acquire_semaphore="s")).findings
    assert 'konductor.io/acquire-for: "load,main"' in finding.text
    assert checked(semaphore, task("j", init("load"), acquire_semaphore="s", acquire_for="main")).answer == "fine"


@pytest.mark.parametrize("more", [{"acquire_for": "migrat"}, {"acquire_for": "migrate", "sidecar": "false"}])
def test_a_refused_acquire_for_is_a_finding(more):
    (finding,) = checked(MUTEX, shop(init("migrate"), acquire_mutex="m", **more)).findings
    assert "a cluster refuses deployment/shop: spec.template: annotation konductor.io/acquire-for" in finding.text


@pytest.mark.parametrize(
    "replicas, annotations, ready",
    [
        (3, {"acquire_lease": "l"}, 1),
        (2, {"acquire_mutex": "m", "sidecar": "false"}, 1),
        (3, {"acquire_semaphore": "s=2"}, 2),
        (2, {"acquire_semaphore": "s=2"}, None),
        (1, {"acquire_lease": "l"}, None),
        (3, {"acquire_lease": "l", "holder": "all"}, None),
    ],
)
def test_standby_replicas_that_are_never_ready_get_a_warning_and_no_finding(replicas, annotations, ready):
    workload = shop(replicas=replicas, **annotations)
    workload["spec"]["strategy"] = {"rollingUpdate": {"maxUnavailable": "100%"}}
    locks = MUTEX, konductor("Lease", "l"), konductor("Semaphore", "s", permits=4)
    report = checked(*locks, workload)
    assert report.findings == ()
    own = [warning for warning in report.warnings if "they share one lease" not in warning]
    for warnings in (own, check_alone(workload, locks)):
        assert len(warnings) == (1 if ready else 0)
        assert all(f"only {ready} of its {replicas} replicas" in text for text in warnings)
        assert all(re.search("`koncli exec --(lease l|mutex m|semaphore s=2)`", text) for text in warnings)


def test_replicas_that_all_need_a_lease_are_told_once_how_to_elect_a_leader():
    (finding,) = check_alone(shop(acquire_lease="l"))
    assert "koncli exec --lease l" in finding


@pytest.mark.parametrize("first, is_stuck", [({"init_first": "announce"}, False), ({}, True)])
def test_init_first_runs_before_the_waits(first, is_stuck):
    worker = task("worker", init("announce", "koncli barrier arrive up"), wait_barrier="up", **first)
    assert bool(checked(konductor("Barrier", "up", expected=1), worker).findings) == is_stuck


LIMITED = konductor("Mutex", "m", maxHold="10m")
UNTIL_READY = {"acquire_mutex": "m", "early_release": "ready"}


def probed(workload, **more):
    spec = workload["spec"]["template"]["spec"]
    spec["containers"] = [spec["containers"][0] | {"readinessProbe": {"tcpSocket": {"port": 80}}, **more}]
    return workload


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize("replicas", [1, 3])
def test_replicas_that_release_when_ready_are_fine(kind, replicas):
    workload = probed(shop(init("fetch"), kind=kind, replicas=replicas, **UNTIL_READY))
    report = checked(LIMITED, workload, task("later", acquire_mutex="m", wait_for=f"{kind.lower()}/shop"))
    assert (report.findings, report.warnings, report.answer) == ((), (), "fine")
    assert check_alone(workload) == []


@pytest.mark.parametrize(
    "lock, workload, text",
    [
        (MUTEX, probed(shop(**UNTIL_READY)), "give mutex/m a maxHold"),
        (
            konductor("Semaphore", "s", permits=2, keyed=True),
            probed(shop(acquire_semaphore="s/eu", early_release="ready")),
            "give semaphore/s a maxHold",
        ),
        (LIMITED, shop(**UNTIL_READY), "give the app a readinessProbe"),
        (konductor("Mutex", "m", maxHold="1m", onConflict="KeepNewest"), probed(shop(**UNTIL_READY)), "use Queue"),
    ],
)
def test_a_release_when_ready_is_warned_of_what_it_lacks(lock, workload, text):
    (warning,) = checked(lock, workload).warnings
    assert text in warning


def test_replicas_that_may_become_ready_only_together_are_not_fine():
    workload = probed(shop(**UNTIL_READY), command=["koncli", "barrier", "arrive", "b", "--wait"])
    assert checked(LIMITED, konductor("Barrier", "b", expected=3), workload).answer == "unknown"


def test_replicas_with_a_probe_that_keep_their_lock_are_told_of_the_release_when_ready():
    (finding,) = check_alone(probed(shop(acquire_mutex="m")))
    assert finding.endswith("konductor.io/early-release: ready")
