"""What the roster of one barrier tells Redis."""

from dataclasses import replace

import pytest

from konductor_core.flows.maintenance.pod_arrivals import EXPECTED, Repeat
from konductor_core.models.failures import Failure, failure_facts
from konductor_core.pods.annotations import DONE_INDEXES, STOPPED, SUPERSEDED
from konductor_core.values.kube_objects import JOB_INDEX
from tests.core.rules.bodies import CREATED, ENDED, JOB_ENDED, NOW, asked, indexed, job, pod
from tests.core.rules.counting import LATER, THREE, TIMES, counted, of_job, summary

COMPLETION = asked(arrive_on="completion")
SIGNAL = asked(acquire_mutex="m", on_lost="signal")
GANG = asked(wait_barrier="b", arrive_on="start")
CALLS = {"annotations": {}, "spec": {"containers": [{"command": ["koncli", "barrier", "arrive", "b"]}]}}
CALLS["spec"]["containers"][0]["env"] = [{"name": "KONDUCTOR_ARRIVAL_ATTEMPT"}]


def shards(*lives, job="j", **more):
    return [pod(life, name=f"{job}{at}", job=job, index=at, **more) for at, life in enumerate(lives) if life]


@pytest.mark.parametrize(
    "objects, wanted",
    [
        ([pod()], " | p | "),
        ([pod("ok")], "p |  | "),
        ([pod("crash")], " |  | p:0"),
        ([pod("running gone")], " |  | "),
        ([pod("crash", spec={"restartPolicy": "Always"})], " |  | "),
        ([job()], " | j | "),
        ([job(), *of_job("crash")], " | j | "),
        (of_job("crash"), " |  | "),
        (of_job("running"), " | j | "),
        ([job(), *of_job("crash", "ok")], "j |  | "),
        ([job("Failed"), *of_job("crash")], " |  | j:1"),
        ([job("Failed")], " |  | j:1"),
        ([job("deleted"), *of_job("ok deleted gone")], " |  | j:1"),
        ([job(spec=indexed(3)), *shards("ok", "running")], "j/0 | j/1 j/2 | "),
        ([job(spec=indexed(3), failedIndexes="1-2"), *shards("running", "crash")], " | j/0 | j/1:1 j/2:1"),
        ([job("Failed", spec=indexed(3)), *shards("ok deleted", "crash")], " |  | j/1:1 j/0:1 j/2:1"),
        ([job("Complete", spec=indexed(2), completedIndexes="0"), *shards("ok", "crash deleted")], "j/0 |  | j/1:1"),
        ([job(spec=indexed(3), annotations=asked() | {DONE_INDEXES: "0,2"})], " | j/1 | "),
        ([job(spec=THREE), *of_job("ok", "crash", "running", pool=True)], "uid-p0 | uid-p2 ? | "),
        ([job(spec=THREE, succeeded=2)], " | ? | "),
        ([job("Failed", spec=THREE, succeeded=1), *of_job("ok", "crash", pool=True)], "uid-p0 |  | j:3"),
        ([job("Failed", spec=THREE), *of_job("running", pool=True)], " |  | j:3"),
        (
            [job("Complete", spec={"completions": None, "parallelism": 2}, succeeded=1), *of_job("ok", pool=True)],
            "uid-p0 |  | j:2",
        ),
        ([job("Complete", spec={"completions": 0})], " |  | "),
    ],
)
def test_a_participant_arrives_works_or_has_failed(objects, wanted):
    assert summary(*objects) == wanted


@pytest.mark.parametrize(
    "its_job, pods, wanted",
    [
        (None, [pod("crash", annotations=COMPLETION)], "p |  | "),
        ({}, of_job("crash", annotations=COMPLETION), " | j | "),
        ({"end": "Failed"}, of_job("crash", "crash", annotations=COMPLETION), "j |  | "),
        ({"end": "Failed"}, of_job("crash", "running deleted", annotations=COMPLETION), " | j | "),
        ({"end": "Failed"}, [], "j |  | "),
        ({"end": "deleted"}, [], "j |  | "),
        ({"end": "deleted", "ended": NOW}, [], " | j | "),
        ({"end": "Failed", "spec": indexed(3)}, shards("ok", "crash", annotations=COMPLETION), "j/0 j/1 j/2 |  | "),
        ({"spec": indexed(3), "failedIndexes": "0,2"}, shards("crash", annotations=COMPLETION), "j/0 | j/1 j/2 | "),
        ({"spec": THREE}, of_job("crash", "crash", pool=True, annotations=COMPLETION), " | ? ? ? | "),
        (
            {"end": "Failed", "spec": THREE},
            of_job("crash", "running deleted", pool=True, annotations=COMPLETION),
            " | uid-p1 ? ? | ",
        ),
        ({"end": "Failed", "spec": THREE}, of_job("crash", pool=True, annotations=COMPLETION), "j/0 j/1 j/2 |  | "),
    ],
)
def test_completion_arrives_when_the_participant_has_finally_ended(its_job, pods, wanted):
    assert summary(*([] if its_job is None else [job(annotations=COMPLETION, **its_job)]), *pods) == wanted


