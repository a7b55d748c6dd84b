"""Explanations of waits: the sentences and remedies for given snapshots."""

import dataclasses
from dataclasses import replace
from typing import Any

import pytest

from konductor_core.errors import NotFound
from konductor_core.explain.live.remedies import Remedy
from konductor_core.flows.reading.namespace_snapshots import WaitNotes
from konductor_core.models import BarrierSpec, Holder, MutexSpec, SemaphoreSpec
from konductor_core.models.objects import Missing
from konductor_core.values.identity import Kind, ObjectRef
from tests.support.snapshots import (
    MINUTE,
    NOW,
    barrier,
    commands,
    group,
    lease,
    lines,
    listener,
    mutex,
    permits,
    told,
    waiter,
)

# -------------------------------------------------------------------------- sentences


def test_a_wait_names_the_object_its_holder_and_the_expiry() -> None:
    gpu = permits(
        Kind.SEMAPHORE,
        "gpu",
        (lease("a", 2, age=30 * MINUTE), lease("b", ends_in=None, pod="b-pod", uid="u")),
        (waiter("c", permits=3, priority=5),),
        spec=SemaphoreSpec(permits=4),
    )
    endless = "the lease has no end: it lasts until it is released"
    assert lines(told("c", gpu)) == [
        "c has waited for semaphore/gpu for 3s: it wants 3 permits, 1 of 4 is free; it is next, with priority 5",
        "  a has held 2 permits of semaphore/gpu for 30m; the lease expires in 4m, and was renewed so far",
        f"  b (pod b-pod) has held 1 permit of semaphore/gpu for 1m; {endless}, or pod b-pod is gone",
    ]


def test_a_waiter_behind_another_learns_its_name_and_its_request() -> None:
    queue = (waiter("big", permits=2), waiter("small", 2))
    found = told("small", permits(Kind.SEMAPHORE, "s", (lease("a"),), queue))
    assert lines(found)[:2] == [
        "small has waited for semaphore/s for 3s: it wants 1 permit, 1 of 2 is free; it is number 2 of 2 in the queue",
        (
            "  big is ahead in the queue, waiting for 3s, and wants 2 permits; "
            "the queue is first in, first out, so no request may pass it"
        ),
    ]


