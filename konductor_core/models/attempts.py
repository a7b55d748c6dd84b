"""What the status of a barrier or wait group says about the Jobs and pods that have reported to it.

*Work* has an ID that its retries share, such as a Job's name, and an *attempt* is one Job or pod that does it. A
restore needs the attempts to count each piece of work once.
"""

from dataclasses import dataclass, field
from typing import Any

from konductor_core.models.base import Model, items, text
from konductor_core.models.storing import restored

__all__ = ["Repeat", "attempt_field", "pod_uid_field", "pool_field", "repeat_list", "work_field"]


def attempt_field() -> dict[str, Any]:
    """Describe the attempt that has reported."""
    return text("The UID of its Job, with any index, or of its pod. Absent outside pods.", sparse=True) | restored()


def pool_field() -> dict[str, Any]:
    """Describe the work of a Job whose pods cannot be told apart."""
    return text("The ID that the pods of its Job share, if that Job has no indexes.", sparse=True) | restored()


def work_field() -> dict[str, Any]:
    """Describe the ID of the work of an arrival or member that is listed under another ID."""
    return text("The ID that its Job shares with its retries, if it is listed under a UID.", sparse=True) | restored()


def pod_uid_field() -> dict[str, Any]:
    """Describe the pod that has arrived to start together with others."""
    return text("The UID of its pod, if that is a worker of a gang.", sparse=True) | restored()


@dataclass(frozen=True, slots=True)
class Repeat(Model):
    """A Job or pod that has reported, but has not counted, because an earlier attempt had done its work."""

    id: str = field(metadata=text("The arrival ID.") | restored())
    attempt: str = field(default="", metadata=attempt_field())
    pool: str = field(default="", metadata=pool_field())
    pod_uid: str = field(default="", metadata=pod_uid_field())


def repeat_list() -> dict[str, Any]:
    """Describe the list of repeats in a status."""
    return items("The Jobs and pods that have not counted, because their work had counted.", Repeat, sparse=True)
