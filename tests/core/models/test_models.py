import json
import re
from collections import Counter
from dataclasses import Field, FrozenInstanceError, fields, is_dataclass
from typing import Any

import pytest
from hypothesis import given

from konductor_core import models
from konductor_core.errors import InvalidInput
from konductor_core.models import (
    SPECS,
    Arrival,
    BarrierSpec,
    BarrierStatus,
    Event,
    Holder,
    Model,
    SemaphoreSpec,
    SemaphoreStatus,
    Spec,
    Waiter,
)
from konductor_core.models.base import json_name, shape_of
from konductor_core.models.registry import STATUSES
from konductor_core.values.durations import DEFAULT_TTL, MAX_BYPASS, MAX_MS
from konductor_core.values.identity import Kind
from tests.core.models.strategies import barrier_specs, semaphore_specs

AT = 1_767_323_045_678
AT_TEXT = "2026-01-02T03:04:05.678Z"
HEAD: dict[str, Any] = {
    "name": "x",
    "namespace": "etl",
    "epoch": "e1",
    "owner": "cli",
    "created_ms": AT,
    "now_ms": AT,
    "next_change_ms": -1,
}


def barrier(spec: BarrierSpec, **values: Any) -> BarrierStatus:
    return BarrierStatus(
        **{
            **HEAD,
            "spec": spec,
            "phase": "Waiting",
            "arrived": 0,
            "waiting": 0,
            "arrivals_total": 0,
            **values,
        }
    )


def semaphore(spec: SemaphoreSpec, **values: Any) -> SemaphoreStatus:
    return SemaphoreStatus(**{**HEAD, "spec": spec, "in_use": 0, "waiting": 0, "holders_total": 0, **values})


@given(barrier_specs | semaphore_specs)
def test_a_spec_reads_back_from_its_own_json(spec: Spec) -> None:
    assert type(spec).from_dict(json.loads(json.dumps(spec.to_dict()))) == spec


def test_defaults_are_those_of_the_contract() -> None:
    assert BarrierSpec.from_dict({"expected": 5}) == BarrierSpec(5, quorum=None, timeout_ms=None, cyclic=False)
    assert SemaphoreSpec.from_dict({"permits": 2}) == SemaphoreSpec(2, DEFAULT_TTL, "Strict", MAX_BYPASS)


@pytest.mark.parametrize("kind, ttl", [("Mutex", "1h"), ("RWMutex", "1h"), ("Once", "168h"), ("WaitGroup", "168h")])
def test_the_default_key_ttl_is_a_week_for_what_opens_or_else_an_hour_and_is_not_shown(kind: str, ttl: str) -> None:
    default, written = (SPECS[Kind(kind)].from_dict({"keyed": True, "keyTTL": value}) for value in (None, ttl))
    assert default.effective_key_ttl_ms == written.key_ttl_ms
    assert "keyTTL" not in default.to_dict()
    assert (default.keeps_keys, written.keeps_keys) == (kind == "Once", False)
    assert SPECS[Kind(kind)].from_dict({}).effective_key_ttl_ms is None


def test_a_spec_is_read_from_the_names_and_durations_of_a_manifest() -> None:
    document = {"permits": 2, "ttl": "30m", "policy": "Backfill", "maxBypass": "90s"}
    assert SemaphoreSpec.from_dict(document) == SemaphoreSpec(2, 1_800_000, "Backfill", 90_000)


@pytest.mark.parametrize("given,ms", [({}, MAX_BYPASS), ({"maxBypass": "0s"}, 0), ({"maxBypass": "forever"}, MAX_MS)])
def test_a_lock_shows_its_max_bypass_only_if_it_is_set(given, ms):
    spec = SPECS[Kind.MUTEX].from_dict(given)
    assert (spec.max_bypass_ms, spec.to_dict()) == (ms, {"ttl": "5m", **given})


def test_null_counts_as_absent_and_zero_needs_no_unit() -> None:
    assert BarrierSpec.from_dict({"expected": 5, "quorum": None}) == BarrierSpec(5)
    assert SemaphoreSpec.from_dict({"permits": 0, "ttl": 0}) == SemaphoreSpec(0, ttl_ms=0)


