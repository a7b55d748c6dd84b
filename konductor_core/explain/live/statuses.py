"""Answers simple questions about the status of one object, such as whether it has failed or is paused.

A *participant* is a Job, index or pod that a barrier or wait group counts. *Superseded* work was skipped or cancelled
because of a mutex's `onConflict`. A *slot* is a permit with a name.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.conditions.evaluate import judge
from konductor_core.explain.live.caps import terms
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.gate import GateStatus
from konductor_core.models.permits import PermitStatus
from konductor_core.models.semaphore import SemaphoreStatus
from konductor_core.models.waitgroup import WaitGroupStatus
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.models import Check, Status
    from konductor_core.models.failures import Failure
    from konductor_core.models.objects import Named

__all__ = [
    "failures",
    "fits",
    "has_failed",
    "is_lock",
    "is_paused",
    "is_superseded",
    "needs_repair",
    "outstanding",
    "resumes_by_itself",
    "unmet",
]


def failures(status: Status | None) -> Sequence[Failure]:
    """Return the failed participants of a barrier or a wait group."""
    return status.failures if isinstance(status, BarrierStatus | WaitGroupStatus) else ()


def has_failed(status: Status | None) -> bool:
    """Return whether an object or one of its participants has failed. A keyed object fails only in its keys."""
    if status is None or (status.spec.keyed and not status.key):
        return False
    return status.phase == "Failed" or bool(failures(status))


def is_superseded(status: Status | None) -> bool:
    """Return whether an object has failed, or cannot open, only because of superseded work."""
    return isinstance(status, BarrierStatus | WaitGroupStatus | GateStatus) and status.is_superseded


def needs_repair(status: Status | None) -> bool:
    """Return whether an object, or one of its participants, has failed for another reason than superseded work."""
    if status is None or not has_failed(status):
        return False
    if status.phase == "Failed" and not is_superseded(status):
        return True
    return any(failure.needs_action for failure in failures(status))


def outstanding(status: Status | None) -> Sequence[Named]:
    """Return the known arrivals or members that keep a barrier or a wait group from opening."""
    match status:
        case BarrierStatus(phase="Waiting"):
            return status.missing
        case WaitGroupStatus(phase="Waiting"):
            return (*status.members, *(status.missing if status.anonymous else ()))
    return ()


def is_paused(status: Status | None) -> bool:
    """Return whether an object grants nothing on purpose: it is paused, has no permits, or too many paused slots."""
    if isinstance(status, SemaphoreStatus) and _lacks_slots(status, len(status.paused_slots)):
        return True
    return isinstance(status, PermitStatus) and (bool(status.pauses) or not terms(status).permits)


def _lacks_slots(status: SemaphoreStatus, paused: int) -> bool:
    """Return whether `paused` slots leave too few for the next request, whatever the holders release."""
    wanted = status.waiters[0].permits if status.waiters else 1
    return paused > 0 and len(status.spec.slots) - paused < wanted


def fits(status: PermitStatus, permits: int, in_use: int | None = None) -> bool:
    """Return whether a request fits beside the permits `in_use`, by default those of all holders."""
    if in_use is None and isinstance(status, SemaphoreStatus) and status.paused_slots:
        return permits <= status.available
    if in_use is None:
        in_use = sum(lease.permits for lease in status.holders)
    return in_use + permits <= terms(status).permits


def resumes_by_itself(status: Status) -> bool:
    """Return whether an object is paused, and grants again without help."""
    if not isinstance(status, PermitStatus) or not is_paused(status) or not terms(status).permits:
        return False
    if isinstance(status, SemaphoreStatus):
        endless = [pause for pause in status.paused_slots if not pause.until_ms]
        if _lacks_slots(status, len(endless)):
            return False
    return all(pause.until_ms for pause in status.pauses)


def is_lock(kind: str) -> bool:
    """Return whether the kind has one permit, so that sentences need not count permits."""
    return kind in {Kind.LEASE, Kind.MUTEX, Kind.ONCE}


def unmet(gate: GateStatus) -> list[Check]:
    """Return the unmet conditions of a gate in their order; all of them if they were never evaluated."""
    if gate.latest_checks:
        return [check for check in gate.latest_checks if not check.met]
    return [replace(check, message="not evaluated yet") for check in judge(gate.spec, gate.namespace, {}).checks]
