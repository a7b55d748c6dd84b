"""From an awaited Job, workload or Service to the pod that matters."""

import pytest

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading import obstacles
from konductor_core.pods.annotations import STOPPED
from konductor_core.values.origins import Origin
from tests.core.explain.live.awaited import READY, pending, snapshot
from tests.core.explain.live.given import check, gate
from tests.support.awaited_pods import exited, pod, waiting
from tests.support.snapshots import NOW, commands

RUNS = {"state": {"running": {}}}
NO_IMAGE = waiting("ImagePullBackOff", "app:9 not found")
GATED = {"schedulingGates": [{"name": "konductor.io/wait"}]}
NO_NODE = {"type": "PodScheduled", "reason": "Unschedulable", "message": "Insufficient cpu"}


@pytest.mark.parametrize(
    "state, event, kind, text, look",
    [
        ({"container": NO_IMAGE}, "", "start", "ImagePullBackOff: app:9 not found", "describe pod p"),
        ({"container": waiting("CreateContainerConfigError", "no secret")}, "", "start", "no secret", "describe pod p"),
        ({"container": waiting("ContainerCreating")}, "FailedMount", "start", "cannot start: why", "describe pod p"),
        ({"container": waiting("ContainerCreating")}, "", "running", "is starting", "describe pod p"),
        ({"conditions": [NO_NODE]}, "", "start", "cannot be scheduled: Insufficient cpu", "describe pod p"),
        ({"container": RUNS}, "Unhealthy", "running", "runs, but is not ready: why", "describe pod p"),
        ({"container": RUNS}, "FailedMount", "running", "runs, but is not ready", "describe pod p"),
        ({"container": {"state": exited(137, "OOMKilled")}}, "", "start", "137 (OOMKilled)", "logs pod/p -c main"),
        ({"container": waiting("CrashLoopBackOff") | {"lastState": exited(0)}}, "", "start", "code 0", "-c main"),
        ({"container": RUNS | {"lastState": exited(3)}}, "", "start", "code 3", "-c main --previous"),
        ({"initContainerStatuses": [{"name": "init", "state": exited(2)}]}, "", "start", "code 2", "-c init"),
        ({"initContainerStatuses": [{"name": "init", "state": exited(0)}]}, "", "running", "is starting", "pod p"),
    ],
)
def test_each_trouble_of_a_pod_is_named_with_the_command_that_shows_more(state, event, kind, text, look):
    events = [{"reason": event, "message": "why", "involvedObject": {"uid": "p"}}]
    found = explain(
        snapshot({"w": pending("Service", "db")}, [pod("p", "StatefulSet/db", **state)], events=events), "w"
    )
    (cause,) = found.causes
    assert (cause.type, cause.needs_action) == (kind, kind == "start")
    assert cause.text.endswith(text)
    assert commands(found)[0].endswith(look)


@pytest.mark.parametrize(
    "unmet, owner",
    [
        (pending("Job", "db"), "Job/db"),
        (pending("Job", "[a=b]")._replace(jobs=("fine", "db")), "Job/db"),
        (pending("Job", "db", namespace="other"), "Job/db"),
        (pending("Deployment", "db"), "Deployment/db"),
        (pending("StatefulSet", "db"), "StatefulSet/db"),
        (pending("DaemonSet", "db"), "DaemonSet/db"),
        (pending("Service", "db"), "Deployment/db"),
        (pending("Pod", "p"), "Deployment/db"),
    ],
)
def test_each_kind_leads_to_its_broken_pod_and_to_no_other(unmet, owner):
    pods = [
        pod("a-stranger", f"{owner}2", container=NO_IMAGE),
        pod("deleted", owner, container=NO_IMAGE, metadata={"deletionTimestamp": "2027-01-01T00:00:00Z"}),
        pod("healthy", owner, **READY),
        pod("new", owner),
        pod("p", owner, container=NO_IMAGE),
    ]
    (cause,) = overview(snapshot({"w": unmet}, pods)).causes
    assert ": pod p cannot start" in cause.text
    assert cause.remedies[0].command == f"kubectl -n {unmet.check.namespace} describe pod p"
    assert "job/fine" not in cause.remedies[1].text


