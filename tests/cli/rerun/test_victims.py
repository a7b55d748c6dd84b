"""Which failed Jobs have failed in their wait."""

from dataclasses import replace

import pytest

from koncli.rerun.jobs import PipelineJob
from koncli.rerun.victims import History, failed_in_wait, was_superseded
from konductor_core.models import Event
from tests.cli.rerun.given import T0, barrier, cron_job_of, ended, failure_of, job_of, ms, pod_of, ref, spec_of, waiter

SCRIPT = "prepare && koncli barrier wait a && work"
ANNOTATED, CALLS = spec_of(wait_barrier="a,b"), spec_of(SCRIPT)
A_FAILED, B_FAILED = "waiting for barrier/b\nerror: barrier/a/monday has failed", "barrier/a\nerror: barrier/b: no"


def history(epoch=0, closed=0, *, has_failed=False, waiters=()):
    return History(ms(epoch), ms(closed), has_failed, frozenset(waiters))


def command(code, script=SCRIPT, **more):
    return ended("main", code, command=["sh", "-c", script], **more)


def gated(message=None):
    pod = pod_of()
    pod["spec"]["schedulingGates"] = [{"name": "konductor.io/wait"}]
    pod["status"] = {"phase": "Failed", "message": message}
    return pod


IN_WAIT, OWN = pod_of(waiter(6)), pod_of(waiter(0), main=ended("main", 9))


@pytest.mark.parametrize(
    "spec, pods, expected",
    [
        pytest.param(ANNOTATED, [IN_WAIT], True, id="the wait container failed"),
        pytest.param(ANNOTATED, [OWN], False, id="passed, and failed on its own"),
        pytest.param(ANNOTATED, [pod_of(waiter(0), main=ended("main", 6))], False, id="its own code is that of a wait"),
        pytest.param(ANNOTATED, [pod_of(ended("setup", 3), waiter(None))], False, id="failed before the wait"),
        pytest.param(ANNOTATED, [pod_of(waiter(None))], False, id="no container started"),
        pytest.param(ANNOTATED, [pod_of(ended("proxy", 1, restartPolicy="Always"), waiter(3))], True, id="a sidecar"),
        pytest.param(ANNOTATED, [pod_of(ended("setup", 0), waiter(143))], True, id="evicted in the wait"),
        pytest.param(ANNOTATED, [pod_of(waiter(6, "barrier/b"))], False, id="the container of another wait"),
        pytest.param(ANNOTATED, [pod_of(waiter(6, "barrier/b", "barrier/a", message=A_FAILED))], True, id="two waits"),
        pytest.param(ANNOTATED, [pod_of(waiter(6, "barrier/a", "barrier/b", message=B_FAILED))], False, id="the other"),
        pytest.param(
            ANNOTATED,
            [pod_of(waiter(3, name="konductor-acquire", message="error: timed out waiting for semaphore/db"))],
            False,
            id="the acquire after the wait",
        ),
        pytest.param(ANNOTATED, [{**IN_WAIT, "status": {"phase": "Failed"}}], False, id="its node refused it"),
        pytest.param(ANNOTATED, [gated("barrier/a has failed")], True, id="failed before it was scheduled"),
        pytest.param(ANNOTATED, [gated()], True, id="never scheduled"),
        pytest.param(ANNOTATED, [gated("barrier/b has failed")], False, id="not scheduled for another wait"),
        pytest.param(CALLS, [gated()], False, id="not scheduled, so its command never waited"),
        pytest.param(ANNOTATED, [pod_of(waiter(6), created=12), OWN], True, id="the last pod decides"),
        pytest.param(ANNOTATED, [pod_of(waiter(6), created=9), OWN], False, id="an earlier pod does not"),
        pytest.param(ANNOTATED, [IN_WAIT, pod_of(phase="Succeeded", created=12)], True, id="a pod succeeded"),
        pytest.param(
            ANNOTATED,
            [pod_of(main=ended("main", 1), index=0), pod_of(waiter(6), index=1, created=12)],
            False,
            id="one index failed on its own",
        ),
        pytest.param(CALLS, [pod_of(main=command(6))], False, id="6, but the barrier has never failed"),
        pytest.param(CALLS, [pod_of(main=command(3))], True, id="koncli timed out"),
        pytest.param(CALLS, [pod_of(command(3), main=ended("app", None))], True, id="in an own init container"),
        pytest.param(CALLS, [pod_of(main=command(1))], False, id="the script failed otherwise"),
        pytest.param(CALLS, [pod_of(main=command(3, "koncli barrier wait b"))], False, id="koncli, for another object"),
        pytest.param(CALLS, [pod_of(main=command(3, "koncli barrier arrive a"))], False, id="koncli, but no wait"),
    ],
)
def test_the_pods_show_where_a_job_failed(spec, pods, expected):
    assert failed_in_wait(job_of("j", spec, pods=pods), ref("barrier/a"), history()) is expected


