"""What barriers know of the work of a Job."""

import pytest

from koncli.rerun.arrivals import JobArrivals, is_of_job
from koncli.rerun.jobs import PipelineJob
from konductor_core.models import Arrival
from tests.cli.rerun.given import (
    MINUTE,
    T0,
    barrier,
    cron_job_of,
    failure_of,
    gate,
    job_of,
    ms,
    ref,
    spec_of,
    waitgroup,
)

N = f"n-{MINUTE}"
INDEX = "$(annotation:batch.kubernetes.io/job-completion-index)"
ONE, TWO = spec_of(arrive_barrier="a"), spec_of(arrive_barrier="a", indexes=2)
POOL = spec_of(arrive_barrier="a", more={"completions": 2})
CALL = "koncli barrier arrive a; work"
QUEUE = spec_of(arrive_barrier="a", more={"completions": None, "parallelism": 2})


def at_a(job, *arrivals):
    return JobArrivals(job, {ref("barrier/a"): barrier("a", "Waiting", *arrivals)})


def gone(spec, failure=None):
    return PipelineJob.scheduled(cron_job_of(spec), T0, failure)


@pytest.mark.parametrize(
    "spec, arrivals, expected",
    [
        (ONE, [N], True),
        (ONE, [("a-uid", N, 5)], True),
        (ONE, ["other"], False),
        (spec_of(), [N], False),
        (spec_of(arrive_barrier="a,b"), [N], False),
        (spec_of(arrive_barrier="a", arrive_on="completion"), [N], True),
        (spec_of(arrive_barrier="a", arrival_id="orders"), ["orders"], True),
        (spec_of("koncli barrier arrive a orders"), ["orders"], True),
        (spec_of("koncli barrier arrive a", arrival_id="orders"), ["orders"], True),
        (spec_of("koncli barrier arrive a"), [N], True),
        (TWO, [f"{N}/0", ("a-uid/1", f"{N}-1", 5)], True),
        (TWO, [f"{N}/0"], False),
        (TWO, [("u1", f"{N}-x7k2p", 5), ("u2", f"{N}-bbbbb", 5)], False),
        (POOL, [("u1", f"{N}-x7k2p", 5), ("u2", f"{N}-bbbbb", 5)], True),
        (QUEUE, [("u1", f"{N}-x7k2p", 5), ("u2", f"{N}-bbbbb", 5)], True),
        (QUEUE, [("u1", f"{N}-x7k2p", 5)], False),
        (spec_of(arrive_barrier="a", more={"completions": None}), [("u1", f"{N}-x7k2p", 5)], True),
        (POOL, [("u1", f"{N}-x7k2p", 5), ("u2", "other-bbbbb", 5)], False),
    ],
)
def test_a_job_that_is_gone_is_done_if_all_its_work_has_arrived(spec, arrivals, expected):
    assert at_a(gone(spec), *arrivals).is_done() is expected


@pytest.mark.parametrize("status, expected", [(waitgroup("w", "Done", N), True), (gate("w", "Job", N), False)])
def test_a_wait_group_knows_who_is_done(status, expected):
    assert JobArrivals(gone(spec_of(done_waitgroup="w")), {ref("waitgroup/w"): status}).is_done() is expected


