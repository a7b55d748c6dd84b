"""Reply codes: the first item in the reply of every Redis Function.

The files in `lua/` use the names, such as GRANTED, and `make generate` replaces those with the values.
"""

from enum import StrEnum

__all__ = ["Code"]


class Code(StrEnum):
    """The result of a function, or the reason of its refusal."""

    GRANTED = "granted"
    QUEUED = "queued"
    REFUSED = "refused"
    IMPOSSIBLE = "impossible"
    """The request can never be granted, as with more permits than the object has, or it names an unknown slot."""
    ABSENT = "absent"
    CANCELLED = "cancelled"
    PROBING = "probing"
    """The request cannot queue yet, and must ask again later.

    For example, another request of the same holder is queued, and has been asked whether it is alive.
    """
    DUPLICATE = "duplicate"
    """Another request of the same holder keeps its place in the queue."""
    HELD = "held"
    CROWDED = "crowded"
    """The holder's lease is already shared by as many members as it may have."""
    SUPERSEDED = "superseded"
    FIXED = "fixed"
    """The call would change what cannot change, such as whether an object is keyed, or the permits of a slot's
    lease."""
    ENDLESS = "endless"
    """The lease would never expire, and the request has not allowed that."""
    UNINVITED = "uninvited"
    """The request comes from a namespace that the object's namespace is not shared with."""
    RENEWED = "renewed"
    LOST = "lost"
    RELEASED = "released"
    COUNTED = "counted"
    """The permit of a rate limit cannot be released: it counts until its window ends."""
    EXPIRED = "expired"
    NOT_HELD = "not-held"
    CREATED = "created"
    UPDATED = "updated"
    UNCHANGED = "unchanged"
    OWNED = "owned"
    """The object has another owner, such as a custom resource, so the caller may not change or delete it."""
    DELETED = "deleted"
    RESET = "reset"
    PAUSED = "paused"
    RESUMED = "resumed"
    READ = "read"
    ARRIVED = "arrived"
    ALREADY = "already"
    """The work was counted or completed before."""
    WAITING = "waiting"
    OPEN = "open"
    FAILED = "failed"
    LEFT = "left"
    ADDED = "added"
    FINISHED = "finished"
    BELOW = "below"
    """The call would take a wait group's counter below zero."""
    DONE = "done"
    """The task of a once has completed."""
    COMPLETED = "completed"
    CLEANED = "cleaned"
    RESTORED = "restored"
    UNFINISHED = "unfinished"
    """The function has reached its limit of steps. Repeat the call."""
