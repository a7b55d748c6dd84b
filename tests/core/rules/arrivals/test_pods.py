"""What `Attempt.of` reads from a pod."""

from dataclasses import replace

import pytest

from konductor_core.pods.annotations import POOL, WORK
from konductor_core.rules.arrivals.attempts import COMMAND_LENGTH, MESSAGE_LENGTH, ArrivalTarget, Attempt, Exit, called
from konductor_core.values.identity import ObjectRef
from konductor_core.values.participants import COPY
from tests.core.rules.bodies import CREATED, ENDED, asked, at, exited, pod, pod_body

ON_SUCCESS = (ArrivalTarget("barrier/b", "success"),)
HAS_ID = [{"name": "KONDUCTOR_ARRIVAL_ATTEMPT"}]
JOB_LABELS = {"batch.kubernetes.io/job-name": "former", "batch.kubernetes.io/controller-uid": "former-uid"}


def read(*, metadata=None, spec=None, status=None, **more):
    body = pod_body(**more)
    for part, changes in {"metadata": metadata, "spec": spec, "status": status}.items():
        body[part] |= changes or {}
    return Attempt.of(body)


def shell(script, **more):
    return {"name": "main", "command": ["sh", "-c"], "args": [script], **more}


def test_a_pod_that_says_nothing_more_has_the_defaults():
    body = {"metadata": {"namespace": "etl", "name": "p", "uid": "u", "annotations": asked()}}
    attempt = Attempt.of(body)
    assert attempt == Attempt(namespace="etl", name="p", uid="u", targets=ON_SUCCESS)
    assert attempt.object_of(ON_SUCCESS[0]) == ObjectRef("Barrier", "etl", "b")


def test_all_that_an_arrival_depends_on_is_read():
    words = asked(wait_gate="g", run="monday", arrival_id="given", acquire_mutex="m", on_lost="signal")
    attempt = read(
        life="crash", job="j#1", index=2, annotations=words | {POOL: "true"}, spec={"restartPolicy": "Always"}
    )
    assert attempt == Attempt(
        namespace="etl",
        name="p",
        uid="uid-p",
        targets=ON_SUCCESS,
        awaited=("gate/g",),
        run="monday",
        job="j",
        job_uid="j#1",
        index="2",
        work="j",
        is_pool=True,
        given="given",
        restarts=True,
        stops_on_loss=True,
        phase="Failed",
        finished=True,
        exit=Exit("main", 7),
        created_ms=CREATED * 1000,
        ended_ms=ENDED * 1000,
    )


@pytest.mark.parametrize("annotations", [{}, asked(arrive_on="never"), asked(inject="false"), {WORK: "j"}])
def test_a_pod_that_arrives_nowhere_is_no_attempt(annotations):
    assert read(annotations=annotations) is None


@pytest.mark.parametrize(
    "owner, labels, wanted",
    [
        ({"kind": "Job", "controller": True}, JOB_LABELS, ("j", "j-uid")),
        ({"kind": "Job"}, {}, ("", "")),
        ({"kind": "ReplicaSet", "controller": True}, {}, ("", "")),
        ({"kind": "Job"}, JOB_LABELS, ("former", "former-uid")),
        ({"kind": "Job"}, {"batch.kubernetes.io/job-name": "former"}, ("", "")),
    ],
)
def test_a_pod_belongs_to_the_job_that_controls_it_or_has_orphaned_it(owner, labels, wanted):
    attempt = read(metadata={"ownerReferences": [{"name": "j", "uid": "j-uid", **owner}], "labels": labels})
    assert (attempt.job, attempt.job_uid) == wanted


@pytest.mark.parametrize(
    "container, words, job, wanted",
    [
        (shell("koncli barrier arrive c", env=HAS_ID), None, "", [("barrier/c", "command", "")]),
        (shell("koncli barrier arrive c"), None, "", [("barrier/c", "command", "*")]),
        (shell("koncli barrier arrive c x", env=HAS_ID), None, "", [("barrier/c", "command", "x")]),
        (shell("koncli waitgroup done w", env=HAS_ID), None, "", [("waitgroup/w", "command", "*")]),
        (shell("koncli barrier wait c"), {}, "", [("barrier/b", "success", "")]),
        (shell("koncli barrier arrive b"), {"arrive_on": "completion"}, "", [("barrier/b", "completion", "")]),
        ({}, {"wait_barrier": "b", "arrive_on": "start"}, "j", [("barrier/b", "gang", "")]),
        ({}, {"wait_barrier": "b", "arrive_on": "start"}, "", [("barrier/b", "start", "")]),
        ({}, {"wait_barrier": "a", "arrive_on": "start"}, "j", [("barrier/b", "start", "")]),
    ],
)
def test_a_pod_arrives_where_its_annotations_and_commands_say(container, words, job, wanted):
    attempt = read(annotations={} if words is None else asked(**words), job=job, spec={"containers": [container]})
    assert list(attempt.targets) == wanted


