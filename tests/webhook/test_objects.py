"""Validation of Konductor's objects beyond their schemas, and warnings about changes."""

from typing import Any

import pytest

from konductor_webhook.admit import validate
from konductor_webhook.review import Request, Verdict
from konductor_webhook.validation.objects import check_object
from tests.webhook.pods import DEFAULTS

KEPT = (
    "annotated pods keep their locks; scripts in pods and the local API keep theirs if it is created again "
    "within a day, programs within a minute"
)


def verdict(kind: str, spec: Any, old: Any = None, **status: Any) -> Verdict:
    before = {} if old is None else {"metadata": {"name": "x"}, "spec": old, "status": status}
    operation = "CREATE" if old is None else "UPDATE"
    document = {"metadata": {"name": "x"}, "spec": spec}
    return validate(Request("uid", ("konductor.io", kind), operation, "etl", "x", "", document, before), DEFAULTS)


@pytest.mark.parametrize(
    "kind,spec,sentence",
    [
        ("Semaphore", {"permits": 1, "ttl": "100000h"}, "spec.ttl '100000h' is longer than ten years"),
        ("Semaphore", {"permits": 1, "colour": "red"}, "spec has the unknown field 'colour'"),
        ("Semaphore", {}, "spec.permits is missing: give it a whole number"),
        ("Semaphore", None, "spec.permits is missing"),
        ("Barrier", {"expected": 2, "quorum": 3}, "quorum"),
        ("Gate", {"conditions": [{"type": "Job", "name": "x", "state": "Completed"}]}, "did you mean Complete?"),
        ("Valve", {}, "kind 'Valve' does not exist in konductor.io/v1"),
    ],
)
def test_invalid_arguments_are_refused(kind: str, spec: Any, sentence: str) -> None:
    refusal = verdict(kind, spec).refusal
    assert refusal is not None
    assert sentence in refusal


@pytest.mark.parametrize(
    "kind,status,sentences",
    [
        ("Semaphore", {}, []),
        ("Barrier", {"waiting": 0}, []),
        ("Barrier", {"waiting": 1}, ["barrier/x has 1 waiter: they wait until it is created again"]),
        (
            "Mutex",
            {"holdersTotal": 1, "waiting": 2},
            [
                f"mutex/x has 1 holder: {KEPT}",
                "mutex/x has 2 waiters: they wait until it is created again",
            ],
        ),
        (
            "Mutex",
            {"keysBusy": 3},
            [f"mutex/x has 3 keys in use: {KEPT}"],
        ),
    ],
)
def test_the_deletion_of_an_object_in_use_is_warned_of(kind: str, status: Any, sentences: list[str]) -> None:
    old = {"metadata": {"name": "x"}, "spec": {}, "status": status}
    request = Request("uid", ("konductor.io", kind), "DELETE", "etl", "x", "", {}, old)
    assert validate(request, DEFAULTS) == Verdict(warnings=tuple(f"konductor: {each}" for each in sentences))


JOB = {"conditions": [{"type": "Job", "name": "x"}]}

QUIET: list[tuple[str, Any, Any]] = [
    ("Semaphore", {"permits": 1}, None),
    ("Semaphore", {"permits": 3, "ttl": "10m"}, {"permits": 1, "ttl": "5m"}),
    ("Barrier", {"expected": 3}, None),
    ("Barrier", {"expected": 2}, {"expected": 3}),
    ("Gate", JOB, None),
    ("Gate", {**JOB, "timeout": "1h"}, JOB),
]


@pytest.mark.parametrize("kind,spec,old", QUIET)
def test_what_does_what_it_says_passes_without_a_word(kind: str, spec: Any, old: Any) -> None:
    assert verdict(kind, spec, old) == Verdict()


NEXT_JOB = {"conditions": [{"type": "Job", "name": "next"}]}
WARNED: list[tuple[str, Any, Any, dict[str, str], str]] = [
    (
        "Semaphore",
        {"permits": 1, "ttl": "5s"},
        None,
        {},
        "ttl 5s is shorter than the 15s that pods with annotations need",
    ),
    ("Semaphore", {"permits": 0}, None, {}, "no permits: requests queue until there are some"),
    ("Semaphore", {"permits": 1}, {"permits": 2}, {}, "permits shrink: permits in use stay held"),
    (
        "Semaphore",
        {"permits": 1, "ttl": "1m"},
        {"permits": 1},
        {},
        "ttl shrinks to 1m: existing leases keep their expiry",
    ),
    ("Semaphore", {"permits": 1, "ttl": "1m"}, {"permits": 1, "ttl": "0"}, {}, "ttl shrinks to 1m"),
    ("Barrier", {"expected": 2, "cyclic": True}, {"expected": 2}, {}, "cyclic changes: the barrier is reset"),
    (
        "Barrier",
        {"expected": 3},
        {"expected": 2},
        {"phase": "Open"},
        "the barrier is Open already, and a change has no effect",
    ),
    ("Barrier", {"expected": 3}, {"expected": 2}, {"phase": "Failed"}, "the barrier is Failed already"),
    ("Semaphore", {"permits": 1, "ttl": "5s"}, {"permits": "?"}, {}, "ttl 5s is shorter than the 15s"),
    ("Mutex", {"ttl": "5s"}, None, {}, "ttl 5s is shorter than the 15s"),
    ("RWMutex", {"ttl": "1m"}, {"ttl": "5m"}, {}, "ttl shrinks to 1m"),
    ("Lease", {"ttl": "1m"}, {"ttl": "0"}, {}, "ttl shrinks to 1m"),
    ("Gate", {}, None, {}, "no conditions: the gate can only be opened manually"),
    ("Gate", {}, JOB, {}, "no conditions: the gate can only be opened manually"),
    ("Gate", {**JOB, "timeout": "1h"}, JOB, {"phase": "Closed", "verdict": "Open"}, "the gate is Open already"),
    ("Gate", NEXT_JOB, JOB, {"verdict": "Open"}, "the conditions change, so the gate is judged anew: new pods may"),
    ("Gate", NEXT_JOB, JOB, {"verdict": "Failed"}, "the conditions change, so the gate is judged anew"),
    ("Gate", {**NEXT_JOB, "keyed": True}, {**JOB, "keyed": True}, {}, "the conditions change, but decided keys"),
]


@pytest.mark.parametrize("kind,spec,old,status,beginning", WARNED)
def test_what_a_change_does_that_may_surprise_is_said(
    kind: str, spec: Any, old: Any, status: dict[str, str], beginning: str
) -> None:
    found = verdict(kind, spec, old, **status)
    assert found.refusal is None
    assert len(found.warnings) == 1
    assert found.warnings[0].startswith(f"konductor: {beginning}")


def test_a_change_outside_the_spec_is_allowed_even_with_an_invalid_spec() -> None:
    assert verdict("Semaphore", {"permits": -1}, {"permits": -1}) == Verdict()


@pytest.mark.parametrize("kind,spec", [("Barrier", {"expected": 1}), ("Gate", JOB)])
def test_an_edit_of_a_keyed_object_advises_no_reset_because_its_last_key_is_open(kind, spec):
    old = {"spec": {**spec, "keyed": True, "timeout": "1h"}, "status": {"phase": "Open", "verdict": "Open"}}
    assert check_object(kind, {"spec": {**old["spec"], "timeout": "2h"}}, old) == ()
