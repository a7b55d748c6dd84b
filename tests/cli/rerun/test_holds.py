"""`koncli rerun` of a run that has a hold, with a real Redis and a cluster in memory."""

from contextlib import nullcontext

import pytest

from konductor_core.errors import Denied, LeaseLost, NotFound, Unavailable
from konductor_core.flows.protocol.steps import Command
from konductor_core.pods.annotations import DONE_INDEXES
from konductor_core.storage import keys as layout
from konductor_core.values.members import PodRole
from konductor_core.values.process import Owner
from tests.cli.rerun import given
from tests.cli.rerun.cluster import LATER
from tests.cli.rerun.staging import HOLD, end_hold, member, phases, release, staging, work

__all__ = ["release", "staging"]

NAMES = [{"subject": "job/test"}, {"subject": HOLD}, {"run": "v1"}]


def overtake(k):
    k.mutex("staging").lock(holder="v2", timeout=0).release()


@pytest.mark.parametrize("name", NAMES)
def test_a_run_continues_if_nobody_has_had_the_lock(release, name):
    assert (release.rerun(**name), phases(release)) == (["test"], ["Open", "Waiting"])
    assert release.rerun(**name) == []


@pytest.mark.parametrize("name", NAMES)
def test_an_overtaken_run_continues_only_by_force(release, name):
    overtake(release.k)
    with pytest.raises(Denied, match="mutex/staging went to v2") as refusal:
        release.rerun(**name)
    assert "--from-start" in refusal.value.hint
    assert (release.changes, phases(release)) == (0, ["Open", "Failed"])
    assert release.rerun(**name, force=True) == ["test"]
    work(release.k, "test")


@pytest.mark.parametrize("name", NAMES)
def test_from_start_repeats_complete_jobs_and_closes_what_is_between(release, name):
    overtake(release.k)
    assert (release.rerun(**name, from_start=True, dry_run=True), phases(release)) == ([], ["Open", "Failed"])
    assert (release.rerun(**name, from_start=True), phases(release)) == (["deploy", "test"], ["Waiting"] * 2)
    release.add_pod("deploy", given.running_pod())
    with pytest.raises(Denied, match="job/deploy has not ended"):
        release.rerun(**name, from_start=True)


@pytest.mark.parametrize("key", [None, "v1"])
def test_from_start_follows_gates_and_wait_groups_and_leaves_other_jobs(release, key):
    k = release.k
    k.gate("up").define(["job/deploy=Complete"], keyed=bool(key))
    k.gate("up", key=key).open()
    k.waitgroup("warm").define(keyed=bool(key))
    k.waitgroup("warm", key=key).add()
    k.waitgroup("warm", key=key).done("warm-up")
    release.add("warm-up", "Complete", given.spec_of("koncli waitgroup done warm", run="v1", wait_gate="up"))
    release.add("test", "Failed", member(wait_waitgroup="warm", arrive_barrier="tested"))
    release.add("smoke", "", member(wait_barrier="tested"))
    release.add("announce", "Complete", given.spec_of(run="v1", wait_gate="up"))
    release.add("build", "Complete", given.spec_of(run="v1"))
    assert release.rerun("job/test", from_start=True) == ["deploy", "smoke", "test", "warm-up"]
    assert (k.gate("up", key=key).status().phase, k.waitgroup("warm", key=key).status().counter) == ("Waiting", 1)


def test_a_repeated_job_adds_its_members_itself(release):
    release.k.waitgroup("warm").define()
    release.k.waitgroup("warm").add()
    release.add("deploy", "Complete", member("koncli waitgroup add warm"))
    release.add("test", "Failed", member(wait_waitgroup="warm"))
    release.rerun(HOLD, from_start=True)
    assert release.k.waitgroup("warm").status().phase == "Idle"


def test_from_start_names_the_arrivals_that_no_job_repeats(release, capsys):
    release.k.barrier("tested", key="v1").reopen()
    release.k.barrier("tested", key="v1").arrive("approval")
    release.rerun(HOLD, from_start=True)
    assert "barrier/tested/v1 loses the arrival of approval," in capsys.readouterr().err


@pytest.mark.parametrize("gone, started", [(["deploy"], ["test"]), (["deploy", "test"], [])])
def test_from_start_asks_for_the_jobs_that_are_gone(release, gone, started):
    for name in gone:
        del release.jobs[name]
    with pytest.raises(NotFound, match="job/deploy is gone: apply its manifest again"):
        release.rerun(HOLD, from_start=True)
    assert (release.created, phases(release)) == (started, ["Waiting"] * 2)