@pytest.mark.parametrize(
    "kind,document,message",
    [
        (Kind.BARRIER, {}, "spec.expected is missing: give it a whole number from 1 to 1000000"),
        (Kind.BARRIER, None, "spec.expected is missing: give it a whole number from 1 to 1000000"),
        (Kind.BARRIER, [5], "spec [5] is not a mapping: write its fields below it"),
        (Kind.BARRIER, {"expectd": 5}, "spec has the unknown field 'expectd': did you mean expected?"),
        (
            Kind.BARRIER,
            {"zz": 5},
            "spec has the unknown field 'zz': known are expected, quorum, timeout, cyclic, keyed, keyTTL, onFailure",
        ),
        (Kind.WAITGROUP, {"keyTtl": "1h"}, "spec has the unknown field 'keyTtl': did you mean keyTTL?"),
        (
            Kind.BARRIER,
            {5: 5},
            "spec has the unknown field 5: known are expected, quorum, timeout, cyclic, keyed, keyTTL, onFailure",
        ),
        (Kind.BARRIER, {"expected": "5"}, "spec.expected '5' is text: write the number without quotes"),
        (Kind.BARRIER, {"expected": "x"}, "spec.expected 'x' is not a whole number: use one from 1 to 1000000"),
        (Kind.BARRIER, {"expected": 5.0}, "spec.expected 5.0 is not a whole number: use one from 1 to 1000000"),
        (Kind.BARRIER, {"expected": True}, "spec.expected True is not a whole number: use one from 1 to 1000000"),
        (Kind.BARRIER, {"expected": 0}, "spec.expected 0 is out of range: use a number from 1 to 1000000"),
        (Kind.BARRIER, {"expected": -1}, "spec.expected -1 is out of range: use a number from 1 to 1000000"),
        (Kind.BARRIER, {"expected": 2, "quorum": 3}, "quorum 3 is more than expected 2: use at most 2"),
        (Kind.BARRIER, {"expected": 2, "quorum": 0}, "spec.quorum 0 is out of range: use a number from 1 to 1000000"),
        (
            Kind.BARRIER,
            {"expected": 2, "quorum": 1, "cyclic": True},
            "quorum 1 cannot be combined with cyclic: leave one of them out",
        ),
        (
            Kind.BARRIER,
            {"expected": 2, "cyclic": "yes"},
            "spec.cyclic 'yes' is neither true nor false: write one of them",
        ),
        (
            Kind.BARRIER,
            {"expected": 2, "keyTTL": "1h"},
            "keyTTL is for keyed objects only: set keyed, or leave keyTTL out",
        ),
        (
            Kind.WAITGROUP,
            {"keyed": True, "keyTTL": "5ms"},
            "spec.keyTTL 5ms is too short: use at least 1s",
        ),
        (
            Kind.MUTEX,
            {"maxBypass": "never"},
            "spec.maxBypass 'never' is not a duration: write it like 30s, 1h30m or 500ms; forever is no limit",
        ),
        (Kind.BARRIER, {"expected": 2, "timeout": 30}, "spec.timeout 30 has no unit: for seconds write 30s"),
        (Kind.BARRIER, {"expected": 2, "timeout": "0s"}, "spec.timeout 0s is too short: leave it out for none"),
        (
            Kind.BARRIER,
            {"expected": 2, "timeout": "soon"},
            "spec.timeout 'soon' is not a duration: write it like 30s, 1h30m or 500ms",
        ),
        (
            Kind.SEMAPHORE,
            {"permits": 1, "maxbypass": "1s"},
            "spec has the unknown field 'maxbypass': did you mean maxBypass?",
        ),
        (
            Kind.SEMAPHORE,
            {"permits": 1_000_001},
            "spec.permits 1000001 is out of range: use a number from 0 to 1000000",
        ),
        (Kind.SEMAPHORE, {"permits": 1, "policy": "strict"}, "spec.policy 'strict' is unknown: use Strict or Backfill"),
        (
            Kind.SEMAPHORE,
            {"permits": 1, "policy": ["Strict"]},
            "spec.policy ['Strict'] is unknown: use Strict or Backfill",
        ),
    ],
)
def test_a_bad_spec_is_refused_with_field_value_and_remedy(kind: Kind, document: Any, message: str) -> None:
    with pytest.raises(InvalidInput) as caught:
        SPECS[kind].from_dict(document)
    assert caught.value.message == message