@pytest.mark.parametrize(
    "container, wanted",
    [
        (shell("koncli barrier wait a; koncli barrier arrive b/monday"), ["barrier/a", "barrier/b/monday"]),
        ({"command": ["koncli", "barrier", "arrive", "b"]}, ["barrier/b"]),
        (shell("koncli mutex lock m"), []),
        (shell("koncli barrier arrive b -n other"), []),
        (shell("koncli barrier arrive b --run monday"), []),
        (shell("KONDUCTOR_RUN=monday koncli barrier arrive b"), []),
        (shell("koncli barrier arrive b/$DAY"), []),
        (shell("koncli barrier arrive 'b/`date`'"), []),
        (shell("koncli barrier arrive b", env=[{"name": COPY}]), []),
        (shell("koncli barrier arrive b".ljust(COMMAND_LENGTH - len("sh-c"))), ["barrier/b"]),
        (shell("koncli barrier arrive b".ljust(COMMAND_LENGTH)), []),
    ],
)
@pytest.mark.parametrize("part", ["containers", "initContainers"])
def test_only_calls_of_koncli_whose_object_is_certain_are_known(part, container, wanted):
    assert [step.ref.id for step in called({part: [container]}, "etl")] == wanted


@pytest.mark.parametrize(
    "life, status, wanted",
    [
        ("running", {}, ""),
        ("running", {"reason": "NodeLost"}, ""),
        ("crash", {}, ""),
        ("crash", {"reason": "DeadlineExceeded"}, "DeadlineExceeded"),
        ("running deleted", {}, "Deleted"),
        ("running deleted", {"conditions": [{"type": "Ready", "reason": "PodFailed"}]}, "Deleted"),
        ("running evicted", {}, "EvictionByEvictionAPI"),
    ],
)
def test_a_pod_says_what_is_stopping_it(life, status, wanted):
    assert read(life=life, status=status).stopped == wanted


@pytest.mark.parametrize(
    "init, main, wanted",
    [
        ([], [exited("a", 0), exited("b", 137, reason="OOMKilled")], Exit("b", 137, "OOMKilled")),
        ([exited("setup", 1)], [exited("a", 2)], Exit("setup", 1)),
        ([exited("sidecar", 1)], [exited("a", 2)], Exit("a", 2)),
        ([], [{"name": "a", "state": {"waiting": {}}, "lastState": exited("a", 3)["state"]}], Exit("a", 3)),
        ([], [exited("a", 1, message="error: a secret")], Exit("a", 1)),
        ([exited("konductor-wait", 3, message="waiting")], [], Exit("konductor-wait", 3)),
        (
            [exited("konductor-wait", 3, message="error: early\nerror: late\nhint: reopen\n")],
            [],
            Exit("konductor-wait", 3, "", "late; reopen"),
        ),
        (
            [exited("konductor-wait", 3, message="error: " + "x" * 2_000)],
            [],
            Exit("konductor-wait", 3, "", "x" * MESSAGE_LENGTH),
        ),
        ([], [exited("a", 0)], Exit()),
    ],
)
def test_the_first_failed_container_is_the_cause_and_only_konductors_own_show_a_message(init, main, wanted):
    spec = {"initContainers": [{"name": "setup"}, {"name": "sidecar", "restartPolicy": "Always"}]}
    assert read(spec=spec, status={"initContainerStatuses": init, "containerStatuses": main}).exit == wanted


@pytest.mark.parametrize(
    "containers, conditions, wanted",
    [
        ([exited("a", 0, 5), exited("b", 0, 9), {"name": "c"}], [20], 9),
        ([], [20, 30], 30),
        ([], [], 0),
    ],
)
def test_a_pod_has_ended_with_its_last_container_or_else_its_last_condition(containers, conditions, wanted):
    status = {"containerStatuses": containers, "conditions": [{"lastTransitionTime": at(time)} for time in conditions]}
    assert read(life="ok", status=status).ended_ms == wanted * 1000


def test_a_running_pod_has_not_ended_whatever_its_conditions_say():
    assert read(status={"conditions": [{"lastTransitionTime": at(20)}]}).ended_ms == 0


def test_a_later_state_of_a_pod_keeps_its_last_failure_and_its_end():
    crashed, running = pod("crash"), pod()
    restarting = replace(running, exit=crashed.exit)
    assert running.after(restarting) == restarting
    assert replace(crashed, exit=Exit("main", 9)).after(restarting).exit.code == 9
    assert pod("running gone").after(pod("crash evicted")) == pod("crash evicted gone")
    assert pod("ok deleted").after(pod("crash evicted")).phase == "Succeeded"
    assert pod("ok").after(pod("running marked")).lost_lease


WAITER = "konductor-wait-barrier-a"


@pytest.mark.parametrize(
    "ending, is_cut_short, waits",
    [
        ({"exit": Exit(WAITER, 6, "Error", "barrier/a/monday has failed: timeout")}, False, ["barrier/a/monday"]),
        ({"exit": Exit("konductor-acquire", 3, "Error", "timed out on mutex/m: held")}, False, ["mutex/m"]),
        ({"exit": Exit(WAITER, 3)}, False, ["barrier/a/monday"]),
        ({"exit": Exit("main", 3)}, False, ["gate/g/monday"]),
        ({"stopped": "WaitFailed"}, False, ["barrier/a/monday"]),
        ({"exit": Exit(WAITER, 143), "stopped": "Deleted"}, True, ["barrier/a/monday"]),
        ({"exit": Exit(WAITER, 143), "stopped": "Deleted"}, False, []),
        ({"exit": Exit("main", 143), "stopped": "Deleted"}, True, []),
        ({"exit": Exit("main", 7)}, False, []),
    ],
)
def test_a_pod_has_failed_in_a_wait_if_that_gave_up_or_outlasted_a_deadline(ending, is_cut_short, waits):
    attempt = replace(read(), awaited=("barrier/a",), called_waits=("gate/g",), run="monday", **ending)
    assert attempt.failed_waits(is_cut_short=is_cut_short) == waits
