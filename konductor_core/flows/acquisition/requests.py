"""A request for permits, the calls that make and cancel it, and the reply."""

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.errors import Denied, InvalidInput, NotFound, WaitTimeout
from konductor_core.flows.protocol.named_fields import to_record, to_words
from konductor_core.flows.protocol.steps import REPORTED, Call, Lane
from konductor_core.flows.protocol.waiting import CLEANUP_TIMEOUT
from konductor_core.storage import keys
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values.identity import Kind
from konductor_core.values.members import REPEATING_SCRIPT, JobStamp, PodRole, Sharing, member_name
from konductor_core.values.process import Owner, new_request_id

if TYPE_CHECKING:
    from konductor_core.models.pauses import SlotPause
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["AcquireReply", "AcquireRequest"]

ACQUIRE: Final = FUNCTIONS["permit_acquire"]
CANCEL: Final = FUNCTIONS["permit_cancel"]

OWN_TTL: Final = -1
"""In place of a TTL: use the object's own, which must not be endless."""

OWN_TTL_OR_ENDLESS: Final = -2
"""In place of a TTL: use the object's own, which may be endless, because the lease ends with the holder's pod."""


class AcquireRequest:
    """One request for permits of one or more objects of a namespace, all or nothing.

    It builds the arguments of `lua/permit_acquire.lua` once, because a waiter sends them many times.

    - `permits` has the number for each of the `objects`.
    - With `endless`, the object's own TTL may be endless.
    - `request` is the request's ID, by default a new one. `began` is the start of its wait, by the boot clock.
    - With a `client`, the request is a member of the lease by itself. Without one, it acts for its pod or host.
    - `sharing` says which other clients of the same holder *give way*: they lose their share of the lease to it.
    - `job` has the identity and the age of the pod's Job, by which a mutex's `onConflict` compares requests.
    - With `is_hold`, the leases are a *hold*: they belong to a whole Job or pipeline run, and outlast their members.
      The pod has a `role` in that hold.
    """

    __slots__ = (
        "_others",
        "_tail",
        "began",
        "claims",
        "client",
        "head",
        "holder",
        "is_election",
        "is_waiting",
        "job",
        "key",
        "member",
        "objects",
        "permits",
        "request",
        "sharing",
    )

    def __init__(  # noqa: PLR0917 - keywords make the call of a class slow, and each acquire calls this one
        self,
        objects: tuple[ObjectKeys, ...],
        permits: tuple[int, ...],
        holder: str,
        owner: Owner,
        ttl_ms: int | None = None,
        endless: bool = False,  # noqa: FBT001, FBT002 - as above
        priority: int = 0,
        request: str = "",
        began: float = 0.0,
        client: str = "",
        job: JobStamp = JobStamp(),  # noqa: B008 - immutable
        is_hold: bool = False,  # noqa: FBT001, FBT002 - as above
        role: PodRole = PodRole(),  # noqa: B008 - immutable
        sharing: Sharing | None = None,
    ) -> None:
        self.objects = objects
        self.permits = permits
        self.holder, self.job = holder, job
        # The caller sets `claims` if it may begin with an unconfirmed grant, because a thread or task will confirm it.
        # `is_waiting` becomes true once Redis has queued the request.
        # `is_election` is for the controller's leader, whose grant counts even if Redis has evicted keys.
        self.claims = self.is_waiting = self.is_election = False
        self.member = member_name(owner, client)
        self.request = request or new_request_id()
        self.began, self.client, self.sharing = began, client, sharing
        self.key = objects[0].meta
        self.head = (self.request, holder)
        own_ttl = OWN_TTL_OR_ENDLESS if endless else OWN_TTL
        ttl = own_ttl if ttl_ms is None else ttl_ms
        self._others: tuple[str, ...] = ()
        # The arguments after the mode: the fixed ones, the further objects with their permits, and named options.
        self._tail: tuple[str | int, ...] = (priority, ttl, owner.place, owner.uid, owner.node, permits[0])
        if len(objects) > 1:
            self._others = tuple([other.id for other in objects[1:]])
            self._tail += tuple([part for pair in zip(self._others, permits[1:], strict=True) for part in pair])
        if owner.installation:
            self._tail += ("installation", owner.installation)
        if client:
            self._tail += ("client", client)
        if job.uid and any(target.kind is Kind.MUTEX for target in objects):
            self._tail += ("work", job.uid) if job.time_ms is None else ("work", job.uid, "time", job.time_ms)
            if job.is_final:
                self._tail += ("final", 1)
        if is_hold:
            self._tail += ("hold", job.rerun_ms, *to_words(role.options))

    @property
    def lists(self) -> tuple[str, ...]:
        """The lists on which the waiter blocks: its own, and those that any waiter of an object may pop."""
        return (keys.wake(self.objects[0].namespace, self.request), *[target.guard for target in self.objects])

    @property
    def what(self) -> str:
        """The objects' names for messages: `semaphore/x`, or several with commas."""
        return ", ".join(target.id for target in self.objects)

    def named(self, name: str) -> ObjectKeys:
        """Return the keys of the object that a reply names."""
        return next(target for target in self.objects if target.id == name)

    def keep_permits(self) -> None:
        """Keep the request from shrinking a lease that its client holds: other `with` blocks rely on those permits."""
        if self.client:
            self._tail += ("block", 1)

    def succeed(self, clients: str) -> None:
        """Make this request the successor of those of the holder's other clients that give way to it.

        `clients` has one name on each line. Each later call names the chosen ones to Redis as `ended`.
        """
        ended = [client for client in clients.split("\n") if self.sharing and self.sharing.gives_way(client)]
        self._tail += ("ended", "\n".join(ended))

    def call(self, mode: str, seconds: float = math.inf, lane: Lane = Lane.JOINING) -> Call:
        """Return the call that queues, sends a heartbeat, or confirms a grant. `mode` is try, wait or must-exist."""
        return Call(ACQUIRE, self.key, (*self.head, mode, *self._tail), REPORTED, seconds, lane)

    def cancel(self, reason: str) -> Call:
        """Return the call that leaves every queue and releases what was granted."""
        is_own_member = self.client and not self.client.startswith(REPEATING_SCRIPT)  # no earlier acquire relies on it
        member = ("member", self.member) if is_own_member else ()
        return Call(
            CANCEL, self.key, (*self.head, reason, *self._others, *member), seconds=CLEANUP_TIMEOUT, lane=Lane.LEAVING
        )

    def undo(self, error: BaseException) -> Call | None:
        """Return the call that cancels the request after an exception, unless Redis has refused the request."""
        if isinstance(error, (Denied, NotFound, InvalidInput)) and not self.is_waiting:
            return None
        return self.cancel("timeout" if isinstance(error, WaitTimeout) else "cancelled")


