"""Finds conditions on one object that contradict each other, such as `job/a=Complete, job/a=Failed`. Does no I/O."""

from typing import Final

from konductor_core.models.gate import STATES, Condition
from konductor_core.models.wait_conditions import FINISHED, StatusField

__all__ = ["exclude_each_other"]

_COMPATIBLE: Final = {
    "Job": ({"Complete", FINISHED}, {"Failed", FINISHED}),
    "Pod": ({"Ready", "Running"},),
    "Barrier": ({"Open", "Waiting"},),  # a cyclic barrier after its first round
    "Semaphore": ({"Full", "Paused"},),
}
"""By kind, the pairs of states that an object can have at once. `observed_states.py` combines no other states."""


def exclude_each_other(first: Condition, second: Condition) -> bool:
    """Return whether two conditions on one object can never be met at the same time."""
    if first.wanted == second.wanted:
        return False
    if isinstance(first, StatusField) and isinstance(second, StatusField):
        return first.path_and_value[0] == second.path_and_value[0]
    # Only the fixed states of a known kind exclude each other. A minimum count (`value`) is checked in place of the
    # state, and the status conditions of other kinds, such as Certificate, are independent of each other.
    for condition in (first, second):
        if condition.value or condition.type not in STATES or isinstance(condition, StatusField):
            return False
    return {first.wanted, second.wanted} not in _COMPATIBLE.get(first.type, ())
