"""Superseded work, and what has ended because of it, needs action only while something waits for it."""

from dataclasses import replace

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from konductor_core.models.objects import Missing
from konductor_core.values.origins import Origin
from tests.core.explain.live.given import check, failed, gate, held, record
from tests.core.explain.live.superseded import LOSER, TIMED_OUT, dropped, failure
from tests.core.explain.past.events import bars, on, past
from tests.support.snapshots import NOW, group, listener, mutex, waiter


def gate_on(kind, name, **fields):
    condition = replace(check(kind, name, "Complete" if kind == "Job" else "Open"), is_superseded=True)
    return gate("g", condition, is_superseded=True, superseded_checks="0", waiters=(), waiting=0, **fields)


def snapshot(*statuses, **more):
    return NamespaceSnapshot("etl", statuses, **more)


def awaited(status):
    return replace(status, waiters=(listener("w", "w"),), waiting=1)


def verdicts(found):
    return [(cause.type, cause.needs_action) for cause in found.causes]


FOLLOWER = failure("test", follows_superseded=True, waited_for="barrier/deployed")
DEPLOYED = dropped("deployed", LOSER)
LEFTOVERS = {
    "loser": [DEPLOYED],
    "task": [dropped("deployed", replace(LOSER, job="", lost=0), is_superseded=False)],
    "timeout": [dropped("deployed", LOSER, **TIMED_OUT)],
    "barrier of a hold": [dropped("tested", **TIMED_OUT)],
    "other work runs on": [dropped("deployed", LOSER, missing=(Missing("lint", "lint"),))],
    "follower": [dropped("tested", FOLLOWER), DEPLOYED],
    "follower of a deleted barrier": [dropped("tested", FOLLOWER)],
    "follower at its own barrier": [dropped("deployed", FOLLOWER, **TIMED_OUT)],
    "wait group": [replace(group(("deploy",)), failures=(LOSER,), is_superseded=True)],
    "gate on a Job": [gate_on("Job", "deploy"), DEPLOYED],
    "gate on a Job that arrives nowhere": [gate_on("Job", "deploy")],
    "gate on a barrier": [gate_on("Barrier", "deployed"), DEPLOYED],
    "gate that timed out": [gate_on("Job", "deploy", **TIMED_OUT)],
}


@pytest.mark.parametrize("statuses", LEFTOVERS.values(), ids=LEFTOVERS)
def test_leftovers_are_no_cause_and_are_explained_by_name(statuses):
    ref = statuses[0].ref
    namespace = snapshot(*statuses, mutex("m", "winner"), failed_waits={"report": ref})
    document = overview(namespace).to_dict()
    assert (document["causes"], document["stuck"]) == ([], [])
    assert document["superseded"] == sorted(status.ref.id for status in statuses)
    for name in (ref.id, "report"):
        found = explain(namespace, name)
        assert (verdicts(found), found.remedies) == ([("superseded", False)], ())
        assert "superseded" in found.causes[0].text
        assert "failed" not in str([*found.causes[0].rows(NOW)])


@pytest.mark.parametrize("statuses", LEFTOVERS.values(), ids=LEFTOVERS)
def test_a_waiter_needs_action(statuses):
    found = overview(snapshot(awaited(statuses[0]), *statuses[1:], origins={"w": Origin("Job", "report")}))
    assert verdicts(found) == [("superseded", True)]
    assert found.causes[0].remedies[0].command == "kubectl -n etl delete job report --ignore-not-found"


NEXT = {"waiters": (waiter("next"),)}


@pytest.mark.parametrize(
    "statuses, expected",
    [
        ([mutex("m", "hung", "next"), *(dropped(f"v{run}", LOSER) for run in range(60))], ("held", False)),
        ([dropped("b", LOSER, failure("lint"), is_superseded=False)], ("failed", True)),
        ([dropped("b", LOSER, failure("lint"))], ("failed", True)),
        ([dropped("b", LOSER, is_superseded=False, **TIMED_OUT)], ("stopped", True)),
        ([held("barrier/b", "stopping", superseded_by="next", **NEXT), dropped("b", LOSER)], ("held", False)),
    ],
)
def test_other_causes_stay(statuses, expected):
    assert verdicts(overview(snapshot(*statuses))) == [expected]


def test_the_waiter_for_a_lock_is_not_ended_for_the_hold_before_it():
    (cause,) = overview(snapshot(held("barrier/b", **NEXT), dropped("b", LOSER))).causes
    assert [remedy.command for remedy in cause.remedies] == ["koncli barrier fail b --reason 'given up' -n etl"]


def test_the_past_has_superseded_as_an_outcome():
    lock = [(1, "granted", "v1"), (2, "queued", "v2"), (2, "superseded", "v1"), (3, "superseded", "v2")]
    latch = [(5, "participant-failed", "deploy"), (6, "participant-failed", "deploy"), (7, "waited", "w")]
    found, _ = past(
        on("mutex/m", (0, "created"), *lock, (4, "released", "v1")),
        on("barrier/deployed", *latch, (7, "failed")),
        now=LEFTOVERS["timeout"],
    )
    assert bars(found) == [
        ("v1", "held", 1, 4, "superseded"),
        ("v2", "waited", 2, 3, "superseded"),
        ("deploy", "failed", 5, 5, "failed"),
        ("deploy", "failed", 6, 6, "superseded"),
        ("w", "waited", 7, 7, "superseded"),
    ]


def test_a_real_failure_says_that_its_run_was_superseded_since():
    (cause,) = overview(snapshot(mutex("m", holds=(record(state="superseded"),)), failed())).causes
    assert (cause.type, cause.needs_action) == ("failed", True)
    assert cause.text.endswith("the hold barrier/b of run v1 is superseded at mutex/m")
