"""The past from histories: what pods waited for and held, the runs, and what decided their ends."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.past.critical_path import critical_path
from konductor_core.explain.past.history import History, history
from konductor_core.explain.past.load import load
from konductor_core.explain.past.runs import Run, runs
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from konductor_core.models import Event, SemaphoreSpec
from konductor_core.models.holds import Hold, HoldStep
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.origins import Origin
from tests.core.explain.past.events import EVENTS, OBJECTS, SECOND, START, bars, on, past, since
from tests.support.snapshots import MINUTE, barrier, lease, mutex, permits, waiter


def sentences(run: Run, found: tuple[History, WaitGraph]) -> list[str]:
    return [f"{link.activity.actor} {link.text}" for link in critical_path(run, *found).steps]


# ------------------------------------------------------------------------- activities


def test_a_wait_ends_with_the_grant_and_a_lease_with_its_release() -> None:
    found, _ = past(
        on(
            "mutex/m",
            (0, "created"),
            (1, "granted", "a", {"token": 1}),
            (2, "queued", "b"),
            (5, "released", "a", {"token": 1}),
            (5, "granted", "b", {"token": 2}),
            (9, "released", "b", {"token": 2}),
        )
    )
    assert bars(found) == [
        ("a", "held", 1, 5, "released"),
        ("b", "waited", 2, 5, "granted"),
        ("b", "held", 5, 9, "released"),
    ]


@pytest.mark.parametrize(
    "end,seconds",
    [
        ((9, "expired", "a", since(7)), 7),
        ((9, "lapsed", "a", since(7)), 7),
        ((9, "returned", "a"), 9),
        ((9, "force-released", "a"), 9),
        ((9, "reclaimed", "a"), 9),
        ((9, "reset"), 9),
        ((9, "deleted"), 9),
    ],
)
def test_a_lease_ends_when_it_did_and_not_when_that_was_noticed(end: tuple[Any, ...], seconds: int) -> None:
    found, _ = past(on("mutex/m", (0, "created"), (1, "granted", "a"), end))
    assert bars(found) == [("a", "held", 1, seconds, end[1])]


def test_a_lease_that_a_successor_of_its_object_took_over_lasts_until_its_own_end() -> None:
    lines = (0, "created"), (1, "granted", "a"), (2, "deleted"), (3, "created")
    found, _ = past(on("mutex/m", *lines, (9, "released", "a")))
    assert bars(found) == [("a", "held", 1, 9, "released")]
    found, _ = past(on("mutex/m", *lines), now=[mutex("m", "a")])
    assert bars(found) == [("a", "held", 1, None, "")]


def test_a_lease_that_was_granted_in_the_millisecond_of_its_objects_creation_is_one_activity() -> None:
    held = permits(Kind.MUTEX, "m", (lease("a", age=60 * MINUTE),))
    found, _ = past(on("mutex/m", (0, "created"), (0, "granted", "a")), now=[held])
    assert bars(found) == [("a", "held", 0, None, "")]


def test_a_lease_whose_events_are_stamped_a_millisecond_after_its_start_is_one_activity() -> None:
    held = permits(Kind.MUTEX, "m", (lease("a", age=60 * MINUTE + 1),))
    found, _ = past(on("mutex/m", (0, "created"), (0, "granted", "a", {"token": 1})), now=[held])
    assert bars(found) == [("a", "held", 0, None, "")]


def test_what_began_before_the_history_begins_with_it_or_as_the_snapshot_says() -> None:
    held = permits(Kind.MUTEX, "m", (lease("old", age=90 * MINUTE),), (waiter("b", age=80 * MINUTE),))
    found, _ = past(on("mutex/m", (1, "released", "gone"), (2, "queued", "c")), now=[held])
    assert bars(found) == [
        ("old", "held", -30 * 60, None, ""),
        ("b", "waited", -20 * 60, None, ""),
        ("gone", "held", 1, 1, "released"),
        ("c", "waited", 2, None, ""),
    ]


def test_a_request_of_a_semaphore_with_a_window_starts_and_holds_nothing() -> None:
    spec = SemaphoreSpec(permits=1, window_ms=10 * SECOND)
    api = permits(Kind.SEMAPHORE, "api", spec=spec)
    started = {"token": 1, "detail": str(START + 11 * SECOND)}
    found, _ = past(on("semaphore/api", (0, "created"), (1, "granted", "a", started)), now=[api])
    assert bars(found) == [("a", "started", 1, 11, "started")]
    (run,) = runs(found)
    assert run.end_ms == START + SECOND, "the window does not prolong the run"


def test_an_arrival_belongs_to_the_pod_of_its_job_that_was_active_last() -> None:
    found, _ = past(
        on(
            "mutex/m", (0, "created"), (1, "granted", "load-7bx2k/0123456789"), (3, "released", "load-7bx2k/0123456789")
        ),
        on("mutex/n", (0, "created"), (5, "granted", "load-x9z4q"), (7, "released", "load-x9z4q")),
        on(
            "barrier/b",
            (2, "arrived", "uid-1", {"name": "load"}),
            (8, "arrived", "uid-2", {"name": "load"}),
            (9, "arrived", "x"),
        ),
    )
    assert [(each.actor, each.start_ms - START) for each in found.activities if each.kind == "arrived"] == [
        ("load-7bx2k", 2_000),
        ("load-x9z4q", 8_000),
        ("x", 9_000),
    ]


def test_activities_are_found_under_the_names_of_the_pod_its_holder_and_its_job() -> None:
    holder = "load-7bx2k/0123456789"
    found, _ = past(on("mutex/m", (0, "created"), (1, "granted", holder), (3, "released", holder), (4, "granted", "b")))
    names = "load-7bx2k", holder, "load"
    assert [[each.actor for each in found.of(name)] for name in names] == [["load-7bx2k"]] * 3
    assert found.names() == {*names, "b"}


def test_an_index_and_the_time_of_a_cronjob_are_no_part_of_a_jobs_name() -> None:
    pod = "report-29968867-0-hqtpp"
    found, _ = past(on("mutex/m", (0, "created"), (1, "granted", pod), (3, "released", pod)))
    assert [len(found.of(name)) for name in ("report", "report-29968867", "report-29968867-0", "rep")] == [1, 1, 1, 0]
    (run,) = runs(found)
    assert run.end_ms == START + 3 * SECOND


# ------------------------------------------------------------------------------- runs


def night(key: str, begin: float) -> tuple[ObjectRef, list[Event]]:
    return on(
        f"barrier/extracted/{key}",
        (begin, "created"),
        (begin + 20, "arrived", f"orders-{key}"),
        (begin + 30, "arrived", f"products-{key}"),
        (begin + 30, "waited", f"report-{key}", since(begin + 5)),
        (begin + 30, "opened"),
    )


def test_each_key_of_what_opens_is_a_run_with_the_locks_that_its_pods_held() -> None:
    found = past(
        night("monday", 0),
        night("tuesday", 10),
        on(
            "mutex/totals",
            (0, "created"),
            (31, "granted", "report-monday"),
            (41, "queued", "report-tuesday"),
            (60, "released", "report-monday"),
            (60, "granted", "report-tuesday"),
            (70, "released", "report-tuesday"),
        ),
    )
    tuesday, monday = runs(found[0])
    assert (monday.name, monday.start_ms, monday.end_ms) == ("monday", START + 5 * SECOND, START + 60 * SECOND)
    assert list(monday.actors) == ["report-monday", "orders-monday", "products-monday"]
    assert sentences(tuesday, found) == [
        "report-tuesday was the last: it held mutex/totals for 10s",
        "report-tuesday waited 19s for mutex/totals, until report-monday released it",
        "report-monday waited 25s for barrier/extracted/monday, until products-monday arrived",
    ]


@pytest.mark.parametrize("restart", [[(1_030, "reset")], [(1_030, "deleted"), (1_031, "created")]])
def test_without_keys_a_pause_a_reset_or_a_recreation_separates_runs(restart) -> None:
    def used(*starts: int) -> list[tuple[Any, ...]]:
        return [line for at in starts for line in ((at, "granted", f"pod-{at}"), (at + 5, "released", f"pod-{at}"))]

    found, _ = past(
        on("mutex/m", (0, "created"), *used(10, 100, 1_000, 1_060)),
        on("barrier/b", (0, "created"), *restart),
    )
    assert [[*run.actors] for run in runs(found)] == [["pod-1060"], ["pod-1000"], ["pod-10", "pod-100"]]


def test_a_run_lasts_while_a_barrier_has_some_of_its_arrivals() -> None:
    found, _ = past(
        on("barrier/b", (0, "created"), (10, "arrived", "early"), (1_800, "arrived", "late"), (1_800, "opened"))
    )
    (run,) = runs(found)
    assert [*run.actors] == ["early", "late"]


def test_the_pods_of_a_deployment_take_part_in_runs_and_prolong_none() -> None:
    leader = "shop-7d9c5b8f64-x7k2p"
    found, _ = past(
        on("lease/leader", (0, "created"), (0, "granted", leader)),
        on("mutex/m", (0, "created"), (10, "granted", "a"), (20, "released", "a")),
        on("mutex/n", (0, "created"), (1_000, "granted", "b"), (1_020, "released", "b")),
        now=[mutex("x")],
    )
    second, first = runs(found)
    assert ([*first.actors], first.end_ms) == ([leader, "a"], START + 20 * SECOND)
    assert ([*second.actors], second.end_ms) == ([leader, "b"], START + 1_020 * SECOND)


def test_a_deployment_that_waits_for_a_gate_is_part_of_what_decided_the_end() -> None:
    shop = "shop-7d9c5b8f64-x7k2p"
    found = past(
        on("lease/leader", (0, "created"), (0, "granted", shop)),
        on("gate/release", (0, "created"), (60, "waited", shop, since(10)), (60, "opened", "", {"detail": "2/2 met"})),
    )
    (run,) = runs(found[0])
    assert (run.start_ms, run.end_ms) == (START + 10 * SECOND, START + 60 * SECOND)
    assert sentences(run, found) == [f"{shop} waited 50s for gate/release, until it was open: 2/2 met"]


# -------------------------------------------------------------------- what decided the end


def test_a_run_that_has_not_ended_is_explained_by_what_it_waits_for() -> None:
    found = past(
        on("mutex/m", (0, "created"), (3_000, "granted", "load-7bx2k"), (3_100, "queued", "report-x9z4q")),
        on("barrier/b", (0, "created")),
        now=[
            permits(Kind.MUTEX, "m", (lease("load-7bx2k"),), (waiter("report-x9z4q"),)),
            barrier("b", 2, (), ("load-7bx2k",)),
        ],
    )
    (run,) = runs(found[0])
    assert run.end_ms is None
    assert sentences(run, found) == [
        "report-x9z4q has waited 8m20s for mutex/m: it is locked",
        "load-7bx2k has waited 2s for barrier/b: 0 of 2 have arrived, 2 are missing",
    ]


def test_a_job_that_waits_for_a_later_barrier_is_not_taken_for_one_that_is_missing() -> None:
    found = past(
        now=[
            barrier("extracted", 5, ("orders",), ("transform-7bx2k",)),
            barrier("transformed", 1, (), ("load-a-x9z4q", "load-b-x7k2p")),
        ]
    )
    (run,) = runs(found[0])
    assert [link.activity.actor for link in critical_path(run, *found).steps] == ["load-a-x9z4q", "transform-7bx2k"]


def test_a_short_wait_decides_nothing() -> None:
    found = past(
        on("barrier/b", (0, "created"), (60, "arrived", "a"), (60, "waited", "w", since(0)), (60, "opened")),
        on(
            "mutex/m",
            (0, "created"),
            (89, "granted", "other"),
            (90, "queued", "w"),
            (90.1, "released", "other"),
            (90.1, "granted", "w"),
            (99, "released", "w"),
        ),
    )
    (run,) = runs(found[0])
    assert sentences(run, found) == [
        "w was the last: it held mutex/m for 9s",
        "w waited 1m for barrier/b, until a arrived",
    ]


@given(st.dictionaries(st.sampled_from(OBJECTS), EVENTS, max_size=4))
@pytest.mark.extended
def test_no_history_is_too_strange(written: dict[str, list[Event]]) -> None:
    """Users can write anything under the keys of their namespace."""
    found = past(
        *((ObjectRef.parse(name, "etl"), events) for name, events in written.items()), now=[mutex("m", "a", "b")]
    )
    assert all(each.end_ms is None or each.start_ms <= each.end_ms for each in found[0].activities)
    for run in runs(found[0]):
        assert critical_path(run, *found).steps
    for name, events in written.items():
        load(ObjectRef.parse(name, "etl"), events, found[1])


def test_the_path_of_a_late_run_has_the_wait_of_its_hold():
    first, second = "barrier/tested/v1", "barrier/tested/v2"
    steps = (HoldStep(job="deploy", name="deploy"), HoldStep(job="test", name="test"))
    record = Hold(holder=second, lock="mutex/m", state="finished", run="v2", since_ms=START, steps=steps)
    turns = [(0, "granted", first), (1, "queued", second), (61, "released", first), (61, "granted", second)]
    found, graph = past(
        on("mutex/m", (0, "created"), *turns, (81, "released", second)),
        on("barrier/deployed/v2", (70, "arrived", "deploy"), (70, "waited", "test-x7k2p", since(2)), (70, "opened")),
        on("barrier/tested/v2", (80, "arrived", "test"), (80, "opened")),
        now=[mutex("m", holds=(record,))],
    )
    run = next(run for run in runs(found) if run.name == "v2")
    assert [step.text for step in critical_path(run, found, graph).steps] == [
        "was the last: it arrived at barrier/tested/v2",
        "waited 1m8s for barrier/deployed/v2, until deploy arrived",
        "waited 1m for mutex/m, until barrier/tested/v1 released it",
    ]
    assert run.start_ms == START + SECOND


@pytest.mark.parametrize("monday", [(), ((1, "waited", "report-b9w5t", since(0)),)])
def test_a_pod_that_found_its_barrier_open_belongs_to_its_recorded_run(monday):
    events = [
        on("barrier/extracted/monday", (1, "arrived", "extract"), *monday, (1, "opened")),
        on("barrier/extracted/tuesday", (5, "arrived", "extract"), (5, "opened")),
        on("mutex/m", (0, "created"), (6, "granted", "report-x7k2p"), (8, "released", "report-x7k2p")),
    ]
    origin = Origin("Job", "report", run="tuesday", waits_at=("barrier/extracted/tuesday",))
    graph = WaitGraph(NamespaceSnapshot("etl", (), origins={"report-x7k2p": origin}))
    found = history(dict(events), graph)
    assert [run.name for run in runs(found)] == ["tuesday", "monday"]
    assert sentences(runs(found)[0], (found, graph)) == ["report-x7k2p was the last: it held mutex/m for 2s"]
