"""On a real kubelet: no app works without its lock, and no pod that cannot work keeps one."""

import json

import pytest

from tests.e2e.pods import annotated, ended, job
from tests.e2e.programs import STAY, eventually, konductor, running


def changed(document, **spec):
    return {**document, "spec": {**document["spec"], **spec}}


@pytest.mark.core
def test_a_signalled_pod_is_replaced_if_its_app_would_be_restarted(namespace):
    """The app has no environment, and another group than the keeper."""
    namespace.apply(konductor("Semaphore", "s", permits=2), konductor("Barrier", "b", expected=1))
    for name, policy in (("once", "Never"), ("again", "OnFailure")):
        script = STAY if policy == "Never" else STAY.replace("exit 0", "exit 1")
        made = annotated(name, f'exec env -i /bin/sh -c "{script}"', acquire_semaphore="s", ttl="15s", on_lost="signal")
        made["metadata"]["annotations"]["konductor.io/arrive-barrier"] = "b"  # so the controller marks it as stopped
        made["spec"]["securityContext"]["runAsUser"] = 1000
        made["spec"]["containers"][0]["securityContext"]["runAsGroup"] = 1234
        namespace.apply(changed(made, restartPolicy=policy))
    eventually("both run", lambda: all(running(namespace, name) for name in ("once", "again")))
    namespace.run("takes", "for each in once again; do koncli semaphore force-release s $each; done")
    ended(namespace, "once")
    assert "told" in namespace("logs", "once", "-c", "main").split()  # in any order with the shell's stderr
    eventually("the other is deleted", lambda: not namespace.there("pod/again"))


@pytest.mark.core
def test_a_pod_whose_image_is_missing_gives_way_to_the_next(namespace):
    """A helper runs beside it, as in a step of Argo Workflows."""
    namespace.apply(konductor("Mutex", "m"))
    typo = annotated("typo", "true", acquire_mutex="m", start_timeout="2s")
    typo["spec"]["containers"].append(
        {**typo["spec"]["containers"][0], "name": "helper", "command": ["sh", "-c", STAY]}
    )
    typo["spec"]["containers"][0] |= {"image": "localhost/missing:1", "imagePullPolicy": "Never"}
    namespace.apply(typo)
    namespace.run("asks", "until koncli explain typo | grep 'cannot start.*ErrImageNeverPull'; do sleep 0.5; done")
    namespace.apply(annotated("next", "true", acquire_mutex="m"))
    ended(namespace, "next")
    assert "StartTimedOut" in namespace("get", "events", "--field-selector", "involvedObject.name=typo")


def test_a_pod_that_is_deleted_by_force_keeps_its_lease_until_its_app_has_ended(namespace):
    """The app ignores TERM, and arrives if another holder can take its mutex."""
    namespace.apply(konductor("Mutex", "m"), konductor("Barrier", "overlap", expected=1))
    script = "trap '' TERM; until koncli mutex lock m --holder h --timeout 0; do :; done; koncli barrier arrive overlap"
    namespace.apply(changed(annotated("old", script, acquire_mutex="m"), terminationGracePeriodSeconds=5))
    eventually("it runs", lambda: running(namespace, "old"))
    namespace("delete", "pod", "old", "--force", "--grace-period=0")
    namespace.apply(annotated("next", "koncli events mutex/m; koncli events barrier/overlap", acquire_mutex="m"))
    ended(namespace, "next")
    history = namespace("logs", "next", "-c", "main")
    assert "reclaimed  holder=old" in history
    assert "arrived" not in history


