"""The webhook refuses a new Job that would pass what an earlier run has left open, and no other."""

import asyncio

import pytest

from konductor_core.rules.schedules import FIRST_CREATED
from konductor_webhook.kube.open_barriers import open_barrier_warnings
from konductor_webhook.kube.second_runs import STATUS_LAG_S
from tests.webhook.objects import Objects, job, request_for, resource

pytestmark = pytest.mark.skipping_loop

FIRST, OPENED, SECOND = "2026-12-14T01:00:00Z", "2026-12-14T02:00:00Z", "2026-12-15T01:00:00Z"
LOAD = job("load", wait_barrier="b")
ONE = [{"id": "extract", "attempt": "uid-extract"}]
INDEXED = [{"id": f"extract/{index}", "attempt": f"uid-extract/{index}"} for index in range(2)]
POOL = [{"id": f"uid-pod-{number}", "attempt": "uid-extract", "pool": "extract"} for number in range(2)]
SUCCESSOR = job("extract", uid="uid-new", created=SECOND)
RERUN = job("extract", uid="uid-new", created=SECOND, metadata={"annotations": {FIRST_CREATED: FIRST}})


def barrier(rows, repeated=(), **spec):
    arrivals = [row | {"at": OPENED} for row in rows]
    status = {"phase": "Open", "openedAt": OPENED, "arrivals": arrivals, "repeated": list(repeated)}
    return resource("Barrier", status, expected=len(rows), **spec)


def gate(namespace="etl", **status):
    checks = [{"type": "Job", "name": "extract", "namespace": namespace}]
    return resource("Gate", {"phase": "Open", "openedAt": OPENED, "checks": checks, **status})


def group():
    """A wait group lists a Job under its UID, and not under its name as a barrier does."""
    row = ONE[0] | {"at": OPENED, "id": ONE[0]["attempt"], "work": ONE[0]["id"]}
    return resource("WaitGroup", {"phase": "Done", "finished": [row]})


def again(rows):
    return [row | {"attempt": row["attempt"].replace("uid-extract", "uid-new")} for row in rows]


@pytest.mark.parametrize(
    "latch, load",
    [
        (barrier(ONE), LOAD),
        (barrier(INDEXED), job("load", "koncli barrier wait b --timeout=2h")),
        (barrier(POOL), job("load", wait_barrier="b:1h", run="v2")),
        (barrier(ONE, quorum=1), job("load", "koncli barrier arrive b --wait")),
        (gate(), job("load", wait_gate="b")),
        (group(), job("load", wait_waitgroup="b")),
    ],
)
@pytest.mark.parametrize(
    "extract, is_refused",
    [
        (job("extract"), False),
        (RERUN, False),
        (job("other"), True),
        (SUCCESSOR, True),
        (job("extract", metadata={"deletionTimestamp": SECOND}), True),
    ],
    ids=["exists", "rerun", "deleted", "replaced", "deleting"],
)
async def test_a_job_is_refused_if_an_opener_no_longer_exists(latch, load, extract, is_refused):
    text = await Objects(latch, extract).refusal(load)
    kind = latch["kind"].lower()
    assert bool(text) == is_refused
    if is_refused:
        assert "from an earlier run, whose extract was deleted" in text
        assert f"koncli {kind} reset b -n etl" in text
        assert f"konductor.io/wait-for: {kind}/b" in text


@pytest.mark.parametrize(
    "rows, repeated, is_refused",
    [
        (ONE, ONE, False),
        (INDEXED, INDEXED, False),
        (INDEXED, INDEXED[:1], True),
        (POOL, POOL, False),
        (POOL, POOL[:1], True),
    ],
)
async def test_a_successor_stands_for_an_opener_once_it_has_done_all_its_work(rows, repeated, is_refused):
    assert bool(await Objects(barrier(rows, again(repeated)), SUCCESSOR).refusal(LOAD)) == is_refused


@pytest.mark.parametrize(
    "row, opener",
    [
        ({"id": "orders", "attempt": "uid-extract"}, job("extract", arrival_id="orders")),
        ({"id": "orders", "attempt": "uid-pod"}, job("extract", arrival_id="orders", spec={"completions": 2})),
        ({"id": "bare", "attempt": "uid-pod"}, {"kind": "Pod", "metadata": {"name": "bare"}}),
    ],
)
async def test_an_opener_under_another_name_is_found(row, opener):
    objects = Objects(barrier([row]))
    assert await objects.refusal(LOAD)
    objects.put(opener)
    assert not await objects.refusal(LOAD)


@pytest.mark.parametrize(
    "latch, load",
    [
        (barrier([{"id": "alice"}]), LOAD),
        (barrier([{"id": "uid-pod", "attempt": "uid-pod"}]), LOAD),
        (barrier(ONE, keyed=True), job("load", wait_barrier="b/v2")),
        (barrier(ONE, cyclic=True), LOAD),
        (barrier(ONE) | {"status": {}}, LOAD),
        (barrier(ONE), job("load", wait_for="barrier/b")),
        (barrier(ONE), job("load", "koncli barrier wait b", wait_for="barrier/b")),
        (barrier(ONE), job("load", "koncli barrier reset b; koncli barrier wait b")),
        (barrier(ONE), job("load", wait_barrier="b", inject="false")),
        (barrier(ONE), job("extract", arrive_barrier="b")),
        (barrier(ONE), job("load", wait_barrier="b", metadata={"annotations": {FIRST_CREATED: FIRST}})),
        (barrier(ONE), job("load", wait_barrier="b", metadata={"ownerReferences": [{"kind": "CronJob", "name": "c"}]})),
        (gate(override="Open"), job("load", wait_gate="b")),
        (gate("other"), job("load", wait_gate="b")),
        (group(), job("load", "koncli waitgroup add b --count 3; koncli waitgroup wait b")),
        (group(), job("load", wait_waitgroup="b", wait_for="job/dispatch")),
    ],
)
async def test_these_jobs_are_admitted_although_no_opener_exists(latch, load):
    assert await Objects(latch).refusal(load) == ""


async def test_an_update_is_admitted():
    assert await Objects(barrier(ONE)).refusal(LOAD, old=job("load")) == ""


@pytest.mark.parametrize("kind", ["Barrier", "Job", "Pod"])
async def test_a_failed_lookup_refuses_nothing(kind):
    objects = Objects(barrier(ONE))
    objects.failing.add(kind)
    assert await objects.refusal(LOAD) == ""


@pytest.mark.parametrize("lag, is_refused", [(STATUS_LAG_S - 0.2, False), (STATUS_LAG_S + 0.2, True)])
async def test_a_status_may_follow_a_reset_late(lag, is_refused):
    objects = Objects(barrier(ONE))
    asyncio.get_running_loop().call_later(lag, objects.put, resource("Barrier", {"phase": "Waiting"}, expected=1))
    assert bool(await objects.refusal(LOAD)) == is_refused


async def test_an_admission_reads_no_more_among_many_jobs():
    reads = []
    for count in (200, 2_000):
        objects = Objects(barrier(INDEXED), job("extract"), *(job(f"other-{number}") for number in range(count)))
        assert await objects.refusal(LOAD) == ""
        reads.append(objects.reads)
    assert reads == [2, 2]


@pytest.mark.parametrize("name, is_warned", [("extract", False), ("extract-2", True)])
async def test_a_job_that_arrives_is_warned_unless_the_refusal_protects_its_waiters(name, is_warned):
    warnings = await open_barrier_warnings(Objects(barrier(ONE)), request_for(job(name, arrive_barrier="b")))
    assert bool(warnings) == is_warned