@pytest.mark.parametrize(
    "spec, pods, reason, past, expected",
    [
        pytest.param(ANNOTATED, [IN_WAIT], "", history(epoch=21), False, id="failed in an earlier epoch"),
        pytest.param(ANNOTATED, [IN_WAIT], "", history(20, 20), True, id="waited through a reset"),
        pytest.param(CALLS, [pod_of(main=command(3))], "", history(closed=12), False, id="may have passed"),
        pytest.param(CALLS, [pod_of(main=command(3))], "", history(closed=11), True, id="cannot have passed"),
        pytest.param(CALLS, [pod_of(main=command(1))], "", history(0, 12, waiters=["p"]), True, id="Redis saw it wait"),
        pytest.param(CALLS, [pod_of(main=command(6))], "", history(has_failed=True), True, id="the barrier failed"),
        pytest.param(CALLS, [pod_of(main=command(6))], "", history()._replace(was_reopened=True), True, id="reopened"),
        pytest.param(ANNOTATED, [], "", history(closed=10), True, id="no pods, and cannot have passed"),
        pytest.param(ANNOTATED, [], "", history(closed=11), False, id="no pods, and may have passed"),
        pytest.param(CALLS, [], "", history(), False, id="no pods, and a script"),
        pytest.param(CALLS, [], "", history(has_failed=True), True, id="no pods, and a script whose barrier failed"),
        pytest.param(CALLS, [], "DeadlineExceeded", history(), True, id="a script ran into the deadline"),
        pytest.param(ANNOTATED, [IN_WAIT], "DeadlineExceeded", history(closed=11), False, id="its last pod is gone"),
    ],
)
def test_the_history_of_the_object_shows_whether_a_job_could_pass(spec, pods, reason, past, expected):
    assert failed_in_wait(job_of("j", spec, pods=pods, reason=reason), ref("barrier/a"), past) is expected


@pytest.mark.parametrize(
    "spec, container, reason, past, expected",
    [
        (ANNOTATED, "konductor-wait-barrier-a", "", history(closed=5), True),
        (ANNOTATED, "konductor-acquire", "", history(), True),
        (ANNOTATED, "konductor-wait-barrier-a", "", history(epoch=21), False),
        (ANNOTATED, "main", "container main exited with code 6", history(), False),
        (ANNOTATED, "", "the pod was stopped (WaitFailed)", history(), True),
        (ANNOTATED, "", "", history(closed=5), False),
        (CALLS, "main", "container main exited with code 6", history(has_failed=True), True),
        (CALLS, "main", "container main exited with code 64", history(), False),
        (CALLS, "main", "", history(), False),
        (CALLS, "konductor-acquire", "", history(), False),
    ],
)
def test_a_deleted_job_is_judged_by_its_reported_failure(spec, container, reason, past, expected):
    job = PipelineJob.scheduled(cron_job_of(spec), T0, failure_of(ms(20), container=container, reason=reason))
    assert failed_in_wait(job, ref("barrier/a"), past) is expected


@pytest.mark.parametrize(
    "types, closed, waiters",
    [
        ("", -5, ""),
        ("created arrived failed waited", -5, "w3"),
        ("created reset", 10.5, ""),
        ("created reset arrived", 10.5, ""),
        ("created reset reset", 10.5, ""),
        ("reset replaced", -5, ""),
        ("reset created", -5, ""),
        ("created opened waited", 21, ""),
        ("created done waited added added failed waited waited", 23, "w6 w7"),
    ],
)
def test_a_key_has_been_closed_since_its_last_reset_or_opening(types, closed, waiters):
    events = [Event(at_ms=ms(20 + n), id="", type=kind, holder=f"w{n}") for n, kind in enumerate(types.split())]
    past = History.of(barrier("a/monday", created=10.5), barrier("a", "Waiting", created=0), events)
    assert past == history(10, closed, has_failed=True, waiters=waiters.split())


@pytest.mark.parametrize(
    "unmet, past, expected",
    [
        pytest.param(["barrier/a/monday"], history(epoch=21), True, id="gave up before the key's first use"),
        pytest.param(["barrier/a/monday"], history(21, 21), False, id="gave up before a reset"),
        pytest.param([], history(epoch=21), False, id="passed a key that has expired since"),
    ],
)
def test_a_job_that_ended_before_its_key_began_needs_a_record_of_its_wait(unmet, past, expected):
    job = job_of("j", spec_of(wait_for="barrier/a", run="monday"), reason="DeadlineExceeded")
    job.unmet_conditions = unmet
    assert failed_in_wait(job, ref("barrier/a"), past) is expected


def test_an_object_that_waits_has_not_failed():
    assert not History.of(barrier("a", "Waiting"), barrier("a", "Waiting"), []).has_failed


def test_an_object_that_was_reopened_explains_the_exit_code_of_a_failure():
    waiting = barrier("a", "Waiting")
    assert History.of(waiting, waiting, [Event(at_ms=ms(20), id="", type="reopened")]).explains(6)


@pytest.mark.parametrize("container", ["konductor-release", "konductor-init-done", "main"])
def test_a_lease_that_is_lost_in_init_containers_is_no_failed_wait(container):
    failure = replace(failure_of(ms(20), container=container), exit_code=6)
    job = PipelineJob.scheduled(cron_job_of(CALLS), T0, failure)
    assert failed_in_wait(job, ref("barrier/a"), history(has_failed=True)) == (container == "main")


@pytest.mark.parametrize("is_gated", [True, False])
def test_a_pod_without_a_sidecar_is_superseded_by_its_reason_and_not_by_its_exit_code(is_gated):
    pod = pod_of(main=ended("main", 7))
    if is_gated:
        pod["spec"]["schedulingGates"] = [{"name": "konductor.io/wait"}]
        pod["status"]["reason"] = "Superseded"
    job = job_of("j", spec_of(acquire_mutex="m", sidecar="false"), pods=[pod])
    assert was_superseded(job, lambda _: None) == is_gated
