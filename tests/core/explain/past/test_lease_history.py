"""The rules by which events become rows of `koncli history`, its summary and its lanes."""

from dataclasses import replace
from typing import Any

import pytest

from koncli.output.leases import cells
from koncli.ui.views.leases import lanes_of
from konductor_core.explain.past.lease_history import LeaseHistory, Percentiles, lease_history
from konductor_core.models import Event, SemaphoreSpec
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin
from konductor_core.values.results import Result
from tests.support.snapshots import permits


def past(script: str, span_ms: int | None = None, **spec: Any) -> LeaseHistory:
    """Play `TIME TYPE [HOLDER] [FIELD=VALUE]...; ...` on a semaphore of two permits that is idle at the time 100."""
    events = []
    for line in script.split(";"):
        at, kind, *words = line.split()
        fields: dict[str, Any] = {}
        for word in words:
            name, _, value = word.rpartition("=")
            fields[name or "holder"] = int(value) if value.isdecimal() and name != "detail" else value
        events.append(Event(at_ms=int(at), id=f"{at}-0", type=kind, **fields))
    status = replace(permits(Kind.SEMAPHORE, "s", (), ()), spec=SemaphoreSpec(permits=2, **spec), now_ms=100)
    pods = {"@team/p": Origin("Job", "@team/deploy", run="r"), "@team/q": Origin("Job", "@team/test", run="r")}
    return lease_history(status.ref, [status], events, pods, 100, span_ms=span_ms)


@pytest.mark.parametrize(
    "script, row",
    [
        ("10 granted a waited_ms=7; 30 released a", "7ms|20ms|released"),
        ("5 queued a; 10 granted a; 30 released a", "5ms|20ms|released"),
        ("5 queued a; 6 timeout a; 10 granted a; 30 released a", "0s|20ms|released"),
        ("10 granted a; 90 expired a detail=40", "0s|30ms|expired"),
        ("10 granted a; 20 lapsed a detail=15", "0s||never confirmed"),
        ("10 granted a token=1; 20 resized a token=1 permits=2; 25 left a; 30 released a", "0s|20ms|released"),
        (
            "10 granted a token=1; 20 overdue a token=1 detail=10; 30 reclaimed a token=1",
            "0s|20ms|exceeded maxHold of 10ms (reclaimed)",
        ),
        ("10 granted a token=1; 20 superseded a token=1 detail=b; 30 expired a", "0s|20ms|superseded by b (expired)"),
        ("10 granted a token=1; 20 superseded a detail=b; 30 released a", "0s|20ms|released"),
        ("10 granted a; 30 reset", "0s|20ms|reset"),
        ("10 granted a; 30 deleted; 40 created", "0s|20ms|deleted"),
        ("10 granted a; 30 deleted; 40 created; 50 released a", "0s|40ms|released"),
        ("10 restored; 30 released a token=1", "?|>20ms|released"),
        ("10 granted a", "0s|?|not recorded"),
        ("100 granted a", "0s|0s|still held"),
    ],
)
def test_one_lease_is_one_row(script: str, row: str) -> None:
    history = past(script)
    (shown,) = (cells(history, lease) for lease in history.leases)
    assert "{WAITED}|{HELD}|{END}".format(**shown) == row


@pytest.mark.parametrize(
    "script, options, share",
    [
        ("10 granted a; 20 granted b; 50 released a; 90 released b", {}, 0.3),
        ("10 granted a permits=2; 60 released a", {"span_ms": 50}, 0.2),
        ("10 granted a; 20 updated permits=1; 30 updated permits=2; 60 released a", {}, 0.1),
        ("10 granted a token=1; 20 resized a token=1 permits=2; 60 released a", {}, 0.4),
        ("10 granted a; 20 granted a", {"window_ms": 100}, 0.8),
        ("10 granted a key=x limit=2; 20 granted a key=y limit=1; 30 reset key=y; 90 reset", {"keyed": True}, 0.1),
    ],
)
def test_the_share_of_time_in_which_all_permits_were_in_use(script: str, options: Any, share: float) -> None:
    assert past(f"0 created permits=2; {script}", **options).full_share == share


