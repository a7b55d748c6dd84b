"""Loads the results that an earlier release has pickled, such as a status that a task queue has stored.

The pickle of a frozen dataclass with slots has the values of its fields in order, but not their names. If the class has
gained a field since, Python leaves the last field unset, and gives each value after the new field to the wrong one.

The number of values shows which fields a pickle lacks. A `Cause` with one value too few lacks the field that was added
last, `advice`. That field gets its default, and the values go to the other fields.

To add a field to a result, give the field a default, append it to `ADDED_FIELDS`, and decorate the class with
`loads_earlier_pickles`. Keep the order of the other fields. `tests/releases/test_pickles.py` checks every release.
"""

from __future__ import annotations

from dataclasses import MISSING, Field, fields
from typing import Any, Final, TypeVar

__all__ = ["ADDED_FIELDS", "loads_earlier_pickles"]

_Result = TypeVar("_Result")

ADDED_FIELDS: Final = {
    "Arrival": "name",
    "BarrierSpec": "keyed key_ttl_ms on_failure",
    "BarrierStatus": "key missing reopened_ms failures is_superseded has_later_success",
    "Cause": "advice",
    "Check": "key remedy is_superseded",
    "Condition": "key",
    "Event": "key name slots pod waited_ms limit result exit_code",
    "Explanation": "usage omitted_causes",
    "Failure": (
        "waited_for exit_code is_superseded follows_superseded has_tries_left short_reason "
        "is_pod_gone job_state job_time_ms locks hold step is_managed"
    ),
    "GateSpec": "keyed key_ttl_ms",
    "GateStatus": "key is_superseded superseded_checks revised_ms is_outdated present_checks has_later_success",
    "Held": "is_of_unknown_pod",
    "Holder": "within namespace slots client members hold superseded_by due_ms overdue_ms grace_ms installation",
    "LeaseSpec": "keyed key_ttl_ms max_bypass_ms max_hold_ms",
    "LeaseStatus": "key namespaces pauses holds",
    "Link": "namespace",
    "Listener": "within",
    "Member": "name",
    "MutexSpec": "keyed key_ttl_ms max_bypass_ms on_conflict max_hold_ms",
    "MutexStatus": "key namespaces pauses newest newest_ms newest_uid holds holder_outdated competitors",
    "OnceSpec": "keyed key_ttl_ms max_bypass_ms",
    "OnceStatus": "key namespaces pauses holds",
    "Overview": "causes superseded past_failures omitted_causes",
    "PermitStatus": "key namespaces pauses holds",
    "RWMutexSpec": "keyed key_ttl_ms max_bypass_ms max_hold_ms",
    "RWMutexStatus": "key namespaces pauses holds",
    "Remedy": "type risk is_partial is_giving_up is_rerun alternative",
    "SemaphoreSpec": "keyed key_ttl_ms window_ms max_per_namespace slots overrides max_hold_ms",
    "SemaphoreStatus": "key namespaces pauses holds paused_slots",
    "Step": "detail at_cap shortage",
    "Stuck": "namespace failed namespaces guests",
    "Victim": "is_superseded",
    "Wait": "within namespace condition",
    "WaitGroupSpec": "on_failure",
    "WaitGroupStatus": "key missing failed_ms reason reopened_ms finished failures is_superseded has_later_success",
    "Waiter": "within namespace followers",
}
"""Class → the fields that it has gained since its first release, the oldest first. Inherited fields count too."""


def loads_earlier_pickles(cls: type[_Result]) -> type[_Result]:
    """Let a dataclass of `ADDED_FIELDS` load the pickles of earlier releases. Put this decorator above `@dataclass`."""
    # An inherited method would not do, because `@dataclass` gives each frozen class with slots one of its own.
    cls.__setstate__ = _set_state  # type: ignore[attr-defined]
    return cls


def _set_state(result: Any, values: list[Any]) -> None:  # noqa: ANN401 - any dataclass
    """Fill a new result with the values of its pickle. Raises `UnpicklingError` if they fit no known release."""
    class_name = type(result).__name__
    present_fields = fields(result)
    newest_first = ADDED_FIELDS.get(class_name, "").split()[::-1]
    missing_count = len(present_fields) - len(values)
    if not 0 <= missing_count <= len(newest_first):
        from pickle import UnpicklingError

        raise UnpicklingError(f"cannot load a {class_name} with {len(values)} fields: use the release that pickled it")

    missing_names = newest_first[:missing_count]
    remaining_values = iter(values)
    for field in present_fields:
        value = _default_of(field) if field.name in missing_names else next(remaining_values)
        object.__setattr__(result, field.name, value)

    # An explanation of 0.1.0 has remedies in the place of its causes.
    if class_name == "Explanation" and any(type(cause).__name__ == "Remedy" for cause in result.causes):
        object.__setattr__(result, "causes", ())


def _default_of(field: Field[Any]) -> object:
    if field.default_factory is not MISSING:
        return field.default_factory()
    if field.default is not MISSING:
        return field.default
    return ()  # `Overview.causes` is the only added field without a default