@pytest.mark.parametrize(
    "kind, correction", [("Job", "replace its Job with a corrected one"), ("Deployment", "correct its manifest")]
)
@pytest.mark.parametrize(
    "container, repair",
    [
        (NO_IMAGE, "provide what pod p lacks"),
        (RUNS | {"lastState": exited(3)}, "remove the cause of the crash of pod p"),
    ],
    ids=["stuck", "crashing"],
)
def test_the_advice_is_to_replace_a_job_and_to_correct_a_workload(kind, correction, container, repair):
    (cause,) = overview(snapshot({"w": pending(kind, "db")}, [pod("p", f"{kind}/db", container=container)])).causes
    assert f"{repair}, or {correction}" in [remedy.text for remedy in cause.remedies]


@pytest.mark.parametrize("way", ["name", "selector", "gate"])
@pytest.mark.parametrize(
    "helpers, still_running",
    [(["proxy"], "container proxy still runs"), (["proxy", "agent"], "containers proxy, agent still run")],
)
def test_a_helper_that_keeps_a_job_from_completing_is_named(way, helpers, still_running):
    statuses = [{"name": "main", "state": exited(0)}, *({"name": name, **RUNS} for name in helpers)]
    pods = [pod("p", spec={"restartPolicy": "Never"}, phase="Running", containerStatuses=statuses)]
    waits = {
        "name": {"w": pending("Job", "migrate")},
        "selector": {"w": pending("Job", "[a=b]")._replace(jobs=("migrate",))},
    }
    gates = (gate("g", check("Job", "migrate", "Complete")),) * (way == "gate")
    (cause,) = overview(snapshot(waits.get(way, {}), pods, statuses=gates)).causes
    assert cause.text.endswith(f"pod p has not completed: container main has succeeded, but {still_running}")
    assert "is not meant to end, make it a native sidecar" in dict(cause.rows(NOW))["Repair"]
    assert not cause.needs_action  # the second container may have work of its own


def test_an_unfinished_job_of_a_cron_job_is_corrected_in_the_cron_job():
    job = "db-29971863"
    (cause,) = overview(snapshot({"w": pending("Job", job)}, [pod("p", f"Job/{job}", container=NO_IMAGE)])).causes
    assert cause.remedies[-1].text.endswith("or correct cronjob/db, delete its Job, and repeat that with koncli rerun")


@pytest.mark.parametrize("name, is_listed", [("db-29971863", False), ("by-hand", True)])
def test_a_failed_job_of_a_cron_job_is_corrected_in_the_cron_job_and_rerun(name, is_listed):
    metadata = {"name": name, "ownerReferences": [{"kind": "CronJob", "name": "db"}]}
    jobs = [{"metadata": metadata, "status": {"conditions": [{"type": "Failed", "status": "True"}]}}] * is_listed
    failed = Unmet(check("Job", name, "Complete", "Failed"), "failed", "Failed")
    (cause,) = overview(snapshot({"w": failed}, [], jobs=jobs)).causes
    *_, repair, (_, explanation) = cause.rows(NOW)
    assert repair == ("Repair", f"koncli rerun job/{name} -n etl")
    assert explanation.endswith("if the manifest must change, first correct cronjob/db")


def test_all_ways_to_wait_for_one_pod_are_one_cause():
    waits = {"a": pending("Service", "db"), "b": pending("StatefulSet", "db")}
    statuses = (gate("g", check("StatefulSet", "db", "Ready")),)
    (cause,) = overview(snapshot(waits, [pod("p", "StatefulSet/db", container=NO_IMAGE)], statuses=statuses)).causes
    assert {victim.name for victim in cause.blocks} == {"a", "b", "w"}