@pytest.mark.parametrize("path", ["/dev/termination-log", "/dev/why"])
def test_only_a_restart_of_its_container_takes_over_the_lock_of_a_helper_script(path, namespace):
    namespace.apply(konductor("Mutex", "m"))
    lock = "sh -c 'koncli mutex lock m || exit'"
    script = f"""
        [ ! -e /dev/shm/other ] || {{ {lock} && koncli mutex unlock m && echo again; exit 0; }}
        {lock}; {lock} || echo "second $?" >/dev/shm/locked
        until [ -e /dev/shm/other ]; do sleep 0.2; done; exit 1
    """
    other = f'until [ -e /dev/shm/locked ]; do sleep 0.2; done; {lock} || echo "other $?"; cat /dev/shm/locked'
    made = annotated("app", script, connect="main,other")
    (main,) = made["spec"]["containers"]
    main["terminationMessagePath"] = path
    made["spec"]["containers"].append({**main, "name": "other", "command": ["sh", "-c", f"{other}; >/dev/shm/other"]})
    namespace.apply(changed(made, restartPolicy="OnFailure"))
    ended(namespace, "app")
    assert "again" in namespace("logs", "app", "-c", "main").split()
    said = namespace("logs", "app", "-c", "other")
    assert all(part in said for part in ("a script in the container main", "other 4", "second 4")), said


def test_pods_that_fill_the_quota_of_the_job_they_wait_for_are_told_so(namespace):
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": {"pods": "1"}}}
    namespace.apply(konductor("Barrier", "b", expected=1), quota)
    eventually("the quota counts", lambda: namespace.get("resourcequota/q").get("status"))
    namespace.apply(annotated("load", "true", wait_barrier="b", wait_mode="schedule"))
    namespace.apply(job("extract", annotated("extract", "true", arrive_barrier="b")))
    told = ("get", "events", "--field-selector", "involvedObject.name=load,reason=Deadlock")
    eventually("the pod is told", lambda: "fill the quota that job/extract needs" in namespace(*told))


def test_a_pod_whose_command_cannot_be_executed_gives_way_to_the_next(namespace):
    namespace.apply(konductor("Mutex", "m"))
    typo = annotated("typo", "true", acquire_mutex="m", start_timeout="2s")
    typo["spec"]["containers"][0]["command"] = ["/missing"]
    namespace.apply(changed(typo, restartPolicy="OnFailure"))
    namespace.until_status("mutex/m", {"phase": "Locked"})
    namespace.apply(annotated("next", "true", acquire_mutex="m"))
    ended(namespace, "next")
    assert "StartTimedOut" in namespace("get", "events", "--field-selector", "involvedObject.name=typo")


def test_a_scheduled_pod_whose_volume_does_not_mount_gives_way_and_runs_later(namespace):
    namespace.apply(konductor("Mutex", "m"))
    late = annotated("late", "true", acquire_mutex="m", wait_mode="schedule", start_timeout="5s")
    late["spec"]["containers"][0]["volumeMounts"] = [{"name": "settings", "mountPath": "/settings"}]
    namespace.apply(changed(late, volumes=[{"name": "settings", "configMap": {"name": "settings"}}]))
    namespace.until_status("mutex/m", {"phase": "Locked"})
    namespace.apply(annotated("next", "true", acquire_mutex="m"))
    ended(namespace, "next")
    assert "PermitsReturned" in namespace("get", "events", "--field-selector", "involvedObject.name=late")
    namespace("create", "configmap", "settings")
    ended(namespace, "late")


@pytest.mark.core
def test_early_release_waits_for_the_last_container_and_comes_before_the_kubelet(namespace):
    namespace.apply(konductor("Mutex", "m"))
    made = annotated("early", "sleep 0.5", acquire_mutex="m", early_release="true")
    slow = ["sh", "-ec", "sleep 2; cat /var/run/konductor/grants/mutex-m/state"]
    made["spec"]["containers"].append({**made["spec"]["containers"][0], "name": "slow", "command": slow})
    namespace.apply(made)
    ended(namespace, "early")
    assert namespace("logs", "early", "-c", "slow").strip() == "held"
    assert "containers have exited\nmutex/m: released" in namespace("logs", "early", "-c", "konductor-keeper")