@pytest.mark.parametrize(
    "make",
    [
        lambda: BarrierSpec(0),
        lambda: BarrierSpec(2, quorum=3),
        lambda: BarrierSpec(2, timeout_ms=0),
        lambda: BarrierSpec(2, timeout_ms=MAX_MS + 1),
        lambda: BarrierSpec(None),  # type: ignore[arg-type]
        lambda: BarrierSpec(2, cyclic=None),  # type: ignore[arg-type]
        lambda: SemaphoreSpec(-1),
        lambda: SemaphoreSpec(1, ttl_ms=-1),
        lambda: SemaphoreSpec(1, ttl_ms=1.5),  # type: ignore[arg-type]
        lambda: SemaphoreSpec(1, ttl_ms="1s"),  # type: ignore[arg-type]
        lambda: SemaphoreSpec(1, policy="strict"),  # type: ignore[arg-type]
    ],
)
def test_a_spec_made_in_python_is_checked_as_well(make: Any) -> None:
    with pytest.raises(InvalidInput):
        make()


def test_models_are_frozen_and_equal_by_value() -> None:
    spec = BarrierSpec(2)
    with pytest.raises((FrozenInstanceError, AttributeError, TypeError)):
        spec.expected = 3  # type: ignore[misc]
    assert spec == BarrierSpec(2)
    assert hash(spec) == hash(BarrierSpec(2))
    assert not hasattr(spec, "__dict__")


@pytest.mark.parametrize(
    "permits,in_use,phase,available",
    [
        (2, 0, "Ready", 2),
        (2, 1, "Ready", 1),
        (2, 2, "Full", 0),
        (2, 5, "Full", 0),
        (0, 0, "Paused", 0),
        (0, 1, "Paused", 0),
    ],
)
def test_a_semaphores_phase_and_free_permits_follow_from_its_usage(
    permits: int, in_use: int, phase: str, available: int
) -> None:
    status = semaphore(SemaphoreSpec(permits), in_use=in_use)
    assert (status.phase, status.available) == (phase, available)


def test_a_semaphores_json_is_flat_and_begins_with_its_kind() -> None:
    status = semaphore(
        SemaphoreSpec(3, ttl_ms=1_800_000),
        in_use=3,
        waiting=1,
        holders_total=2,
        holders=(
            Holder(holder="a", permits=2, token=AT * 1000, since_ms=AT, expires_ms=AT, pod="a", uid="u", node="n"),
            Holder(holder="b", permits=1, token=AT * 1000 + 1, since_ms=AT, pending=True),
        ),
        waiters=(Waiter(holder="c", permits=1, priority=-5, position=1, since_ms=AT, request="r"),),
        counters={"grants": 2},
        labels={"stage": "load"},
    )
    document = status.to_dict()
    assert list(document)[:4] == ["kind", "name", "namespace", "phase"]
    assert json.loads(json.dumps(document)) == {
        "kind": "Semaphore",
        "name": "x",
        "namespace": "etl",
        "phase": "Full",
        "permits": 3,
        "inUse": 3,
        "available": 0,
        "waiting": 1,
        "ttl": "30m",
        "policy": "Strict",
        "maxBypass": "1m",
        "holdersTotal": 2,
        "holders": [
            {
                "holder": "a",
                "permits": 2,
                "token": AT * 1000,
                "since": AT_TEXT,
                "expires": AT_TEXT,
                "pod": "a",
                "uid": "u",
                "node": "n",
            },
            {"holder": "b", "permits": 1, "token": AT * 1000 + 1, "since": AT_TEXT, "pending": True},
        ],
        "waiters": [
            {"holder": "c", "permits": 1, "priority": -5, "position": 1, "since": AT_TEXT, "request": "r"},
        ],
        "labels": {"stage": "load"},
        "epoch": "e1",
        "owner": "cli",
        "counters": {"grants": 2},
        "createdAt": AT_TEXT,
        "observedAt": AT_TEXT,
    }