def test_a_failed_job_has_its_exit_code_until_a_new_pod_runs():
    failed = pod("p", phase="Failed", container={"state": exited(4)})
    named = Unmet(check("Job", "migrate", "Complete", "Failed"), "failed", "Failed")
    selected = named._replace(check=check("Job", "[a=b]", "Complete"), jobs=("migrate",))
    (cause,) = overview(snapshot({"a": named, "b": selected}, [failed])).causes
    assert cause.text.endswith("pod p has failed: container main exited with code 4")
    for pods, kind in ([failed], "retry"), ([failed, pod("q", **READY)], "running"):
        (cause,) = overview(snapshot({"w": pending("Job", "migrate")}, pods)).causes
        assert (cause.type, "code 4" in cause.text) == (kind, kind == "retry")


def test_a_pod_that_konductor_has_stopped_is_not_blamed_on_its_deadline():
    stopped = pod("p", phase="Failed", container={"state": exited(0)})
    stopped["metadata"]["annotations"] = {STOPPED: "LeaseLost"}
    stopped["status"]["message"] = "Pod was active on the node longer than the specified deadline"
    (cause,) = overview(snapshot({"w": pending("Job", "migrate")}, [stopped])).causes
    assert "pod p has failed: Konductor has stopped it (LeaseLost)" in cause.text


@pytest.mark.parametrize("pods, is_said", [([], True), (None, False)])
def test_a_service_is_said_to_have_no_pods_only_if_they_were_listed(pods, is_said):
    (cause,) = overview(snapshot({"w": pending("Service", "db")}, pods)).causes
    assert ("no pod has the labels app=db" in cause.text, cause.needs_action) == (is_said, is_said)


def test_without_the_cluster_a_command_shows_the_pods_of_a_pending_job():
    found = explain(snapshot({"w": pending("Job", "migrate")}, None), "w")
    assert "kubectl -n etl get pods --selector=job-name=migrate" in commands(found)


def cold_start(*more_pods, with_locks=()):
    apps = {"web-1": "web", "web-2": "web", "db-1": "db", "db-2": "db"}
    waits = {name: pending("Service", "db" if app == "web" else "web") for name, app in apps.items()}
    origins = {name: Origin("Deployment", app, locks=("mutex/m",) * (app in with_locks)) for name, app in apps.items()}
    pods = [pod(name, f"Deployment/{app}", spec=GATED) for name, app in apps.items()]
    return snapshot(waits, [*pods, *more_pods], origins=origins)


@pytest.mark.parametrize("with_locks, started", [(["web"], ["pod/db-1"]), (["db"], ["pod/web-1"]), (["web", "db"], [])])
def test_apps_that_wait_for_each_others_service_are_one_deadlock_that_a_pod_without_locks_ends(with_locks, started):
    found = explain(cold_start(with_locks=with_locks), "deployment/web")
    (cause,) = found.causes
    assert "web-1 waits for service/db, which needs db-1 to start" in cause.text
    assert found.deadlock
    assert [remedy.command.split()[4] for remedy in cause.remedies if remedy.command] == started


def test_a_pod_that_is_starting_ends_that_deadlock():
    (cause,) = overview(cold_start(pod("db-3", "Deployment/db"))).causes
    assert (cause.type, cause.text.endswith("pod db-3 is starting")) == ("running", True)


def test_a_long_pull_error_keeps_its_beginning_and_its_end():
    image = f"registry.example.org/{'team/' * 12}app:9"
    message = f'Back-off pulling image "{image}": failed to resolve reference "{image}": Head "{image}": no such host'
    pods = [pod("p", "Job/db", container=waiting("ImagePullBackOff", message))]
    (cause,) = overview(snapshot({"w": pending("Job", "db")}, pods)).causes
    assert 'Back-off pulling image "registry.example.org/' in cause.text
    assert "…" in cause.text
    assert cause.text.endswith("no such host")


def test_the_note_on_a_long_obstacle_keeps_its_end():
    write = next(obstacles.publish("etl", [obstacles.Obstacle("p", f"container {'x' * 400}: no such host")]))
    (obstacle,) = obstacles.parse(write.args[2])
    assert obstacle.text.endswith("no such host")
