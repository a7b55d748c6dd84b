"""Describes the past leases of a lock, for `koncli history` and the lock's page in the web UI.

A *lease* is one grant to one holder. The leases are reconstructed from the lock's events, of which Redis keeps only the
newest, so some times are unknown.
"""

from typing import TYPE_CHECKING

from konductor_core.explain.live.sentences import counted
from konductor_core.values.amounts import mode_of
from konductor_core.values.durations import about, date_time, to_text
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.explain.past.lease_history import LeaseHistory, Percentiles
    from konductor_core.explain.past.leases import PastLease

__all__ = ["cells", "max_hold_ms", "mode", "summary"]

_ENDS = {
    "held": "still held",
    "lapsed": "never confirmed",
    "returned": "returned unused",
    "unknown": "not recorded",
}
"""The words for those ends of a lease whose own names would not be clear."""


def cells(history: LeaseHistory, lease: PastLease) -> dict[str, str]:
    """Return the row of a lease by its columns. `?` is a time that the history does not have."""
    work = history.work_of(lease)  # the holder's pods, Jobs and run (one execution of a pipeline)
    return {
        "GRANTED (UTC)": "?" if lease.granted_ms is None else date_time(lease.granted_ms),
        "HOLDER": lease.shown,
        "JOB": ",".join(work.jobs),
        "RUN": work.run,
        "KEY": lease.key,
        "SLOT": ",".join(lease.slots),
        "PERMITS": str(lease.permits or "?") if history.ref.kind == Kind.SEMAPHORE else "",
        "MODE": mode(history, lease),
        "WAITED": "?" if lease.waited_ms is None else about(lease.waited_ms),
        "HELD": _held(history, lease),
        "END": _end(lease),
        "RESULT": str(history.result_of(lease)),
    }


def mode(history: LeaseHistory, lease: PastLease) -> str:
    """Return `read` or `write` for a lease of an RWMutex, else ""."""
    return mode_of(lease.permits) if lease.permits and history.ref.kind == Kind.RWMUTEX else ""


def max_hold_ms(lease: PastLease) -> int | None:
    """Return the `maxHold` that a lease has exceeded, or None if it has exceeded none."""
    if not lease.stop or lease.stop.type != "overdue":
        return None
    limit = lease.stop.detail or ""
    is_number = limit.isdecimal() and len(limit) < 20  # users can write anything into their namespace's events
    return int(limit) if is_number else None


def _held(history: LeaseHistory, lease: PastLease) -> str:
    """Return how long a lease was held, or a lower bound such as `>5m` if its grant is older than the history."""
    if lease.end == "started" or not lease.was_taken:  # a start under a rate limit holds nothing
        return ""
    if (held_ms := history.held_so_far(lease)) is not None:
        return about(held_ms)
    if lease.ended_ms and lease.ended_ms > history.start_ms:
        return f">{about(lease.ended_ms - history.start_ms)}"
    return "?"


def _end(lease: PastLease) -> str:
    """Return how a lease ended. If Konductor has stopped its holder, the reason for that comes first.

    Examples: "never confirmed", "superseded by deploy-42 (released)", "exceeded maxHold of 1h (released)".
    """
    end = _ENDS.get(lease.end, lease.end)
    if lease.stop is None:
        return f"{end} ({lease.detail})" if lease.detail else end
    if lease.stop.type == "superseded":
        return f"superseded by {lease.stop.detail} ({end})"
    limit_ms = max_hold_ms(lease)
    limit = f" of {to_text(limit_ms)}" if limit_ms else ""
    return f"exceeded maxHold{limit} ({end})"


def summary(history: LeaseHistory) -> list[tuple[str, str]]:
    """Return the labels and texts below the table: typical waits and holds, and how often the lock was full."""
    period = f"{about(history.now_ms - history.measured_ms)} since {date_time(history.measured_ms)} UTC"
    full_text = f"{history.full_share:.0%} of the {period}"
    if not history.ref.key and any(lease.key for lease in history.leases):
        full_text += " (at least one key)"
    cut_text = (
        f"Redis has no events from before {date_time(history.start_ms)} UTC; leases that ended earlier are missing"
    )
    lines = [
        ("Waited", _spread(history.waited, "lease")),
        ("Held", _spread(history.held, "ended lease")),
        ("Full", full_text if history.leases else ""),
        ("Cut off", cut_text if history.is_cut else ""),
    ]
    return [(label, text) for label, text in lines if text]


def _spread(spread: Percentiles | None, noun: str) -> str:
    """Return a text such as "median 2s, 95th percentile 40s (12 leases)", or "" if nothing was measured."""
    if spread is None:
        return ""
    return f"median {about(spread.median_ms)}, 95th percentile {about(spread.p95_ms)} ({counted(spread.leases, noun)})"