def test_with_backfill_only_a_head_that_is_old_is_in_the_way() -> None:
    spec = SemaphoreSpec(permits=2, policy="Backfill", max_bypass_ms=MINUTE)
    for age, shown in ((MINUTE // 2, False), (2 * MINUTE, True)):
        queue = (waiter("big", permits=2, age=age), waiter("small", 2))
        found = told("small", permits(Kind.SEMAPHORE, "s", (lease("a", 2),), queue, spec=spec))
        assert any("longer than 1m, so no request may pass it any more" in line for line in lines(found)) is shown


@pytest.mark.parametrize(
    "given,limit", [("1m", "maxBypass (1m)"), ("forever", "the maxBypass that applied when it came")]
)
def test_a_priority_that_does_not_pass_an_old_waiter_is_told_the_rule(given, limit):
    spec = MutexSpec.from_dict({"maxBypass": given})
    queue = (waiter("slow", age=70_000), waiter("urgent", 2, priority=1000))
    assert lines(told("urgent", permits(Kind.MUTEX, "m", (lease("a"),), queue, spec=spec)))[1] == (
        "  slow is ahead in the queue, waiting for 1m10s; priority 1000 does not pass it, "
        f"because it has waited longer than {limit}"
    )


def test_a_reader_waits_behind_a_queued_writer() -> None:
    queue = (waiter("w", permits=1_000_000, mode="write"), waiter("r2", 2, mode="read"))
    found = told("r2", permits(Kind.RWMUTEX, "x", (lease("r1", mode="read"),), queue))
    assert lines(found) == [
        "r2 has waited for rwmutex/x for 3s: it wants to read; it is number 2 of 2 in the queue",
        (
            "  w is ahead in the queue, waiting for 3s, and wants to write; "
            "the queue is first in, first out, so no request may pass it"
        ),
        "  r1 has held rwmutex/x to read for 1m; the lease expires in 4m, unless it is renewed",
    ]


def test_a_paused_semaphore_has_a_command_that_keeps_its_terms_and_labels() -> None:
    spec = SemaphoreSpec(permits=0, ttl_ms=30 * MINUTE)
    paused = permits(Kind.SEMAPHORE, "s", (), (waiter("a"),), spec=spec, labels={"stage": "load"})
    found = told("a", paused)
    assert "the semaphore is paused, so it gives none" in lines(found)[0]
    assert commands(found) == [
        "koncli semaphore create s --permits N --ttl 30m --policy Strict --max-bypass 1m -l stage=load"
    ]


def test_an_object_of_a_custom_resource_is_changed_with_kubectl() -> None:
    paused = permits(Kind.SEMAPHORE, "s", (), (waiter("a"),), spec=SemaphoreSpec(permits=0))
    found = told("a", dataclasses.replace(paused, owner="cr/1"))
    assert commands(found) == ["kubectl -n etl edit semaphores.konductor.io s"]


def test_a_grant_that_is_not_confirmed_yet_is_called_that() -> None:
    found = told("b", permits(Kind.MUTEX, "m", (lease("a", pending=True, ends_in=4_000),), (waiter("b"),)))
    assert lines(found)[1] == "  a was granted mutex/m, and must confirm it within 4s"
    pod = lease("a", pending=True, pod="a", uid="1")  # it has no node yet
    found = told("b", permits(Kind.MUTEX, "m", (pod,), (waiter("b"),)))
    assert lines(found)[1] == "  a was granted mutex/m 1m ago, and its pod has not started yet"


def test_a_request_for_several_objects_is_explained_for_each_queue() -> None:
    both = (waiter("x", request="r"),)
    found = told(
        "x", mutex("a", "p"), permits(Kind.MUTEX, "b", (lease("q"),), both), permits(Kind.MUTEX, "c", (), both)
    )
    assert lines(found) == [
        "x asks for 2 objects at once, all or none: mutex/b and mutex/c",
        "  x has waited for mutex/b for 3s: it is next",
        "    q has held mutex/b for 1m; the lease expires in 4m, unless it is renewed",
        "  x has waited for mutex/c for 3s: it is next",
    ]


def test_a_command_with_an_odd_name_does_what_it_says() -> None:
    assert commands(told("mutex/m", mutex("m", "--help", "b"))) == ["koncli mutex force-release m -n etl -- --help"]
    assert commands(told("mutex/m", mutex("m", "x\x03reboot\n", "b"))) == []


def test_the_chain_continues_with_the_wait_of_a_holder() -> None:
    found = told("c", mutex("m", "b", "c"), mutex("n", "a", "b"))
    assert lines(found) == [
        "c has waited for mutex/m for 3s: it is next",
        "  b has held mutex/m for 1m; the lease expires in 4m, unless it is renewed",
        "    b has waited for mutex/n for 3s: it is next",
        "      a has held mutex/n for 1m; the lease expires in 4m, unless it is renewed",
    ]
    assert found.deadlock is None
    assert commands(found) == ["koncli mutex force-release n a"]


def test_a_barrier_names_its_arrivals_and_the_possible_missing_ones() -> None:
    b = barrier("b", 5, ("x", "y"), ("x",), deadline_ms=NOW + 60 * MINUTE)
    found = told("x", b, mutex("m", "z", "w"))
    assert lines(found)[:3] == [
        "x has waited for barrier/b for 2s: 2 of 5 have arrived (x and y), 3 are missing; it fails in 1h",
        "  the missing may include w and z",
        "    w has waited for mutex/m for 3s: it is next",
    ]
    assert commands(found) == ["kubectl -n etl get jobs"]


def test_a_missing_arrival_that_is_known_is_named_and_not_arrived_for() -> None:
    found = told("barrier/b", barrier("b", 2, ("x",), ("w", "v"), missing=(Missing(id="uid-1", name="load-7bx2k"),)))
    assert lines(found) == [
        "barrier/b: 1 of 2 have arrived, 1 is missing: load-7bx2k",
        "  w has waited for barrier/b for 2s",
        "  v has waited for barrier/b for 2s",
    ]
    assert commands(found) == ["kubectl -n etl get pods"]


def test_a_command_that_a_holder_runs_is_not_missing_besides_its_holder() -> None:
    lock = permits(Kind.MUTEX, "m", (lease("z"),), (waiter("inner", within="w"),))
    found = told("x", barrier("b", 2, ("x",), ("x",)), lock)
    assert "  the missing may include w and z" in lines(found)


@pytest.mark.parametrize(
    "made,sentence",
    [
        (barrier("b", 9, tuple("abcdefg")), "7 of 9 have arrived (a, b, c, d, e and 2 more), 2 are missing"),
        (
            barrier("b", 2, ("a",), phase="Failed", reason="timeout with 1/2 arrived"),
            "it has failed: timeout with 1/2 arrived",
        ),
        (barrier("b", 1, ("a",), phase="Open"), "it is open: 1 of 1 needed have arrived"),
        (
            barrier("b", 3, ("a",), spec=BarrierSpec(3, cyclic=True), cycle=4, last_opened_cycle=3),
            "1 of 3 have arrived in cycle 4 (a), 2 are missing",
        ),
        (barrier("b", 3, (), spec=BarrierSpec(3, quorum=1)), "0 of 1 have arrived, 1 is missing"),
    ],
    ids=["long", "failed", "open", "cyclic", "quorum"],
)
def test_the_state_of_a_barrier_is_described(made: Any, sentence: str) -> None:
    assert lines(told("barrier/b", made)) == [f"barrier/b: {sentence}", "  nothing waits for barrier/b"]


def test_a_wait_group_names_its_unfinished_members_and_their_waits() -> None:
    found = told("w", group(("m1",), 2, ("w",)), mutex("m", "h", "m1"))
    assert lines(found)[:2] == [
        "w has waited for waitgroup/g for 2s: 3 of 4 members are not done: m1 and 2 without a name",
        "  m1 has waited for mutex/m for 3s: it is next",
    ]
    assert lines(told("w", group((), 0, ("w",)))) == [
        "w has waited for waitgroup/g for 2s: it is idle: no member was added yet"
    ]


def test_a_once_names_its_runner_or_that_there_is_none() -> None:
    def once(*holders: Holder, **more: Any) -> Any:
        return permits(Kind.ONCE, "o", holders, listeners=(listener("w"),), listening=1, **more)

    running = told("w", once(lease("r")))
    assert lines(running) == [
        "w has waited for once/o for 2s: r runs it",
        "  r has run once/o for 1m; the lease expires in 4m, unless it is renewed",
    ]
    assert commands(running) == ["koncli once fail o --holder r"]
    pending = told("w", once(failures=2, failed_by="r", reason="no disk"))
    assert lines(pending) == [
        "w has waited for once/o for 2s: it is not running; 2 runs failed, the last by r: no disk"
    ]
    assert commands(pending) == ["koncli once run o -n etl -- COMMAND"]


def test_a_missing_object_is_named_with_the_command_to_create_it() -> None:
    notes = WaitNotes(
        NOW,
        {ObjectRef(Kind.SEMAPHORE, "etl", "s"): (waiter("a"),)},
        {ObjectRef(Kind.BARRIER, "etl", "b"): (listener("a"), listener("c"))},
    )
    found = told("a", notes=notes)
    assert lines(found) == [
        "a has waited for semaphore/s for 3s: it does not exist yet",
        "a has waited for barrier/b for 2s: it does not exist yet",
    ]
    assert commands(found) == ["koncli semaphore create s --permits N", "koncli barrier create b --expected N"]
    assert lines(told("barrier/b", notes=notes))[0] == "barrier/b: it does not exist yet"


@pytest.mark.parametrize("kind", [Kind.BARRIER, Kind.GATE, Kind.ONCE, Kind.WAITGROUP])
@pytest.mark.parametrize("key", ["", "monday"])
def test_the_advice_to_create_a_latch_warns_if_it_would_open_for_all_runs(kind, key):
    (remedy,) = told("a", notes=WaitNotes(NOW, {}, {ObjectRef(kind, "etl", "x", key): (listener("a"),)})).remedies
    assert ("--keyed" in remedy.command, "all runs" in remedy.risk) == (bool(key), not key)


def test_a_remedy_without_a_command_is_printed_once_with_its_risk():
    (cause,) = told("a", notes=WaitNotes(NOW, {}, {ObjectRef(Kind.GATE, "etl", "x"): (listener("a"),)})).causes
    rows = dataclasses.replace(cause, remedies=(Remedy("delete it", risk="it stops"),)).rows(NOW)
    assert [*rows][2:] == [("Repair", "delete it. Risk: it stops")]


def test_an_object_shows_who_holds_it_and_a_few_of_those_who_wait() -> None:
    found = told("mutex/m", mutex("m", "h", *[f"w{n}" for n in range(7)]))
    shown = lines(found)
    assert shown[0] == "mutex/m: it is locked"
    assert [line.split()[0] for line in shown if "has waited" in line] == ["w0", "w1", "w2", "w3", "w4"]
    assert shown[-1] == "  2 more waiting for mutex/m"
    assert lines(told("mutex/m", mutex("m"))) == ["mutex/m: it is unlocked", "  nothing waits for mutex/m"]


def test_a_long_chain_is_cut_with_a_note() -> None:
    ring = [mutex(f"m{n}", f"h{n}", f"h{n - 1}") for n in range(1, 60)]
    found = told("h0", *ring)
    assert len(found.chain) == 61
    assert found.chain[-1].text.startswith("the chain is longer than is shown here")


# ------------------------------------------------------------------------------ names


def test_a_pod_is_found_by_its_name_under_any_holder_name() -> None:
    objects = (
        permits(Kind.MUTEX, "m", (lease("job-1/0123456789", pod="job-1"),), (waiter("leader", pod="job-2"),)),
        barrier("b", 2, (), ("job-3",)),
    )
    assert lines(told("job-1", *objects))[0] == "job-1 waits for nothing"
    assert lines(told("job-2", *objects))[0].startswith("leader has waited for mutex/m")
    assert told("pod/job-2", *objects) == told("job-2", *objects)
    assert lines(told("job-3", *objects))[0].startswith("job-3 has waited for barrier/b")


@pytest.mark.parametrize(
    "what,message,hint",
    [
        (
            "loader-2",
            "no holder, waiter or arrival is called 'loader-2' in namespace etl",
            "did you mean loader-1?",
        ),
        (
            "mutex/indx",
            "mutex/indx does not exist in namespace etl, and nothing waits for it",
            "did you mean mutex/index?",
        ),
        (
            "index",
            "no holder, waiter or arrival is called 'index' in namespace etl",
            "did you mean mutex/index?",
        ),
        ("zzz", "no holder, waiter or arrival is called 'zzz' in namespace etl", "kubectl describe pod"),
        (
            "mutx/index",
            "no holder, waiter or arrival is called 'mutx/index' in namespace etl",
            "mutex/index?",
        ),
    ],
)
def test_an_unknown_name_is_refused_with_the_nearest_one(what: str, message: str, hint: str) -> None:
    with pytest.raises(NotFound) as refused:
        told(what, mutex("index", "loader-1"))
    assert refused.value.message == message
    assert hint in (refused.value.hint or "")


def test_one_that_has_arrived_and_wants_nothing_more_is_known() -> None:
    found = told("x", barrier("b", 2, ("x",)))
    assert lines(found) == ["x waits for nothing and holds nothing; it has arrived at barrier/b"]
    assert (found.waiting, found.deadlock, found.remedies) == (False, None, ())


@pytest.mark.parametrize("name", ["extract", "extract-x7k2p"])
def test_a_job_that_a_barrier_misses_is_known_and_so_is_its_pod(name: str) -> None:
    found = told(name, barrier("b", 2, ("x",), missing=(Missing("uid", "extract"),)))
    assert lines(found) == [f"{name} waits for nothing and holds nothing; it is missing at barrier/b"]
    assert commands(found) == []


def test_the_chain_continues_with_the_pod_of_a_job_that_a_wait_group_waits_for() -> None:
    shards = replace(group((), 1, ("w",)), missing=(Missing("uid", "shard"),))
    found = told("w", shards, mutex("m", "w", "shard-x7k2p"))
    assert lines(found)[1].startswith("  shard-x7k2p has waited for mutex/m")
    assert found.summary.startswith("likely a deadlock: w waits for waitgroup/g, of which shard-x7k2p is a member")
    assert commands(found) == ["koncli mutex force-release m w"]