def test_a_barriers_json_leaves_out_empty_fields() -> None:
    status = barrier(BarrierSpec(5), arrived=1, arrivals_total=1, arrivals=(Arrival("a", AT),))
    assert status.to_dict() == {
        "kind": "Barrier",
        "name": "x",
        "namespace": "etl",
        "phase": "Waiting",
        "arrived": 1,
        "expected": 5,
        "cyclic": False,
        "waiting": 0,
        "arrivalsTotal": 1,
        "arrivals": [{"id": "a", "at": AT_TEXT}],
        "missing": [],
        "waiters": [],
        "labels": {},
        "epoch": "e1",
        "owner": "cli",
        "counters": {},
        "createdAt": AT_TEXT,
        "observedAt": AT_TEXT,
    }


def test_a_failed_barriers_json_has_the_time_and_the_reason() -> None:
    document = barrier(
        BarrierSpec(5, quorum=3, timeout_ms=7_200_000), phase="Failed", deadline_ms=AT, failed_ms=AT, reason="timeout"
    ).to_dict()
    assert {name: document[name] for name in ("quorum", "timeout", "deadline", "failedAt", "reason")} == {
        "quorum": 3,
        "timeout": "2h",
        "deadline": AT_TEXT,
        "failedAt": AT_TEXT,
        "reason": "timeout",
    }


def test_only_a_cyclic_barriers_json_has_cycles() -> None:
    cycles = {"cycle": 4, "last_opened_cycle": 3}
    assert "cycle" not in barrier(BarrierSpec(2), **cycles).to_dict()
    document = barrier(BarrierSpec(2, cyclic=True), **cycles).to_dict()
    assert (document["cycle"], document["lastOpenedCycle"]) == (4, 3)


@pytest.mark.parametrize(
    "spec,arrived,remaining",
    [(BarrierSpec(5), 2, 3), (BarrierSpec(5, quorum=3), 2, 1), (BarrierSpec(5), 5, 0), (BarrierSpec(2), 7, 0)],
)
def test_missing_arrivals_count_up_to_the_quorum(spec: BarrierSpec, arrived: int, remaining: int) -> None:
    assert barrier(spec, arrived=arrived).remaining == remaining


def test_an_event_has_no_empty_fields() -> None:
    event = Event(at_ms=AT, id="1-0", type="granted", holder="a", token=5, permits=1)
    assert event.to_dict() == {"at": AT_TEXT, "id": "1-0", "type": "granted", "holder": "a", "token": 5, "permits": 1}
    assert Event(at_ms=AT, id="1-0", type="reset").to_dict() == {"at": AT_TEXT, "id": "1-0", "type": "reset"}


MODELS = [
    each
    for each in map(models.__getattr__, models.__all__)
    if isinstance(each, type) and issubclass(each, Model) and is_dataclass(each)
]


def describes_itself(model: type[Model], each: Field[Any]) -> bool:
    shape = shape_of(each)
    is_fact = model in {models.Failure, models.Check} and shape.form == "internal"  # the others are times
    is_fact |= each.name == "has_later_success"
    return (
        (shape.form == "internal" or bool(re.fullmatch(r"[A-Z].*\.", shape.description)))
        and (shape.form in {"duration", "time", "internal"}) == (each.name.endswith("_ms") or is_fact)
        and (shape.of is not None) == (shape.form in {"list", "parts"})
    )


def test_every_field_describes_itself() -> None:
    assert [(model, each.name) for model in MODELS for each in fields(model) if not describes_itself(model, each)] == []


def test_json_names_are_camel_case_and_unique() -> None:
    names = Counter((model, json_name(each)) for model in MODELS for each in fields(model))
    assert [name for name, count in names.items() if count > 1] == []
    assert [(model, name) for model, name in names if not re.fullmatch(r"[a-z][A-Za-z]*", name)] == []


def test_every_public_name_is_found_in_its_module() -> None:
    assert [name for name in models.__all__ if not hasattr(models, name)] == []
    with pytest.raises(AttributeError, match="no attribute 'BarierSpec'"):
        models.__getattr__("BarierSpec")


def test_the_registry_knows_each_spec_by_its_kind() -> None:
    assert SPECS[Kind.BARRIER] is BarrierSpec
    assert all(spec.kind is kind is STATUSES[kind].kind for kind, spec in SPECS.items())
