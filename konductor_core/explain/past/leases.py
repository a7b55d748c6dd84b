"""Pairs the grants in an object's events with their ends, to make one record for each lease. Does no I/O.

A *lease* is any granted lock or permit. The events `queued a` at 1:00, `granted a` at 1:02 and `released a` at 1:05
give one lease, with a wait of two minutes and a hold time of three. A *hold* is a lease of a whole Job or pipeline run.

Unlike `activities`, this takes events one at a time and needs no snapshot of the namespace, so the controller can
follow an object with it.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from konductor_core.explain.past.activities import LEASE_ENDS, WAIT_ENDS, ended_at
from konductor_core.values.programs import program_of
from konductor_core.values.results import FAILED, STOPPED, SUCCEEDED, Result

if TYPE_CHECKING:
    from konductor_core.models import Event, Holder

__all__ = ["LeaseLog", "PastLease"]

_RESULT_OF_ONCE: Final = {"completed": Result(SUCCEEDED), "failed": Result(FAILED)}
"""The result of a Once's lease, by the type of the event that ends it. A *Once* lets one holder at a time try a task,
until one has completed it."""
_RESULT_OF_HOLD: Final = {
    "Opened": Result(SUCCEEDED),
    "Failed": Result(FAILED, reason="its barrier has failed"),
    "Deleted": Result(STOPPED, reason="its barrier was deleted"),
}
"""The result of a hold, by the detail of its `hold-ended` event."""


@dataclass(slots=True, eq=False)
class PastLease:
    """One lease. A time is None if the events do not have it."""

    holder: str
    key: str
    """The key of a keyed object, or ""."""
    seen_ms: int
    """The first moment at which the lease is known to have existed."""
    token: int | None = None
    """The fencing token, which tells the leases of one holder apart."""
    granted_ms: int | None = None
    waited_ms: int | None = None
    ended_ms: int | None = None
    end: str = "unknown"
    """The type of the event that ended it, or `held`, `unknown`, or `started` for a semaphore with a window."""
    detail: str = ""
    stop: Event | None = None
    """The event that asked the holder to stop: `superseded` or `overdue`."""
    slots: tuple[str, ...] = ()
    sizes: list[tuple[int, int]] = field(default_factory=list)
    """The time of the grant and of each resize, with the number of permits from then on."""
    pods: list[str] = field(default_factory=list)
    process: str = ""
    """Outside pods, the process that still has the lease."""
    result: Result | None = None
    """The result of the work, if the events have it."""

    @property
    def shown(self) -> str:
        """The name for people: the pod or process if the holder was generated, else the holder."""
        return program_of(self.holder, self.pods, self.process)

    @property
    def permits(self) -> int | None:
        """The most permits that it has had."""
        return max((permits for _, permits in self.sizes), default=None)

    @property
    def outcome(self) -> str:
        """How it ended. The reason for which a holder was stopped says more than the release that followed."""
        return self.stop.type if self.stop and self.end != "held" else self.end

    @property
    def was_taken(self) -> bool:
        """False if its waiter had died or given up, and never used the grant."""
        return self.end not in {"lapsed", "returned"}

    @property
    def held_ms(self) -> int | None:
        """The time from grant to end, if both are known and somebody has held it."""
        if self.granted_ms is None or self.ended_ms is None or self.end == "started" or not self.was_taken:
            return None
        return self.ended_ms - self.granted_ms if self.ended_ms >= self.granted_ms else None


class LeaseLog:
    """Replays the events of an object, or of all its keys. `window_ms` is that of a semaphore that limits starts.

    Any order of events is accepted, because users with access to Redis can write any history.
    """

    def __init__(self, window_ms: int | None = None) -> None:
        self.open: dict[tuple[str, str], PastLease] = {}
        """The leases that may still be held, by key and holder."""
        self._window_ms = window_ms
        self._queued: dict[str, int] = {}
        """When each waiter joined the queue."""

    def play(self, event: Event) -> list[PastLease]:
        """Return the leases that the event has begun, changed or ended."""
        if not event.holder:
            return self._end_all(event) if event.type in {"reset", "deleted", "replaced"} else []
        if event.type == "queued":
            self._queued.setdefault(event.holder, event.at_ms)
        elif event.type in WAIT_ENDS or (event.type == "superseded" and not event.token):  # a waiter has no token
            self._queued.pop(event.holder, None)
        elif event.type == "granted":
            return [self._grant(event, event.holder)]
        elif event.type in LEASE_ENDS:
            return [self._end(event, event.holder)]
        elif event.token and event.type in {"resized", "joined", "superseded", "overdue", "hold-ended"}:
            return [self._change(event, event.holder)]
        return []

    def adopt(self, key: str, held: Holder) -> PastLease:
        """Return the record of a lease that is held now, completed from its entry in the object's status."""
        lease = self._find(key, held.holder, held.token, held.since_ms)
        if lease.granted_ms is None:
            lease.granted_ms = lease.seen_ms = held.since_ms
            lease.slots = held.slots
            lease.sizes = [(held.since_ms, held.permits)]
        lease.pods = list(dict.fromkeys([*lease.pods, *(user.pod for user in held.users if user.pod)]))
        lease.process = held.process
        lease.end, lease.ended_ms, lease.detail = "held", None, ""
        return lease

    def trim(self, limit: int) -> None:
        """Forget the oldest leases and waits beyond a limit. If their ends were missed, they would stay for ever."""
        for name in list(self.open)[:-limit]:
            del self.open[name]
        for holder in list(self._queued)[:-limit]:
            del self._queued[holder]

    def _find(self, key: str, holder: str, token: int | None, at_ms: int) -> PastLease:
        """Return the holder's lease, or a new record if the events lack its grant."""
        lease = self.open.get((key, holder))
        if lease is None or (token and token != lease.token):
            lease = self.open[key, holder] = PastLease(holder, key, at_ms, token)
        return lease

    def _grant(self, event: Event, holder: str) -> PastLease:
        """Begin a lease with its `granted` event, and return it."""
        lease = PastLease(holder, event.key or "", event.at_ms, event.token, event.at_ms, slots=event.slots)
        # Up to stored format 4, the event of a grant has no `waited_ms`. The wait then counts from `queued`.
        queued_ms = self._queued.pop(holder, event.at_ms)
        lease.waited_ms = event.at_ms - queued_ms if event.waited_ms is None else event.waited_ms
        lease.sizes.append((event.at_ms, event.permits or 1))
        if event.pod:
            lease.pods.append(event.pod)
        # A semaphore with a window limits starts, such as ten per minute. Its permit comes back when the window has
        # passed, so the end is known already. Only a wait that the grant itself records counts here.
        if self._window_ms is not None:
            lease.end = "started"
            lease.ended_ms = event.at_ms + self._window_ms
            lease.waited_ms = event.waited_ms or 0
        self.open[lease.key, holder] = lease
        return lease

    def _change(self, event: Event, holder: str) -> PastLease:
        """Apply an event that changes a lease without ending it, and return the lease."""
        lease = self._find(event.key or "", holder, event.token, event.at_ms)
        if event.type == "resized":
            lease.sizes.append((event.at_ms, event.permits or 1))
        elif event.type == "hold-ended":
            lease.result = _RESULT_OF_HOLD.get(event.detail or "")
        elif event.type != "joined":  # `superseded` or `overdue`
            lease.stop = lease.stop or event
        elif event.detail and event.detail not in lease.pods:  # the detail of `joined` is the pod
            lease.pods.append(event.detail)
            lease.result = None  # a rerun may continue a failed hold under the same lease
        return lease

    def _end(self, event: Event, holder: str) -> PastLease:
        """End a holder's lease with an event of `LEASE_ENDS`, and return the lease."""
        # A grant has `lapsed` if its waiter never confirmed it. A semaphore with a window names the request in that
        # event, as `HOLDER#REQUEST`, but the lease is recorded here under `HOLDER`.
        if self._window_ms is not None and event.type == "lapsed":
            holder = holder.rpartition("#")[0] or holder
        lease = self._find(event.key or "", holder, event.token, ended_at(event))
        del self.open[lease.key, holder]
        lease.end, lease.ended_ms = event.type, ended_at(event)
        if lease.result is None:  # a hold's own result counts, not the exit code of its last command
            lease.result = Result(event.result, event.exit_code) if event.result else _RESULT_OF_ONCE.get(event.type)
        # These details are no explanation: `expired` and `lapsed` carry the time of expiry, `completed` a Once's value.
        lease.detail = "" if event.type in {"expired", "lapsed", "completed"} else event.detail or ""
        return lease

    def _end_all(self, event: Event) -> list[PastLease]:
        """End the leases of a key or of the whole object, and return them.

        Only a reset is final. After a deletion or replacement they stay in `open`, as the next object may take them
        over.
        """
        if event.type == "deleted":
            self._queued.clear()
        ended = []
        for name, lease in list(self.open.items()):
            if event.key not in {None, lease.key}:
                continue
            if lease.ended_ms is None:
                lease.end, lease.ended_ms, lease.detail = event.type, event.at_ms, event.detail or ""
                ended.append(lease)
            if event.type == "reset":
                del self.open[name]
        return ended