class AcquireReply(NamedTuple):
    """The reply to an acquire, without the leases of a grant. The Redis Function sends each field under this name."""

    code: str
    next_change_ms: int
    object: str = ""
    """The object that has decided. The other fields are of this object."""
    position: int = 0
    waiting: int = 0
    in_use: int = 0
    permits: int = 0
    now_ms: str = ""
    """The server's time of a reply to a waiter."""
    retry_after_ms: int = -1
    """Of a refused try: the time until its windows have room and its pauses have ended; -1 if that is not known."""
    share: int = 0
    """The permits that the holder's namespace uses."""
    cap: int = 0
    """The object's `maxPerNamespace`, or 0 if it has none."""
    winner: str = ""
    """The holder that has superseded the request."""
    pause: str = ""
    """The pause of the object, as it is stored."""
    inherits_pause: int = 0
    """1 if the object is a key, and that pause is of all keys."""
    paused_slots: str = ""
    """The pauses of its slots, as they are stored."""
    must_ask: int = 0
    """1 if a renewal cannot confirm a grant of this request, so that the request must be sent again."""
    clients: str = ""
    """Of the code `held`: the other clients that hold under this name, one on each line."""
    overtaken_by: str = ""
    """Of the code `lost`: the holder that has had the object since the request's hold."""
    predecessor: str = ""
    """Of the code `probing`: the pod that still does the same work in the request's hold."""
    overdue: int = 0
    """1 if the request's holder still has a lease that has exceeded `maxHold`."""
    own_hold: str = ""
    """The holder of a hold that has the object, if the request comes from one of its pods under another name."""
    held_by: str = ""
    """Of a pod's queued request: the holders with commas between them, unless there are more than three."""
    sent: float = 0.0
    """The moment of the boot clock just before the request was sent."""

    @classmethod
    def parse(cls, words: list[Any], sent: float = 0.0) -> AcquireReply:
        """Return a reply that is no grant."""
        return cls(words[0], words[1], sent=sent, **to_record(words, 2))

    def describe(self) -> str:
        """Return the progress of a queued request."""
        if self.paused:
            return f"{self.object} is {self.paused}, position {self.position} in the queue"
        holders = f" (held by {self.held_by})" if self.held_by and not self.own_hold else ""
        # For a mutex or Lease, `usage` is "it is held", and this completes that sentence.
        if holders and self.object.partition("/")[0] in {Kind.MUTEX.key, Kind.LEASE.key}:
            holders = f" by {self.held_by}"
        return f"position {self.position} in the queue, {self.usage}{holders}"

    @property
    def paused(self) -> str:
        """The description of the object's pause, such as `paused for another 12s`. Empty if it is not paused."""
        if self.pause:
            from konductor_core.models.pauses import Pause  # slow to import

            with suppress(ValueError):  # users may write anything in their namespace
                return Pause.parse(self.pause).describe(int(self.now_ms))
        return "paused (0 permits)" if self.permits == 0 else ""

    @property
    def slot_pauses(self) -> tuple[SlotPause, ...]:
        """The pauses of the object's slots."""
        if self.paused_slots:
            from konductor_core.models.pauses import SlotPause  # slow to import

            with suppress(ValueError):
                return SlotPause.parse_lines(self.paused_slots)
        return ()

    @property
    def usage(self) -> str:
        """The usage of the object, in the words of its kind."""
        if self.predecessor:
            return f"pod {self.predecessor}, an earlier attempt in the same hold, has not ended yet"
        if self.overdue:
            return "an earlier lease of this holder has exceeded maxHold, and has not ended yet"
        if self.own_hold:
            return (
                f"this pod's own hold {self.own_hold} has it, and keeps it until this pod has ended: "
                "the pod need not acquire it again"
            )
        kind = self.object.partition("/")[0]
        if kind == Kind.ONCE.key:
            return "it is running" if self.in_use else "it is not running"
        if kind == Kind.SEMAPHORE.key:
            share = f", {self.share}/{self.cap} by this namespace" if self.cap else ""
            usage = f"{self.in_use}/{self.permits} permits in use{share}"
            if pauses := self.slot_pauses:
                from konductor_core.models.pauses import describe_slots

                usage += f", {describe_slots(pauses, int(self.now_ms))}"
            return usage
        if kind == Kind.RWMUTEX.key and self.in_use:
            return "1 writing" if self.in_use == self.permits else f"{self.in_use} reading"
        return "it is held" if self.in_use else "it is free"