@pytest.mark.parametrize("is_gone", [False, True])
@pytest.mark.parametrize("is_interrupted", [False, True])
def test_from_start_does_not_start_at_once_what_was_created_in_turn(release, is_gone, is_interrupted):
    release.add("test", "Failed", member(arrive_barrier="tested"), creationTimestamp=given.stamp(LATER + 5))
    if is_gone:
        del release.jobs["deploy"]
    if is_interrupted:
        release.interruption = 1 if is_gone else 3, True
        with pytest.raises(Unavailable):
            release.rerun(HOLD, from_start=True)
        release.interruption = None
    with pytest.raises(NotFound) if is_gone else nullcontext():
        release.rerun(HOLD, from_start=True)
    assert release.jobs["test"]["spec"]["template"]["metadata"]["annotations"]["konductor.io/wait-for"] == "job/deploy"


def test_from_start_refuses_a_job_that_came_after_a_task(staging):
    staging.add("test", "Failed", member(arrive_barrier="tested"))
    work(staging.k, "deploy", has_job=False)
    work(staging.k, "test")
    with pytest.raises(Denied, match="job/test came after deploy"):
        staging.rerun(HOLD, from_start=True)
    assert staging.changes == 0


@pytest.mark.parametrize("from_start", [False, True])
@pytest.mark.parametrize("change", range(1, 5))
def test_an_interrupted_repetition_continues(release, change, from_start):
    overtake(release.k)
    release.interruption = change, True
    with pytest.raises(Unavailable):
        release.rerun("job/test", from_start=True)
    release.interruption = None
    release.rerun("job/test", from_start=from_start)
    assert [job["status"]["conditions"] for job in release.jobs.values()] == [[], []]
    assert (phases(release), release.saved("deploy").exists()) == (["Waiting"] * 2, False)


@pytest.mark.parametrize("flag", ["all_indexes", "from_start"])
def test_an_overtaken_first_step_starts_unless_it_keeps_indexes(staging, flag):
    staging.add("deploy", "Failed", member(indexes=2))["status"]["completedIndexes"] = "0"
    work(staging.k, "deploy")
    end_hold(staging.k)
    overtake(staging.k)
    with pytest.raises(Denied):
        staging.rerun("job/deploy")
    assert staging.rerun("job/deploy", **{flag: True}) == ["deploy"]
    assert DONE_INDEXES not in staging.jobs["deploy"]["spec"]["template"]["metadata"]["annotations"]


def test_steps_with_an_open_barrier_between_them_are_not_repeated_in_order(release):
    release.add("deploy", "Failed", member("koncli barrier arrive deployed"))
    overtake(release.k)
    with pytest.raises(Denied, match="went to v2"):
        release.rerun(run="v1")


def test_the_barrier_of_the_hold_is_reopened(staging):
    staging.add("deploy", "Failed", member(arrive_barrier="deployed"))
    staging.rerun("job/deploy")
    assert staging.k.barrier("tested", key="v1").status().phase == "Waiting"


@pytest.mark.parametrize("is_guest", [False, True])
@pytest.mark.parametrize("name", NAMES[1:])
def test_a_lost_hold_without_jobs_starts_again(staging, capsys, name, is_guest):
    def invite():
        yield Command(("SET", layout.hosts("etl"), "shared"))
        yield Command(("SET", layout.guests("shared"), "etl"))

    k, holder = staging.k, HOLD
    if is_guest:
        k, holder = k.in_namespace("shared"), f"@etl/{HOLD}"
        k.driver.run(invite())
        k.mutex("staging").define("1m")
    work(k, "deploy", has_job=False, holder=holder)
    end_hold(k, "give-up")
    staging.rerun(**name)
    assert "can now be started again" in capsys.readouterr().err
    assert staging.k.barrier("tested", key="v1").status().phase == "Waiting"
    work(k, "test", has_job=False, holder=holder)


def test_overtaken_tasks_start_again_only_from_the_first(staging, capsys):
    for step in ("deploy", "test"):
        work(staging.k, step, has_job=False)
    end_hold(staging.k, "give-up")
    overtake(staging.k)
    staging.rerun(HOLD)
    assert "must begin with deploy" in capsys.readouterr().err
    with pytest.raises(LeaseLost):
        work(staging.k, "test", has_job=False)
    work(staging.k, "deploy", has_job=False)


