"""Writes Kubernetes Events.

`EventWriter` turns the *history* of an object, the stream of its events in Redis, into Events on its custom resource.
`EventRecorder` writes the controller's own reports, such as what it did to a pod or Secret.

Each Event is written once: its name is derived from its content, so the API refuses a second one. The status of a
resource records how far its history was reported. Old history, whose Events may have expired, is not reported.
"""

import asyncio
import logging
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256
from itertools import groupby
from typing import TYPE_CHECKING, Any, Final, Literal

from konductor_core.controller.datastore.history import read_page
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.observability.token_bucket import TokenBucket
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import ApiError, Conflict, Forbidden, KubernetesClient, ObjectMissing, api_version
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.rule_flows.superseded import are_superseded
from konductor_core.values.durations import MINUTE, rfc3339, to_text
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.controller.datastore.history import HistoryPage
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import Resource
    from konductor_core.models import Event
    from konductor_core.models.objects import Status

__all__ = ["EventRecorder", "EventWriter"]

log = logging.getLogger(__name__)

type Severity = Literal["Normal", "Warning"]
NORMAL: Final = "Normal"
WARNING: Final = "Warning"

REASONS: Final[Mapping[str, tuple[str, Severity, str]]] = {
    "opened": ("Opened", NORMAL, "it is open: {permits} arrived"),
    "failed": ("Failed", WARNING, "it has failed: {detail}"),
    "reopened": ("Reopened", NORMAL, "it was reopened {detail}"),
    "expired": ("Expired", WARNING, "the lease of {holder} expired without a renewal"),
    "lost": ("Lost", WARNING, "the lease of {holder} was lost, as its holder reported"),
    "force-released": ("ForceReleased", WARNING, "the lease of {holder} was released by force, {detail}"),
    "restored": ("Restored", WARNING, "Redis had lost it, and it was restored from its status"),
    "reclaimed": ("Reclaimed", NORMAL, "the lease of {holder} was released: {detail}"),
    "superseded": ("Superseded", NORMAL, "the holder {holder} was superseded by {detail}"),
    "overdue": ("MaxHoldExceeded", WARNING, "the holder {holder} has exceeded the maxHold of {detail}, and must stop"),
}
"""Reason, severity and text for each reported type of history event. A text must not begin with a name, because its
first letter is capitalized."""

REASONS_OF_GATES: Final[Mapping[str, tuple[str, Severity, str]]] = {
    **REASONS,
    "opened": ("Opened", NORMAL, "{detail}: it is open"),
    "closed": ("Closed", NORMAL, "{detail}: it is closed"),
}

OLDEST: Final = 30 * MINUTE
"""The age in ms beyond which history is not reported. Clusters keep Events for an hour."""
ONE_BY_ONE: Final = 3
"""More events of one type than this are reported as one Event with a count."""
BURST: Final = 20
"""How many Events one object may get at once."""
REFILL: Final = 15.0
"""After a burst, an object gets one Event in this many seconds. The history in between is reported together."""
NAMESPACE_BURST: Final = 500
"""How many Events one namespace may get at once. Its objects share one such limit, and the other reports another."""
NAMESPACE_REFILL: Final = 1.0
"""After a burst, a namespace gets one Event in this many seconds."""
EMIT_TIMEOUT_SECONDS: Final = 10.0
"""How long a step waits for its own Event. With all its retries, a call that hangs would outlast the limit of a work
queue, and the step after the Event would never be taken."""


