"""Which conditions on one object cannot be met at the same time. Pure."""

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
"""The states that an object can have together. `observed_states.py` gives it only one of the others at a time."""


def exclude_each_other(first: Condition, second: Condition) -> bool:
    """Tell if no state of an object meets both of these conditions on it."""
    if first.wanted == second.wanted:
        return False
    if isinstance(first, StatusField) and isinstance(second, StatusField):
        return first.path_and_value[0] == second.path_and_value[0]
    # A minimum stands in place of the state, and the status conditions of a further kind are independent.
    for condition in (first, second):
        if condition.value or condition.type not in STATES or isinstance(condition, StatusField):
            return False
    return {first.wanted, second.wanted} not in _COMPATIBLE.get(first.type, ())