@pytest.mark.parametrize("loser", [0, 1])
@pytest.mark.parametrize("is_indexed", [False, True])
def test_a_job_with_a_superseded_participant_does_not_complete_whichever_pod_is_the_newest(is_indexed, loser):
    pods = []
    for at in range(2):
        annotations = COMPLETION | {STOPPED: SUPERSEDED} if at == loser else COMPLETION
        place = {"index": at} if is_indexed else {"pool": True}
        pods.append(pod("crash", name=f"p{at}", job="j", annotations=annotations, **place))
    failed = job("Failed", spec=indexed(2) if is_indexed else {"completions": 2}, annotations=COMPLETION)
    assert summary(failed, *pods) == (" |  | j/0:1 j/1:1" if is_indexed else " |  | j:2")


def test_completion_waits_for_all_that_share_an_id():
    shared = COMPLETION | asked(arrival_id="x")
    assert summary(pod("crash", name="a", annotations=shared), pod(name="b", annotations=shared)) == " | x | "


@pytest.mark.parametrize(
    "its_job, pods, wanted",
    [
        ({}, [], "j |  | "),
        ({"spec": indexed(3), "completedIndexes": "0-2"}, shards("", "ok"), "j/1 j/0 j/2 |  | "),
        ({"end": "Failed", "spec": indexed(2), "completedIndexes": "1"}, [], "j/1 |  | j/0:1"),
        ({"end": "", "spec": indexed(2), "completedIndexes": "1"}, [], " | j/0 | "),
        ({"spec": {"completions": 2}, "succeeded": 2}, of_job("ok", pool=True), "uid-p0 j/0 j/1 |  | "),
        ({"spec": {"completions": 2}, "succeeded": 2}, of_job("ok", "running", pool=True), "uid-p0 | uid-p1 | "),
        ({"spec": {"completions": None, "parallelism": 1}}, [], "j |  | "),
        ({"spec": indexed(2), "completedIndexes": "0-1", "annotations": asked(arrival_id="x")}, [], "x |  | "),
        ({"spec": THREE, "succeeded": 3, "annotations": asked(arrival_id="x")}, [], "x |  | "),
        (
            {"spec": indexed(3), "completedIndexes": "0-2"}
            | {"annotations": asked(arrival_id=f"x$(annotation:{JOB_INDEX})") | {DONE_INDEXES: "2"}},
            shards("ok", annotations=asked(arrival_id="x0")),
            "x0 x1 |  | ",
        ),
        ({"annotations": asked(arrive_on="start")}, [], " |  | "),
        ({"annotations": asked(arrive_on="start"), "spec": THREE, "succeeded": 3}, [], " |  | "),
        ({"annotations": SIGNAL}, [], " |  | j:1"),
        ({"annotations": SIGNAL | COMPLETION}, [], "j |  | "),
        ({"annotations": SIGNAL | COMPLETION, "spec": {"completions": 2}, "succeeded": 2}, [], "j/0 j/1 |  | "),
        ({"annotations": SIGNAL, "spec": THREE, "succeeded": 3}, [], " |  | j:3"),
        ({"uid": "j" * 57, "spec": {"completions": 2}, "succeeded": 2}, [], f"{'j' * 57}/0 {'j' * 57}/1 |  | "),
        ({"uid": "j" * 58, "spec": THREE, "succeeded": 3}, [], f" |  | {'j' * 58}:3"),
    ],
)
def test_the_status_of_an_ended_job_arrives_for_pods_that_nobody_has_seen(its_job, pods, wanted):
    assert summary(job(**{"end": "Complete", "succeeded": 1, **its_job}), *pods) == wanted