class _Writer:
    """Creates Events, and counts them against their namespace's rate limit. `instance` is this replica's name."""

    def __init__(self, api: KubernetesClient, instance: str) -> None:
        self._api = api
        self._instance = instance
        self._namespace_budgets: defaultdict[str, TokenBucket] = defaultdict(
            lambda: TokenBucket(NAMESPACE_BURST, 1 / NAMESPACE_REFILL)
        )

    async def _create(
        self,
        about: ObjectRef,
        uid: str,
        reason: tuple[str, Severity],
        message: str,
        moments: tuple[int, int],
        *,
        identity: str,
        count: int = 1,
    ) -> None:
        """Create an Event about an object, unless one with the same `identity` exists.

        `reason` is the Event's reason and its type. `moments` are the times in ms of the first and last occurrence.
        """
        self._namespace_budgets[about.namespace].use()
        reason_name, severity = reason
        first_ms, last_ms = moments
        name = f"{about.name[:230]}.{sha256(identity.encode()).hexdigest()[:16]}"
        body: dict[str, Any] = {
            "involvedObject": {
                "apiVersion": api_version(about.kind),
                "kind": about.kind,
                "namespace": about.namespace,
                "name": about.name,
                "uid": uid,
            },
            "reason": reason_name,
            "type": severity,
            "message": message[:1_000],
            "count": count,
            "firstTimestamp": rfc3339(first_ms),
            "lastTimestamp": rfc3339(last_ms),
            "source": {"component": CONTROLLER, "host": self._instance},
            "reportingComponent": CONTROLLER,
            "reportingInstance": self._instance,
        }
        try:
            await self._api.create(ObjectRef("Event", about.namespace, name), body)
        except Conflict:
            log.debug("%s: the Event %s exists already", about, name)


class EventRecorder(_Writer):
    """Reports to the users who own a pod, Secret or resource, in an Event and in the log. Needs no Redis."""

    async def emit(
        self,
        about: ObjectRef,
        uid: str,
        reason: str,
        message: str,
        *,
        identity: str = "",
        is_normal: bool = False,
    ) -> None:
        """Write an Event about an object, and log the message. If the Event cannot be written, only the log has it.

        Calls with the same object, reason and `identity` create one Event. The default identity is the message. If the
        namespace is over its rate limit, the message is only logged, at the level `debug`. With `is_normal`, the report
        needs no action, and the Event is no warning.
        """
        if self._namespace_budgets[about.namespace].left < 1:
            log.debug("%s: %s", about, message)
            return
        log.log(logging.INFO if is_normal else logging.WARNING, "%s: %s", about, message)
        severity: Severity = NORMAL if is_normal else WARNING
        now_ms = wall_clock_ms()
        identity = f"{about.kind} {uid} {reason} {identity or message}"
        try:
            async with asyncio.timeout(EMIT_TIMEOUT_SECONDS):
                await self._create(about, uid, (reason, severity), message, (now_ms, now_ms), identity=identity)
        except (ApiError, TimeoutError) as error:
            log.debug("%s: cannot write an Event: %r", about, error)


@dataclass(slots=True)
class _EventCursor:
    """How far the history of one resource's object was reported, and the object's rate limit for Events."""

    ref: ObjectRef
    uid: str
    """The UID of the resource. A new resource of the same name gets a new cursor."""
    reported: str
    """The stream ID of the last history event that was reported. Empty before the first."""
    token_bucket: TokenBucket
    oldest_ms: int = 0
    """History from before this time is not reported: it is too old, or of an earlier object of the same name."""
    unfinished_count: int | None = None
    """The number of history events in a page whose report was interrupted. The retry must not take more: its Event
    would have the name of one that may exist already, and the API would refuse it with the further events.
    """

    def reportable(self, page: HistoryPage) -> list[Event]:
        """Return the recent events of a page whose type is worth an Event."""
        reasons = _reasons_for(self.ref)
        return [event for event in page.events if event.type in reasons and event.at_ms >= self.oldest_ms]