@pytest.mark.parametrize(
    "first, span_ms, is_cut, leases",
    [("created", None, False, 1), ("queued a", None, True, 1), ("restored", 99, True, 1), ("restored", 60, False, 0)],
)
def test_a_history_is_cut_if_it_lacks_time_that_was_asked_for(
    first: str, span_ms: int | None, *, is_cut: bool, leases: int
) -> None:
    history = past(f"10 {first}; 20 granted a; 30 released a", span_ms)
    assert (history.is_cut, len(history.leases)) == (is_cut, leases)


def test_the_limit_of_an_overdue_lease_is_no_moment() -> None:
    assert Event(at_ms=1, id="1-0", type="overdue", token=1, detail="3000").until_ms is None


def test_percentiles_leave_out_unknown_times() -> None:
    assert Percentiles.of([None, *range(10, 201, 10)]) == (20, 105, 190)
    assert Percentiles.of([None]) is None


def test_a_guests_hold_has_the_jobs_of_all_its_pods() -> None:
    history = past("10 granted @team/barrier/b token=1 pod=p; 20 joined @team/barrier/b token=1 detail=q")
    assert history.work_of(history.leases[0]) == (["@team/p", "@team/q"], ["@team/deploy", "@team/test"], "r")


def test_a_lease_takes_a_free_lane_for_each_permit() -> None:
    lanes = lanes_of(past("1 granted a; 2 granted b; 3 released b; 3 granted c; 4 reset; 5 granted d permits=2"))
    assert {name: "".join(lease.holder for lease in lane) for name, lane in lanes.items()} == {
        "permit 1": "ad",
        "permit 2": "bcd",
    }


PODS = {
    "crash": Origin("Job", "load", ended_ms=20, result=Result("failed", 9)),
    "retry": Origin("Job", "load", ended_ms=30, result=Result("succeeded")),
    "other": Origin("Job", "load", "1", ended_ms=30, result=Result("succeeded")),
    "running": Origin("Job", "load", "2"),
    "namesake": Origin("Pod", "namesake", created_ms=9_000, result=Result("failed", 1)),
    "server": Origin("Deployment", "shop", ended_ms=900_000, result=Result("stopped")),
    "migrated": Origin("Job", "shop", result=Result("failed", 1), released_early=("semaphore/s",)),
}


@pytest.mark.parametrize(
    "script, results",
    [
        ("1 granted crash; 2 released crash; 3 granted crash; 4 reclaimed crash", ["", "failed (exit code 9)"]),
        ("1 granted crash; 2 released crash result=succeeded", ["succeeded"]),
        ("1 granted crash; 2 lapsed crash", [""]),
        ("1 granted namesake; 2 released namesake", [""]),
        ("1 granted barrier/b token=1 pod=retry; 2 overdue barrier/b token=1; 3 released barrier/b", ["stopped"]),
        ("1 granted barrier/b pod=retry; 3 expired barrier/b", [""]),
        ("1 granted server; 2 released server", [""]),
        ("1 granted migrated; 2 released migrated", ["succeeded"]),
        ("1 granted a; 2 failed a; 3 granted a; 4 completed a", ["failed", "succeeded"]),
        ("1 granted h token=1 pod=crash; 2 joined h token=1 detail=retry; 3 released h", ["succeeded"]),
        ("1 granted h token=1 pod=crash; 2 joined h token=1 detail=other; 3 released h", ["failed (exit code 9)"]),
        ("1 granted h token=1 pod=retry; 2 joined h token=1 detail=running; 3 released h", [""]),
        ("1 granted h token=1 pod=crash; 2 hold-ended h token=1 detail=Opened; 3 released h", ["succeeded"]),
    ],
)
def test_a_lease_has_the_result_of_the_work_under_it(script: str, results: list[str]) -> None:
    history = replace(past(script), origins=PODS)
    assert [cells(history, lease)["RESULT"] for lease in history.leases] == results