def test_the_status_of_a_job_without_indexes_is_an_attempt_of_its_own_so_that_its_pods_do_not_add_to_it():
    [first, _] = counted(job("Complete", spec={"completions": 2}, succeeded=2)).by_status["j"]
    assert (first.participant, first.pod.ended_ms) == (("j/0", "j", "j/status", "j"), JOB_ENDED * 1000)


@pytest.mark.parametrize("spec", [{}, THREE])
@pytest.mark.parametrize(
    "options, counts",
    [
        ({"settled": {"j"}}, False),
        ({"times": TIMES._replace(epoch_ms=JOB_ENDED * 1000)}, True),
        ({"times": TIMES._replace(epoch_ms=JOB_ENDED * 1000 + 1)}, False),
        ({"times": TIMES._replace(cycle_ms=CREATED * 1000 + 999)}, True),
        ({"times": TIMES._replace(cycle_ms=CREATED * 1000 + 1000)}, False),
    ],
)
def test_a_status_counts_once_and_only_in_the_epoch_and_cycle_of_its_job(spec, options, counts):
    assert (summary(job("Complete", spec=spec, succeeded=3), **options) != " |  | ") == counts


@pytest.mark.parametrize(
    "objects, times, is_listed",
    [
        ([pod("crash")], {"epoch_ms": ENDED * 1000 + 1}, False),
        ([job("Failed"), *of_job("crash")], {"epoch_ms": ENDED * 1000 + 1}, True),
        ([job("Failed")], {"epoch_ms": JOB_ENDED * 1000 + 1}, False),
        ([job("deleted")], {"epoch_ms": JOB_ENDED * 1000 - 1000}, True),
        ([job("deleted")], {"epoch_ms": JOB_ENDED * 1000 - 999}, False),
        ([job("deleted", created=JOB_ENDED)], {"epoch_ms": JOB_ENDED * 1000}, True),
        ([job("Failed")], {"cycle_ms": ENDED * 1000}, True),
        ([job("Complete")], {"cycle_ms": ENDED * 1000}, False),
        ([job("Complete", succeeded=1, annotations=SIGNAL)], {"cycle_ms": ENDED * 1000}, False),
        ([job("Complete", succeeded=1), *of_job("ok signalled", annotations=SIGNAL)], {"cycle_ms": ENDED * 1000}, True),
    ],
)
def test_a_failure_belongs_to_the_epoch_in_which_its_participant_ended(objects, times, is_listed):
    assert any(each.failure for each in counted(*objects, times=TIMES._replace(**times)).expected.values()) == is_listed


@pytest.mark.parametrize(
    "objects, reason, is_final",
    [
        ([pod("crash")], "container main exited with code 7", True),
        ([pod("ok evicted")], "the pod was stopped (EvictionByEvictionAPI)", True),
        ([job("Failed")], "job/j ended with a failure", True),
        (
            [job("Failed DeadlineExceeded", owner="CronJob"), *of_job("running")],
            "job/j ended with DeadlineExceeded",
            True,
        ),
        ([job("Failed DeadlineExceeded", owner="JobSet")], "job/j ended with DeadlineExceeded", False),
        ([job("deleted")], "job/j was deleted", True),
        ([job("Complete")], "job/j is complete without its arrival", True),
        ([job("Complete SuccessPolicy")], "job/j is complete without its arrival (SuccessPolicy)", True),
        ([job(spec=indexed(1), failedIndexes="0")], "job/j does not retry it", True),
        (
            [job("Failed Limit", spec=THREE), *of_job("running gone", "ok deleted", "crash", pool=True)],
            "container main exited with code 7, job/j ended with Limit",
            True,
        ),
        (
            [job("Complete", succeeded=1), *of_job("ok signalled", annotations=SIGNAL)],
            "the pod was stopped (LeaseLost), job/j counts that as a success",
            True,
        ),
        (
            [job("Complete", succeeded=1, annotations=SIGNAL)],
            "job/j counts it as done, but its pod is gone and no controller saw how it ended",
            False,
        ),
    ],
)
def test_a_failure_says_why_and_whether_it_may_fail_the_barrier(objects, reason, is_final):
    [listed] = counted(*objects).expected.values()
    assert (listed.failure.reason, listed.is_final) == (reason, is_final)