def test_early_release_after_the_main_container_does_not_wait_for_a_helper(namespace):
    namespace.apply(konductor("Mutex", "m"))
    work = "sleep 3; cat /var/run/konductor/grants/mutex-m/state"
    task = annotated("task", work, acquire_mutex="m", early_release="main-container", main_container="main")
    task["spec"]["containers"].append({**task["spec"]["containers"][0], "name": "xcom", "command": ["sleep", "600"]})
    namespace.apply(task)
    namespace("wait", "--for=jsonpath={.status.phase}=Running", "pod/task", "--timeout=120s")
    namespace.apply(annotated("next", "true", acquire_mutex="m"))
    ended(namespace, "next")
    assert namespace("logs", "task", "-c", "main").strip() == "held"
    assert namespace.get("pod/task")["status"]["phase"] == "Running"


@pytest.mark.parametrize(
    "annotations, spec",
    [
        pytest.param({"on_lost": "delete-pod"}, {}, marks=pytest.mark.core, id="plain"),
        pytest.param({"sidecar": "false"}, {"activeDeadlineSeconds": 3600}, id="no-sidecar"),
        pytest.param({"hold_until": "job"}, {"restartPolicy": "OnFailure"}, id="hold"),
    ],
)
def test_max_hold_fails_a_job_before_the_next_holder_starts_and_keeps_its_log(namespace, annotations, spec):
    """The app takes a while to stop, and exits with 0."""
    namespace.apply(konductor("Mutex", "m"), konductor("Barrier", "b", expected=1))
    script = "trap 'sleep 4; date +%s; exit 0' TERM; echo hangs; sleep 900 & wait"
    hung = annotated("hung", script, acquire_mutex="m", arrive_barrier="b", **annotations)
    namespace.apply(job("hung", changed(hung, terminationGracePeriodSeconds=60, **spec), backoffLimit=0))
    log = ("logs", "-l", "job-name=hung", "-c", "main")
    eventually("it hangs", lambda: "hangs" in namespace(*log, check=False))
    namespace("patch", "mutex/m", "--type=merge", "-p", '{"spec": {"maxHold": "1s"}}')
    marks = ("get", "pods", "-o", "jsonpath={.items[*].metadata.annotations}")
    eventually("it is being stopped", lambda: "MaxHoldExceeded" in namespace(*marks))
    namespace("patch", "mutex/m", "--type=merge", "-p", '{"spec": {"maxHold": "2h"}}')
    namespace.apply(annotated("next", "date +%s", acquire_mutex="m"))
    ended(namespace, "next")
    namespace("wait", "--for=condition=Failed", "job/hung", "--timeout=120s")
    namespace.until_status("barrier/b", {"arrived": 0, "blockedBy": "hung failed"})
    assert int(namespace(*log).split()[-1]) <= int(namespace("logs", "next", "-c", "main"))


def test_a_keeper_stops_if_its_pod_is_deleted_before_it_has_a_signal_handler(namespace):
    """A shell delays the keeper's start. The grace period is longer than the test's patience."""
    namespace.apply(konductor("Mutex", "m"))
    asked = annotated("early", "true", acquire_mutex="m", resources="cpu=200m:500m")  # its imports precede its exit
    asked = changed(asked, terminationGracePeriodSeconds=600)
    printed = namespace("create", "--dry-run=server", "-o", "json", "-f", "-", given=json.dumps(asked))
    spec = json.JSONDecoder().raw_decode(printed, printed.index("{"))[0]["spec"]  # warnings may surround it
    slow = ["sh", "-c", 'sleep 10; exec konductor-sidecar "$@"', "sh"]
    spec["initContainers"] = [{**spec["initContainers"][0], "image": spec["containers"][0]["image"], "command": slow}]
    namespace.apply({**annotated("early", "true", inject="false"), "spec": spec})
    eventually("the keeper starts", lambda: "Started" in namespace("get", "events"))
    namespace("delete", "pod/early", "--wait=false")
    eventually("the pod is gone", lambda: not namespace.there("pod/early"))
