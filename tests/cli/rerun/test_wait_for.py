"""`koncli rerun` of Jobs with `wait-for`."""

import pytest

from konductor_core.errors import Denied
from konductor_core.pods.annotations import SCHEDULING_GATE
from tests.cli.rerun.cluster import LATER
from tests.cli.rerun.given import barrier, cron_job_of, ended, job_of, pod_of, spec_of, stamp
from tests.cli.rerun.namespaces import Namespace, job, started
from tests.cli.rerun.staging import member, phases, release, staging  # noqa: F401 - fixtures


def gated(phase="Failed"):
    pod = pod_of(phase=phase)
    pod["spec"]["schedulingGates"] = [{"name": SCHEDULING_GATE}]
    return pod


def load(wait_for="job/other, job/extract", run="1", **more):
    return job_of("load", spec_of(wait_for=wait_for, run=run), **more)


@pytest.mark.parametrize(
    "waiter, is_victim",
    [
        (load(pods=[gated()], cron_job=cron_job_of()), True),
        (load("barrier/a", pods=[gated()]), True),
        (load(reason="DeadlineExceeded"), True),
        (load(reason="DeadlineExceeded", created=1), False),  # it may have passed an earlier job/extract
        (load(pods=[pod_of(main=ended("main", 9))]), False),
        (load(pods=[gated()], created=1, ended=2), False),
        (load(pods=[gated()], run="2"), False),
        (load("job/extract=Failed", pods=[gated()]), False),
        (load("other/job/extract", pods=[gated()]), False),
        (load(outcome=""), False),
    ],
)
def test_a_job_that_has_failed_in_its_wait_starts_with_the_awaited_job(waiter, is_victim):
    plan = Namespace(job("extract", run="1", arrive_barrier="a"), barrier("a/1"), waiter).plan("extract")
    assert ("load" in started(plan)) == is_victim


@pytest.mark.parametrize(
    "others, warning",
    [
        ([], "job/load will wait for job/extract, which is gone"),
        ([job("extract")], "job/load will wait for job/extract, which has failed"),
        ([job("extract", "Complete", run="2")], "job/load will wait for job/extract, which is of run 2"),
        ([job("extract", "Complete")], ""),
        ([job("extract", "")], ""),
    ],
)
def test_a_new_job_that_would_wait_in_vain_gets_a_warning(others, warning):
    plan = Namespace(load("job/extract"), *others).plan("load")
    assert (started(plan), "".join(plan.warnings).partition(":")[0]) == (["load"], warning)


def test_a_waiter_must_not_pass_an_earlier_attempt_at_the_repeated_work():
    first, second = job("extract", "Complete"), job_of("by-hand", spec_of(), created=30)
    second.work = first.work
    namespace = Namespace(first, second, load("job/extract"))
    with pytest.raises(Denied, match="job/load would pass job/extract while job/by-hand repeats"):
        namespace.plan("by-hand", "load")
    assert started(namespace.plan("by-hand", "load", force=True)) == ["by-hand", "load"]


@pytest.fixture
def cluster(release):  # noqa: F811
    return release


@pytest.mark.parametrize("run", [{}, {"run": "v1"}])
def test_from_start_deletes_all_jobs_of_a_chain_before_it_creates_a_waiter(cluster, run):
    cluster.add("warm-up", "Complete", spec_of(wait_for="job/deploy", **run))
    cluster.add("build", "Complete", spec_of(**run))
    cluster.add("test", "Failed", member(wait_for="job/build, job/warm-up"), creationTimestamp=stamp(LATER + 5))
    old, seen = {cluster.jobs[name]["metadata"]["uid"] for name in ("deploy", "warm-up")}, []
    cluster.refuse = lambda _: seen.append(not cluster.created or old <= cluster.deleted_uids)
    assert cluster.rerun("job/test", from_start=True) == ["deploy", "test", "warm-up"]
    assert all(seen)


@pytest.mark.parametrize("condition", ["barrier/deployed", "barrier/deployed:1"])
def test_from_start_resets_the_barrier_of_a_condition(cluster, condition):
    cluster.add("test", "Failed", member(wait_for=condition))
    assert (cluster.rerun("job/test", from_start=True), phases(cluster)) == (["deploy", "test"], ["Waiting"] * 2)


OF_JOB_SET = [{"kind": "JobSet", "name": "train", "uid": "set", "controller": True}]


def test_from_start_leaves_the_job_of_a_tool_waiting_that_has_not_passed(cluster):
    cluster.add("deploy", "Failed", member())
    cluster.add("test", "", member(wait_for="job/deploy"), ownerReferences=OF_JOB_SET)
    cluster.add_pod("test", gated("Pending"))
    assert cluster.rerun("job/deploy", from_start=True) == ["deploy"]


@pytest.mark.parametrize("outcome, pod", [("Complete", gated("Pending")), ("Failed", pod_of(phase="Pending"))])
def test_from_start_refuses_the_job_of_a_tool_that_may_have_passed(cluster, outcome, pod):
    cluster.add("deploy", outcome, member())
    cluster.add("test", "", member(wait_for="job/deploy", wait_barrier="tested"), ownerReferences=OF_JOB_SET)
    cluster.add_pod("test", pod)
    with pytest.raises(Denied, match="job/test has not ended"):
        cluster.rerun("job/deploy", from_start=True)


def test_a_job_with_a_selector_is_repeated_with_the_selected_jobs_and_created_after_them(cluster):
    for name in ("x", "y"):
        cluster.add(name, "Complete", spec_of(run="v9"), labels={"stage": "extract"})
    cluster.add("a-merge", "Complete", spec_of(wait_for="job[stage=extract]", run="v9"))
    assert cluster.rerun(run="v9", from_start=True) == ["a-merge", "x", "y"]
    assert list(cluster.created)[-1] == "a-merge"


@pytest.mark.parametrize("run, is_victim", [("1", True), ("2", False)])
def test_a_job_that_has_failed_in_its_wait_for_a_selector_starts_with_the_selected_job(run, is_victim):
    extract = job("extract", run=run)
    extract.labels = {"stage": "extract"}
    plan = Namespace(extract, load("job[stage=extract]", pods=[gated()])).plan("extract")
    assert ("load" in started(plan)) == is_victim


@pytest.mark.parametrize("wait_for, is_futile", [("job[stage=extract]", False), ("job/extract", True)])
def test_only_a_name_still_waits_for_a_failed_attempt_that_was_repeated(wait_for, is_futile):
    first, second = job("extract", run="1"), job_of("by-hand", spec_of(run="1"), "Complete", created=30)
    second.work = first.work
    first.labels = second.labels = {"stage": "extract"}
    assert bool(Namespace(first, second, load(wait_for)).plan("load").warnings) == is_futile