@pytest.mark.parametrize(
    "objects, fields",
    [
        ([pod("crash gone")], {"id": "p", "name": "p", "pod": "p", "container": "main", "at_ms": ENDED * 1000}),
        ([job("Failed"), *of_job("crash")], {"pod": "p0", "container": "main"}),
        ([job("Failed"), *of_job("crash gone")], {"container": "main"}),
        ([replace(job("Failed"), cron_job="c", scheduled="t")], {"cron_job": "c", "scheduled": "t"}),
        (
            [job(spec=indexed(1), failedIndexes="0"), *shards("crash")],
            {"id": "j/0", "name": "j-0", "pod": "j0", "container": "main", "at_ms": ENDED * 1000},
        ),
        ([job(spec=indexed(1), failedIndexes="0")], {"id": "j/0", "name": "j-0", "at_ms": CREATED * 1000}),
        ([job("Failed", spec=THREE, succeeded=1), *of_job("ok", pool=True)], {"lost": 2}),
        (
            [
                job("Complete", spec=THREE, succeeded=3, annotations=SIGNAL),
                *of_job("ok", pool=True, annotations=SIGNAL),
            ],
            {"lost": 2, "job_state": "complete"},
        ),
        ([job("Complete", succeeded=1, annotations=SIGNAL)], {"job_state": "complete"}),
    ],
)
def test_a_failure_names_the_pod_with_the_logs_and_the_job_to_run_again(objects, fields):
    [failure] = [each.failure for each in counted(*objects).expected.values() if each.failure]
    of_its_job = {"id": "j", "name": "j", "job": "j", "lost": 1, "at_ms": JOB_ENDED * 1000} if failure.job else {}
    assert failure == Failure(reason=failure.reason, **(of_its_job | fields))
    facts = failure.exit_code, failure.is_superseded, failure.short_reason or failure.reason
    assert facts == tuple(failure_facts(failure.reason).values())


def test_a_signalled_pod_of_a_job_without_indexes_leaves_its_arrival_missing():
    its_job = job("Complete", spec={"completions": 2}, succeeded=2, annotations=SIGNAL)
    pods = of_job("ok", "ok signalled", pool=True, annotations=SIGNAL)
    assert summary(its_job, *pods) == "uid-p0 |  | j:2"
    assert counted(its_job, *pods).expected["j"].failure.reason.startswith("the pod was stopped (LeaseLost)")


@pytest.mark.parametrize("end", ["", "Failed"])
def test_the_indexes_of_a_large_job_are_counted_where_they_are_not_listed(end):
    found = counted(job(end, spec=indexed(EXPECTED + 8), completedIndexes="0", succeeded=1), *shards("ok", "crash"))
    listed = [each for each in found.expected.values() if each.is_listed]
    assert len(listed) <= EXPECTED + 1
    assert found.unlisted + sum(each.pending_arrivals or 1 for each in listed) == EXPECTED + 7
    assert bool(found.unlisted) == (not end)


def again(end="", **more):
    return job(end, uid="j#2", created=LATER, ended=LATER + 100, **more)


FIRST = [replace(job("Complete", succeeded=1), gone=True), *of_job("ok gone")]