@pytest.mark.parametrize(
    "job, arrivals, expected",
    [
        pytest.param(job_of("j", spec_of(CALL)), [("j", "again", 21)], True, id="a later attempt has arrived"),
        pytest.param(job_of("j", spec_of(CALL)), [("j", "", 21)], True, id="a user has arrived for it"),
        pytest.param(job_of("j", spec_of(CALL)), [("j", "first", 20)], False, id="it repeated finished work"),
        pytest.param(job_of("j", spec_of(CALL)), [("j", "j", 20.5)], False, id="it arrived and then failed"),
        pytest.param(
            job_of("j", spec_of(CALL, indexes=2)),
            [("j/0", "j-0", 21), ("j/1", "j-1", 21)],
            False,
            id="so did its indexes",
        ),
        pytest.param(
            job_of("j", spec_of(CALL, more={"completions": 2})),
            [("u", "j-bbbbb", 21), ("v", "j-ccccc", 21)],
            False,
            id="so did its pods",
        ),
        pytest.param(
            job_of("j", spec_of(CALL, indexes=2)),
            [("j/0", "k-0", 21), ("j/1", "j-1", 15)],
            True,
            id="another did the rest",
        ),
        pytest.param(job_of("j", spec_of(CALL, arrival_id="x")), [("x", "", 21)], False, id="whose?"),
        pytest.param(job_of("j", ONE), [("j", "j", 15)], True, id="only its helper container has failed"),
        pytest.param(job_of("j", ONE), [("j", "j", 11)], False, id="the success may be an earlier attempt's"),
        pytest.param(job_of("j", TWO), [("j/0", "j-0", 5), ("j/1", "j-1", 15)], False, id="that of one index is"),
        pytest.param(job_of("j", ONE, deleted=30), [("j", "j", 31)], True, id="its successor has come and gone"),
        pytest.param(job_of("j", ONE, deleted=30), [("j", "j", 30)], False, id="it has no successor"),
        pytest.param(
            job_of("j", spec_of(arrive_barrier="a", arrive_on="completion"), deleted=30),
            [("j", "j", 31)],
            False,
            id="its failure has arrived late",
        ),
        pytest.param(gone(ONE, failure_of(ms(20), job=N)), [(N, "again", 21)], True, id="deleted, and repeated"),
        pytest.param(gone(ONE, failure_of(ms(20), job=N)), [(N, "first", 19)], False, id="deleted, and not repeated"),
    ],
)
def test_a_failed_job_is_done_only_by_a_later_attempt(job, arrivals, expected):
    assert at_a(job, *arrivals).is_done() is expected


@pytest.mark.parametrize(
    "annotations, arrivals, expected",
    [
        ({"arrive_barrier": "a"}, ["j/0", "j/1", "j/2"], {0, 2}),
        ({"arrive_barrier": "a"}, ["j/0"], {0}),
        ({"arrive_barrier": "a,b"}, ["j/0"], set()),
        ({"arrive_barrier": "a", "arrival_id": f"shard-{INDEX}"}, ["shard-2"], {2}),
        ({"arrive_barrier": "a", "arrival_id": f"shard-{INDEX}"}, ["shard-0"], {0}),
        ({"arrive_barrier": "a", "arrive_on": "start", "wait_barrier": "a"}, ["j/0", "j/2"], set()),
        ({"arrive_barrier": "a", "wait_barrier": "b"}, ["j/0", "j/2"], {0, 2}),
        ({}, [], {0, 2}),
    ],
)
def test_complete_indexes_are_kept_while_their_arrivals_count(annotations, arrivals, expected):
    assert at_a(job_of("j", spec_of(indexes=3, **annotations), done="0,2"), *arrivals).indexes_to_keep() == expected


@pytest.mark.parametrize(
    "spec, expected",
    [
        (TWO, {1}),
        (spec_of(indexes=2, arrive_barrier="a", arrive_on="start"), set()),
        (spec_of("koncli barrier arrive a; work", indexes=2), set()),
        (spec_of(indexes=2), set()),
    ],
)
def test_a_deleted_job_keeps_the_indexes_that_arrived_by_their_success(spec, expected):
    assert at_a(gone(spec), f"{N}/1").indexes_to_keep() == expected


@pytest.mark.parametrize(
    "job, arrival_id, name, expected",
    [
        ("j", "j", "", True),
        ("j", "j/2", "", True),
        ("j", "n-1", "j", True),
        ("j", "n-1/2", "j-2", True),
        ("j", "uid", "j-x7k2p", True),
        ("j" * 63, "uid", "j" * 58 + "x7k2p", True),
        ("j", "j-2", "j-2", False),
        ("j", "j-x7k2p", "j-x7k2p", False),
        ("j", "uid", "j-other", False),
        ("a.b", "uid", "axb-x7k2p", False),
    ],
)
def test_an_arrival_names_its_job(job, arrival_id, name, expected):
    assert is_of_job(Arrival(arrival_id, 0, name), job) is expected