class EventWriter(_Writer):
    """Reports the history of objects as Events on their custom resources.

    It has a work queue of its own, so that a slow or refused Event delays no reconciliation.
    """

    def __init__(self, api: KubernetesClient, store: RedisStore, instance: str) -> None:
        super().__init__(api, instance)
        self._store = store
        self._cursors: dict[ObjectRef, _EventCursor] = {}
        self._queue = object_queue(self._report_history, workers=4)
        self.run = self._queue.run

    def cursor(self, resource: Resource) -> dict[str, str]:
        """Return the field that records in a resource's status how far its history was reported."""
        reported = self._cursor_of(resource).reported
        return {"observedEvent": reported} if reported else {}

    def forget(self, ref: ObjectRef) -> None:
        """Remove the cursor of a deleted object."""
        self._cursors.pop(ref, None)

    def note(self, resource: Resource, status: Status, page: HistoryPage) -> None:
        """Have an object's history reported, given its snapshot `status` and the page that was just read of it."""
        cursor = self._cursor_of(resource)
        cursor.oldest_ms = max(cursor.oldest_ms, status.now_ms - OLDEST)
        is_first_page = not page.after_id
        if is_first_page:  # skip the history from before the object's creation
            cursor.oldest_ms = max(cursor.oldest_ms, status.created_ms)
        has_backlog = cursor.reported != page.after_id
        if has_backlog or cursor.reportable(page):
            self._queue.add(resource.key)
        else:  # most history is grants and releases, which need no second read
            cursor.reported = page.last_id

    def _cursor_of(self, resource: Resource) -> _EventCursor:
        """Return a resource's cursor. A new cursor starts at the `observedEvent` in the resource's status."""
        cursor = self._cursors.get(resource.key)
        if cursor is None or cursor.uid != resource.uid:
            cursor = _EventCursor(resource.key, resource.uid, resource.observed_event, TokenBucket(BURST, 1 / REFILL))
            self._cursors[resource.key] = cursor
        return cursor

    async def _report_history(self, ref: ObjectRef) -> float | None:
        """Report a page of history; return the seconds until the rest may be reported, or None if nothing is left."""
        cursor = self._cursors.get(ref)
        if cursor is None:
            return None
        if cursor.token_bucket.left < 1:
            return REFILL
        page = await read_page(self._store, ref, cursor.reported)
        has_more = page.is_full or cursor.unfinished_count is not None
        page = page._replace(events=page.events[: cursor.unfinished_count])
        cursor.unfinished_count = len(page.events)
        reportable = sorted(cursor.reportable(page), key=_event_type)
        for _, group in groupby(reportable, key=_event_type):
            for batch in _batches(list(group)):
                if self._namespace_budgets[ref.namespace].left < 1:
                    return REFILL  # the retry repeats no Event, because the API refuses a second of one name
                cursor.token_bucket.use()
                if not await self._write_event(cursor, batch):
                    return None
        cursor.reported = page.last_id
        cursor.unfinished_count = None
        return 0.0 if has_more else None

    async def _write_event(self, cursor: _EventCursor, events: Sequence[Event]) -> bool:
        """Write one Event for history events of the same type. Return False if the namespace takes no Events."""
        ref = cursor.ref
        first, last = events[0], events[-1]
        reason, severity, text = _reasons_for(ref)[first.type]
        if first.type == "failed":
            # No warning is needed if the only cause is *superseded* work, which a mutex's `onConflict` has cancelled.
            failed_ids = {ref._replace(key=event.key or "").id for event in events}
            if await self._store.run(are_superseded(ref.namespace, failed_ids)):
                severity = NORMAL
        try:
            await self._create(
                ref,
                cursor.uid,
                (reason, severity),
                _message(text, events),
                (first.at_ms, last.at_ms),
                identity=f"{cursor.uid} {first.type} {first.id}",
                count=len(events),
            )
        except (ObjectMissing, Forbidden) as error:
            log.debug("%s: cannot write an Event: %s", ref, error)
            return False
        return True


def _reasons_for(ref: ObjectRef) -> Mapping[str, tuple[str, Severity, str]]:
    return REASONS_OF_GATES if ref.kind == Kind.GATE else REASONS


def _event_type(event: Event) -> str:
    return event.type


def _batches(events: list[Event]) -> list[list[Event]]:
    """Split history events into batches of one Event each: single events if they are few, else one batch of all."""
    return [[event] for event in events] if len(events) <= ONE_BY_ONE else [events]


def _message(text: str, events: Sequence[Event]) -> str:
    """Return the message for one or several history events of the same type. `text` is a template from `REASONS`."""
    first_event = events[0]
    detail = first_event.detail or ""
    if first_event.type == "overdue":
        with suppress(ValueError):  # users may write anything in their namespace
            detail = to_text(int(detail))
    description = f"key {first_event.key}: " if first_event.key else ""
    description += text.format(holder=first_event.holder or "", permits=first_event.permits, detail=detail)
    if len(events) == 1:
        return description[:1].upper() + description[1:] + "."

    # Describe the first event, name the keys or holders of two more, and count the rest.
    names = [name for event in events if (name := event.key or event.holder)]
    sentence = f"{len(events)} times: {description}"
    other_count = len(names) - 1
    if other_count > 0:
        sentence += f"; also of {', '.join(names[1:3])}"
    if other_count > 2:
        sentence += f" and {other_count - 2} more"
    return sentence[:999] + "."