@pytest.mark.parametrize(
    "objects, wanted, repeats",
    [
        ([*FIRST, again()], " | j | ", ["j#2"]),
        ([FIRST[0], again()], " | j | ", ["j#2"]),
        ([*FIRST, again("Failed")], " |  | j:1", ["j#2"]),
        ([*FIRST, job(uid="j#2", created=ENDED)], " | j | ", ["j#2"]),
        ([*FIRST, job(uid="j#2", created=ENDED - 1)], "j | j | ", ["j#2"]),
        ([job(uid="j#2"), replace(job("Failed"), gone=True)], " | j | ", ["j#2"]),
        ([job("Failed"), again("Complete", succeeded=1)], "j |  | j:1", []),
        ([job("Failed"), again(), pod("ok", job="j#2")], "j |  | ", []),
        ([job(), again("Failed")], " | j | ", ["j#2"]),
        ([*FIRST, again(annotations=asked(arrive_on="start"))], "j | j | ", []),
        ([*FIRST, again(annotations=GANG)], " | j | ", ["j#2"]),
        ([*FIRST, pod(job="j#2", created=LATER, **CALLS)], " | j | ", ["j#2"]),
        (
            [*FIRST, pod(job="j#2", created=LATER, spec=CALLS["spec"], annotations={"konductor.io/wait-barrier": "b"})],
            "j | j | ",
            [],
        ),
        (
            [
                *FIRST,
                pod(
                    job="j#2",
                    created=LATER,
                    annotations={},
                    spec={"containers": [{"command": ["koncli", "barrier", "arrive", "b"]}]},
                ),
            ],
            "j | ? | ",
            [],
        ),
        (
            [
                job("Failed", spec=indexed(3)),
                *shards("ok", "ok", "crash"),
                again(spec=indexed(3), annotations=asked() | {DONE_INDEXES: "0"}),
            ],
            "j/0 | j/1 j/2 | ",
            ["j#2/1", "j#2/2"],
        ),
        ([job("Failed", spec=THREE), *of_job("ok", pool=True), again(spec=THREE)], " | ? ? ? | ", ["j#2"]),
        ([again("Failed", spec=THREE)], " |  | j:3", ["j#2"]),
        ([again("Complete", spec={"completions": 2}, succeeded=2)], "j#2/0 j#2/1 |  | ", []),
        (
            [
                job(spec=indexed(2), annotations=asked(arrival_id="x")),
                *shards("ok", "running", annotations=asked(arrival_id="x")),
            ],
            "x |  | ",
            [],
        ),
    ],
)
def test_work_that_is_done_again_is_not_done(objects, wanted, repeats):
    assert summary(*objects) == wanted
    assert sorted(each.attempt for each in counted(*objects).repeats.values()) == repeats


def test_a_repeat_has_the_time_at_which_its_job_was_created():
    pods = of_job("running", job="j#2", created=LATER + 5)
    assert counted(again(), *pods).repeats == {"j": Repeat("j", "j#2", LATER * 1000)}


@pytest.mark.parametrize(
    "pods, left",
    [
        (shards("running", "running deleted", "crash", "ok", annotations=GANG), ["j1", "j2"]),
        (of_job("crash", "ok", annotations=GANG), ["p0"]),
        (of_job("running", "running evicted", "crash", "ok", pool=True, **CALLS), ["p1", "p2"]),
        (of_job("crash", pool=True, annotations=asked(arrive_on="start")), ["p0"]),
        ([replace(each, work="") for each in of_job("crash", **CALLS)], ["p0"]),
        (of_job("crash", **CALLS), []),
        ([replace(pod("crash", **CALLS), work="")], []),
        (of_job("crash", pool=True), []),
    ],
)
def test_a_pod_loses_its_own_arrival_if_it_meets_a_gang_or_its_successor_would_count_again(pods, left):
    assert [entry.pod.name for entry in counted(*pods).left] == left


@pytest.mark.parametrize("spec, participant", [({}, "j"), ({"completions": None, "parallelism": 1}, "uid-p0")])
def test_a_pod_of_an_earlier_release_keeps_its_id(spec, participant):
    [entry] = counted(job(spec=spec), replace(of_job("ok")[0], work="")).done
    assert entry.participant.id == participant


def test_the_rosters_of_several_jobs_add_up():
    complete = [job("Complete", uid=uid, succeeded=1) for uid in "ab"]
    assert summary(*complete, job(uid="c", spec=THREE), job(uid="d", spec={"completions": 2})) == "a b | ? ? ? ? ? | "
    workers = [pod("crash", name=uid, job=uid, annotations=GANG) for uid in "ab"]
    assert [entry.pod.name for entry in counted(*workers).left] == ["a", "b"]


def test_pods_that_ended_before_the_epoch_are_still_given_to_redis_which_compares_their_time():
    found = counted(pod("ok"), *of_job("crash", annotations=GANG), times=TIMES._replace(epoch_ms=LATER * 1000))
    assert ([entry.pod.name for entry in (*found.done, *found.left)], found.expected) == (["p", "p0"], {})


def test_of_the_pods_that_a_job_may_have_counted_one_that_has_not_failed_arrives():
    [entry] = counted(job("Complete", succeeded=1), *of_job("running gone", "crash")).done
    assert (entry.pod.name, entry.pod.phase) == ("p0", "Succeeded")


