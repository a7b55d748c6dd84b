"""Reply codes: the first item of every reply of a function. Lua uses them by their names, such as GRANTED."""

from __future__ import annotations

from enum import StrEnum

__all__ = ["Code"]


class Code(StrEnum):
    """The result of a function, or the reason of its refusal."""

    GRANTED = "granted"
    QUEUED = "queued"
    REFUSED = "refused"
    IMPOSSIBLE = "impossible"
    ABSENT = "absent"
    CANCELLED = "cancelled"
    PROBING = "probing"
    DUPLICATE = "duplicate"
    CROWDED = "crowded"
    SUPERSEDED = "superseded"
    FIXED = "fixed"
    ENDLESS = "endless"
    UNINVITED = "uninvited"
    RENEWED = "renewed"
    LOST = "lost"
    RELEASED = "released"
    COUNTED = "counted"
    EXPIRED = "expired"
    NOT_HELD = "not-held"
    CREATED = "created"
    UPDATED = "updated"
    UNCHANGED = "unchanged"
    OWNED = "owned"
    DELETED = "deleted"
    RESET = "reset"
    PAUSED = "paused"
    RESUMED = "resumed"
    READ = "read"
    ARRIVED = "arrived"
    ALREADY = "already"
    WAITING = "waiting"
    OPEN = "open"
    FAILED = "failed"
    LEFT = "left"
    ADDED = "added"
    FINISHED = "finished"
    BELOW = "below"
    DONE = "done"
    COMPLETED = "completed"
    CLEANED = "cleaned"
    RESTORED = "restored"
    UNFINISHED = "unfinished"