@pytest.mark.parametrize("from_start", [False, True])
@pytest.mark.parametrize("name, dry_run", [*((name, False) for name in NAMES), (NAMES[0], True)])
def test_a_superseded_run_is_refused(release, name, from_start, dry_run):
    release.add_pod("test", given.pod_of(given.ended("konductor-acquire", 7)))
    overtake(release.k)
    with pytest.raises(Denied, match="superseded") as refusal:
        release.rerun(**name, from_start=from_start, dry_run=dry_run)
    assert "to roll back" in refusal.value.hint
    assert (release.changes, phases(release)) == (0, ["Open", "Failed"])


def test_an_unknown_hold_is_named(release):
    with pytest.raises(NotFound, match="has no hold"):
        release.rerun("barrier/tested/v9")


def test_from_start_finds_the_hold_of_a_job_that_is_gone(release):
    del release.jobs["test"]
    with pytest.raises(NotFound, match="job/test is gone: apply its manifest again"):
        release.rerun("job/test", from_start=True)
    assert (release.created, phases(release)) == (["deploy"], ["Waiting"] * 2)


def test_a_lock_of_only_the_last_step_does_not_make_that_step_the_first(staging):
    staging.k.mutex("schema").define("1m")
    for step, lock in (("deploy", "staging"), ("test", "staging"), ("test", "schema")):
        work(staging.k, step, lock=lock)
    end_hold(staging.k)
    staging.add("deploy", "Complete", member(arrive_barrier="deployed"))
    with pytest.raises(NotFound, match="job/test is gone: apply its manifest again"):
        staging.rerun(HOLD, from_start=True)
    assert staging.created == ["deploy"]


def test_a_first_step_that_would_be_superseded_does_not_let_the_run_continue(release):
    release.k.mutex("staging").define("1m", on_conflict="KeepNewest")
    release.jobs["deploy"]["metadata"]["creationTimestamp"] = given.stamp(0)
    overtake(release.k)
    with pytest.raises(Denied, match="went to v2"):
        release.rerun("job/test")
    with pytest.raises(Denied, match="job/deploy is superseded"):
        release.rerun("job/test", from_start=True)


def test_without_a_run_the_jobs_from_before_a_reset_are_not_repeated(staging):
    staging.k.barrier("plain").define(1, timeout="1h")
    spec = given.spec_of(acquire_mutex="staging", hold_until="barrier/plain", arrive_barrier="plain")
    staging.jobs["yesterday"] = given.body_of("yesterday", spec, "Complete")
    staging.add("today", "Failed", spec)
    assert staging.rerun("barrier/plain", from_start=True) == ["today"]


def test_a_lost_hold_starts_again_at_each_of_its_keys(staging):
    staging.k.mutex("region").define("1m", keyed=True)
    pod = staging.k.as_pod(is_hold=True, role=PodRole("deploy", "", run="v1"), owner=Owner("p", "uid-p", "node"))
    locks = [pod.mutex("region", key=key) for key in ("eu", "us")]
    for lock in locks:
        lock.lock(holder=HOLD, timeout=0).release()
    end_hold(staging.k, "give-up")
    staging.rerun(HOLD)
    assert [lock.lock(holder=HOLD, timeout=0).holder for lock in locks] == [HOLD, HOLD]


def test_a_complete_run_that_a_newer_one_has_overtaken_is_not_repeated(release):
    release.k.mutex("staging").define("1m", on_conflict="KeepNewest")
    release.add("test", "Complete", member(arrive_barrier="tested"), creationTimestamp=given.stamp(0))
    overtake(release.k)
    with pytest.raises(Denied, match="superseded"):
        release.rerun(run="v1", from_start=True)


@pytest.mark.parametrize("name", [{"subject": "job/deploy"}, {"run": "v2"}])
def test_from_start_fails_if_no_job_is_left_to_repeat(staging, name):
    staging.k.barrier("deployed", key="v2").arrive("deploy")
    assert staging.rerun(**name) == []
    with pytest.raises(NotFound, match="no Job"):
        staging.rerun(**name, from_start=True)


def test_a_job_of_a_jobset_is_refused(staging):
    owner = {"kind": "JobSet", "name": "train", "uid": "set", "controller": True}
    staging.add("train-0", "Failed", given.spec_of(), ownerReferences=[owner])
    with pytest.raises(Denied, match="belongs to jobset/train: run that again"):
        staging.rerun("job/train-0")


def test_the_caller_may_promise_to_apply_the_deleted_jobs(release, capsys):
    del release.jobs["test"]
    assert release.rerun(HOLD, from_start=True, ignore_deleted=True) == ["deploy"]
    assert "is gone: apply its manifest again" in capsys.readouterr().out