def test_a_stopped_pod_that_its_job_has_counted_leaves_an_arrival_missing():
    its_job = job("Complete", annotations=SIGNAL, spec={"completions": 2}, succeeded=2)
    pods = of_job("ok", "ok signalled deleted", pool=True, annotations=SIGNAL)
    failure = counted(replace(its_job, counted=("uid-p1",)), *pods).expected["j"].failure
    assert (failure.lost, failure.reason) == (1, "the pod was stopped (LeaseLost), job/j counts that as a success")


def test_an_index_without_a_pod_has_nothing_of_the_pod_that_stands_in_for_it():
    pods = shards("crash evicted marked")
    failure = counted(job("Failed", spec=indexed(2)), *pods).expected["j/1"].failure
    assert (failure.reason, failure.pod, failure.container) == ("job/j ended with a failure", "", "")
    its_job = job("Complete", spec=indexed(2), completedIndexes="0-1")
    [entry] = counted(its_job, *shards("ok")).by_status["j"]
    assert (entry.pod.is_template, entry.pod.gone, entry.pod.ended_ms) == (True, True, JOB_ENDED * 1000)


@pytest.mark.parametrize(
    "spec, status", [(indexed(2), {"completedIndexes": "1"}), ({"completions": 2}, {})], ids=["indexed", "pool"]
)
def test_the_status_of_a_deleted_job_does_not_count_for_work_that_is_done_again(spec, status):
    # The deletion was noticed within the second in which the Job was created again.
    deleted = replace(job(spec=spec, succeeded=1, **status), gone=True, ended_ms=LATER * 1000 + 800)
    assert len(counted(deleted).by_status["j"]) == 1
    assert counted(deleted, again(spec=spec)).by_status["j"] == []


def test_a_command_that_names_an_id_is_that_participant():
    calling = {"annotations": {}, "spec": {"containers": [{"command": ["koncli", "barrier", "arrive", "b", "orders"]}]}}
    assert summary(pod(**calling)) == " | orders | "


def test_participants_are_listed_under_the_names_of_their_attempts():
    unconfirmed = job("Complete", uid="c", annotations=SIGNAL, succeeded=1)
    listed = counted(job(uid="a", spec=indexed(1)), job("Failed", uid="b"), unconfirmed).expected
    assert {work: each.name for work, each in listed.items()} == {"a/0": "a-0", "b": "b", "c": "c"}


def test_the_pods_of_a_job_without_indexes_repeat_only_their_job():
    assert list(counted(job(spec=THREE), *of_job("running", pool=True)).repeats) == ["j"]


def test_the_pods_of_an_unknown_job_without_indexes_arrive_one_by_one():
    assert summary(*of_job("ok", "ok", pool=True)) == "uid-p0 uid-p1 |  | "


def test_a_failed_job_without_indexes_is_reported_by_its_failure_and_not_by_its_unseen_successes():
    its_job = job("Failed", annotations=SIGNAL, spec=THREE, succeeded=2)
    assert counted(its_job).expected["j"].failure.reason == "job/j ended with a failure"


def test_a_pod_of_an_earlier_release_does_the_work_of_its_job():
    assert summary(replace(job(), work="nightly"), replace(of_job("ok")[0], work="")) == "nightly |  | "


def test_the_failure_of_a_large_job_counts_the_indexes_that_are_not_listed():
    listed = counted(job("Failed", spec=indexed(EXPECTED + 8))).expected.values()
    assert sum(each.failure.lost for each in listed) == EXPECTED + 8


@pytest.mark.parametrize("stopped", ["Superseded", "LeaseLost"])
def test_a_failure_says_whether_its_pod_was_superseded(stopped):
    attempt = replace(of_job("ok")[0], phase="Failed", stopped=stopped, lost_lease=True)
    [expected] = counted(job("Failed"), attempt).expected.values()
    assert expected.failure.is_superseded == (stopped == "Superseded")


@pytest.mark.parametrize("size", [1, 2])
def test_a_failed_attempt_never_withdraws_what_the_status_of_a_later_one_has_counted(size):
    spec = {"completions": size}
    attempts = job("Failed", spec=spec), again("Complete", spec=spec, succeeded=size)
    first = counted(*attempts)
    assert (sum(map(len, first.by_status.values())), first.repeats) == (size, {})
    later = counted(*attempts, settled=first.by_status)
    assert (later.by_status, later.repeats) == ({}, {})
