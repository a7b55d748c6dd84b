"""Answers "who has held this lock, for how long, and with which result?" for `koncli history` and the web UI.

The method pairs each grant in the object's events with its end, and adds the present holders whose grants Redis has
forgotten. Each *lease*, which is one granted lock or permit, is then matched with the *origins* of its pods: the
controller's records of their Job and result. So `granted load-x7k9q` at 1:00 and `released load-x7k9q` at 1:05 become a
lease of five minutes, of Job `load`, with the result of that pod.

A *hold* is a lease of a whole Job or pipeline run. A *key* is one of the independent copies of a keyed object.
"""

import math
import statistics
from collections import Counter
from dataclasses import dataclass
from functools import cached_property
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from konductor_core.errors import NotFound
from konductor_core.explain.past.activities import SPECIFIES, WAIT_ENDS
from konductor_core.explain.past.leases import LeaseLog, PastLease
from konductor_core.flows.protocol.gathering import gather, or_none
from konductor_core.flows.reading import origins
from konductor_core.flows.reading.lease_events import lease_events
from konductor_core.flows.reading.namespace_snapshots import KEYS_READ
from konductor_core.flows.reading.snapshots import PAGES_AT_ONCE, read_keys, read_permits
from konductor_core.models import SemaphoreStatus
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.guests import guest_of, holder_in
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind
from konductor_core.values.process import split_place
from konductor_core.values.results import FAILED, STOPPED, SUCCEEDED, Result

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Event, PermitStatus, SemaphoreSpec
    from konductor_core.models.permits import LockSpec
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.origins import Origin

__all__ = ["LeaseHistory", "LeaseUsers", "Percentiles", "lease_history", "read_lease_history"]

HOLDERS_READ: Final = 5_000
"""The most holders that are read of one object or key."""
SHUTDOWN_MS: Final = 60_000
"""A pod that ends later than this after its release has done other work, so its result is not that of the lease."""
CLOCKS_DIFFER_MS: Final = 2_000
"""The margin when a time of Redis is compared with a time of Kubernetes, which has whole seconds."""


class Percentiles(NamedTuple):
    """The median and the 95th percentile, by nearest rank, of the times of some leases."""

    leases: int
    median_ms: int
    p95_ms: int

    @classmethod
    def of(cls, times: Iterable[int | None]) -> Percentiles | None:
        """Return the percentiles of the times that are not None, or None if there are none."""
        known = sorted(ms for ms in times if ms is not None)
        if not known:
            return None
        p95_rank = math.ceil(len(known) * 95 / 100)
        return cls(len(known), round(statistics.median(known)), known[p95_rank - 1])


class _Limit(NamedTuple):
    """The number of permits of a key from some moment on. The key "" stands for the object itself."""

    since_ms: int
    key: str
    permits: int


class LeaseUsers(NamedTuple):
    """The pods that have held a lease, their Jobs and their run, as far as these were recorded."""

    pods: list[str]
    jobs: list[str]
    run: str


@dataclass(frozen=True)
class LeaseHistory:
    """The leases of one object that were held within a period, and their statistics."""

    ref: ObjectRef
    leases: Sequence[PastLease]
    """The leases, the oldest first."""
    start_ms: int
    """The start of the period, which ends at `now_ms`."""
    now_ms: int
    is_cut: bool
    """True if an earlier start was asked for, from which Redis no longer has the events."""
    full_ms: int
    """For how long all permits were in use; of a keyed object, those of at least one key."""
    measured_ms: int
    """The moment from which `full_ms` is counted."""
    origins: Mapping[str, Origin]

    @property
    def waited(self) -> Percentiles | None:
        """The waits before the grants."""
        return Percentiles.of(lease.waited_ms for lease in self.leases if lease.was_taken)

    @property
    def held(self) -> Percentiles | None:
        """The hold times of the leases that have ended."""
        return Percentiles.of(lease.held_ms for lease in self.leases)

    @property
    def full_share(self) -> float:
        """The share of the time in which all permits were in use, from 0 to 1."""
        return self.full_ms / max(1, self.now_ms - self.measured_ms)

    def held_so_far(self, lease: PastLease) -> int | None:
        """Return the hold time of a lease, also of one that has not ended."""
        return self.now_ms - lease.seen_ms if lease.end == "held" else lease.held_ms

    def work_of(self, lease: PastLease) -> LeaseUsers:
        """Return who has worked under a lease."""
        namespace = self.ref.namespace
        home = guest_of(lease.holder, namespace) or namespace
        pods = [lease.holder] if lease.holder in self.origins else []
        for place in lease.pods:
            pod = split_place(place).pod
            if pod:
                pods.append(holder_in(namespace, home, pod))
        known = [self.origins[pod] for pod in pods if pod in self.origins]
        jobs = [origin.name for origin in known if origin.kind == "Job"]
        run = next((origin.run for origin in known if origin.run), "")
        return LeaseUsers(list(dict.fromkeys(pods)), list(dict.fromkeys(jobs)), run)

    def result_of(self, lease: PastLease) -> Result:
        """Return the result of the work under a lease: that of its command or hold, else that of its pods."""
        if lease.end == "held" or not lease.was_taken:
            return Result()
        if lease.result:
            return lease.result
        result = self._result_of_pods(lease)
        hold = HoldEnd.of(lease.holder, self.ref.namespace)
        if hold is None or result.is_bad:
            return result
        # A hold may be cut short between two of its Jobs, so it has not succeeded just because its pods have.
        if lease.stop:
            return Result(STOPPED)
        # Only a hold that a Job ends has a UID.
        has_ended_with_job = hold.uid and lease.end in {"released", "reclaimed"}
        return result if has_ended_with_job else Result()

    def _result_of_pods(self, lease: PastLease) -> Result:
        """Return the worst result of a lease's pods. Of each Job or index, only the pod that ended last counts."""
        pods = [pod for pod in self.work_of(lease).pods if pod in self.origins]
        last_attempts = {}
        for pod in sorted(pods, key=lambda pod: self.origins[pod].ended_ms):
            last_attempts[self.origins[pod].work] = self._result_of_pod(pod, lease)
        # A failure comes first, because it is the reason for which other pods are stopped. A success needs all pods.
        for state in (FAILED, STOPPED, "", SUCCEEDED):
            for result in last_attempts.values():
                if result.state == state:
                    return result
        return Result()

    def _result_of_pod(self, pod: str, lease: PastLease) -> Result:
        """Return a pod's result if it says something about this lease, or else an empty result."""
        origin = self.origins[pod]
        ended_ms = lease.ended_ms or lease.seen_ms
        # Only a pod's last lease gets its result, as a program may finish many leases before it crashes. A pod that was
        # created after the lease's end is another one with the same name.
        if self._last_leases[pod, lease.key] is not lease or origin.created_ms > ended_ms + CLOCKS_DIFFER_MS:
            return Result()
        if self.ref._replace(key=lease.key).id in origin.released_early:
            return Result(SUCCEEDED)
        has_worked_on = lease.end == "released" and origin.ended_ms > ended_ms + SHUTDOWN_MS
        return Result() if has_worked_on else origin.result

    @cached_property
    def _last_leases(self) -> dict[tuple[str, str], PastLease]:
        """The last lease of each pod, by pod and key."""
        return {(pod, lease.key): lease for lease in self.leases for pod in self.work_of(lease).pods}


def read_lease_history(ref: ObjectRef, span_ms: int | None) -> Flow[LeaseHistory]:
    """Read the leases of an object, or of a key that may have expired. Raises `NotFound`, `Unavailable`."""
    kind = Kind(ref.kind)
    keys = ObjectKeys(ref.namespace, kind, ref.name)
    statuses = [(yield from read_permits(keys, HOLDERS_READ, 0))]
    is_keyed = statuses[0].spec.keyed
    keys_in_use = [ref.key] if ref.key else []
    if is_keyed and not ref.key:  # find the keys that may have holders now
        log = LeaseLog()
        for event in (yield from lease_events(keys, is_keyed=True)):
            log.play(event)
        busy = yield from read_keys(keys, KEYS_READ, items=0, pages_at_once=PAGES_AT_ONCE)
        keys_in_use = sorted({key for key, _ in log.open if key} | {status.key for status in busy.statuses})
    key_reads = [read_permits(ObjectKeys(ref.namespace, kind, ref.name, key), HOLDERS_READ, 0) for key in keys_in_use]
    key_statuses = yield from gather(or_none(read, NotFound) for read in key_reads)
    statuses += [status for status in key_statuses if status]
    # The events come last, because reading a status records the expiries that are due.
    events = yield from lease_events(ObjectKeys(ref.namespace, kind, ref.name, ref.key), is_keyed=is_keyed)
    now_ms = max(status.now_ms for status in statuses)
    pod_origins = yield from origins.read(ref.namespace)
    return lease_history(ref, statuses, events, pod_origins, now_ms, span_ms=span_ms)


def lease_history(
    ref: ObjectRef,
    statuses: Sequence[PermitStatus],
    events: Sequence[Event],
    pods: Mapping[str, Origin],
    now_ms: int,
    *,
    span_ms: int | None = None,
) -> LeaseHistory:
    """Return the leases of the last `span_ms`, or all. `statuses` are the object's, then those of its keys in use."""
    status = statuses[0]
    first_ms = now_ms
    if events:
        first_ms = events[0].at_ms
        now_ms = max(now_ms, events[-1].at_ms)
    asked_ms = 0 if span_ms is None else now_ms - span_ms
    start_ms = max(first_ms, asked_ms)
    is_cut = asked_ms < first_ms and not _is_whole(events)
    if ref.key or not status.spec.keyed:
        events = [event for event in events if event.key in {None, ref.key}]
        statuses = [status, *(other for other in statuses[1:] if other.key == ref.key)]
    leases = sorted(_leases(statuses, events), key=lambda lease: lease.granted_ms or 0)
    leases = [lease for lease in leases if lease.end == "held" or (lease.ended_ms or lease.seen_ms) >= asked_ms]
    limits = _limits(statuses, events)
    measured_ms = start_ms if status.spec.keyed else max(start_ms, limits[0].since_ms)
    full_ms = _full_time(leases, limits, measured_ms, now_ms)
    return LeaseHistory(ref, leases, start_ms, now_ms, is_cut, full_ms, measured_ms, pods)


def _is_whole(events: Iterable[Event]) -> bool:
    """Return whether the events go back to the object's creation. Waits for a missing object may come before that."""
    for event in events:
        if event.type != "queued" and event.type not in WAIT_ENDS:
            return event.type == "created"
    return False


def _leases(statuses: Sequence[PermitStatus], events: Iterable[Event]) -> list[PastLease]:
    """Return the leases of the events and of the statuses, which were read before the events."""
    window_ms = statuses[0].spec.window_ms if isinstance(statuses[0], SemaphoreStatus) else None
    log = LeaseLog(window_ms)
    leases: dict[PastLease, None] = {}
    for event in events:
        leases |= dict.fromkeys(log.play(event))
    if window_ms is not None:
        return list(leases)
    ended_leases = {(lease.key, lease.token) for lease in leases.keys() - log.open.values()}
    for status in statuses:
        for held in status.holders:
            if (status.key, held.token) not in ended_leases:
                leases[log.adopt(status.key, held)] = None
    # Some leases have no recorded end, and no status lists them. Count such a lease as held if the status may have
    # missed it: the status was read before the grant, or lists only some holders. Otherwise its end stays unknown.
    by_key = {status.key: status for status in statuses}
    for lease in log.open.values():
        status = by_key.get(lease.key, statuses[0])
        may_be_unlisted = lease.seen_ms >= status.now_ms or status.holders_total > len(status.holders)
        if lease.ended_ms is None and may_be_unlisted:
            lease.end = "held"
    return list(leases)


def _limits(statuses: Sequence[PermitStatus], events: Iterable[Event]) -> list[_Limit]:
    """Return each change of a limit. A key with no recorded limit counts as always having had its present one."""
    limits = []
    for event in events:
        if event.key and event.limit is not None:
            limits.append(_Limit(event.at_ms, event.key, event.limit))
        elif event.type in SPECIFIES and event.permits is not None and isinstance(statuses[0], SemaphoreStatus):
            limits.append(_Limit(event.at_ms, "", event.permits))
    recorded_keys = {limit.key for limit in limits}
    for status in statuses:
        spec = cast("LockSpec | SemaphoreSpec", status.spec)
        if status.key not in recorded_keys:
            limits.append(_Limit(0, status.key, spec.permits))
    return limits


def _full_time(leases: Iterable[PastLease], limits: Iterable[_Limit], start_ms: int, end_ms: int) -> int:
    """Return for how long at least one key had all its permits in use. A lease of unknown size counts as one permit."""
    # List each change as its time, its key, the change of the permits in use, and the new limit if there is one.
    steps: list[tuple[int, str, int, int | None]] = [(at_ms, key, 0, limit) for at_ms, key, limit in limits]
    for lease in leases:
        if lease.end == "unknown":
            continue
        previous_permits = 0
        assumed_grant = [(0, 1)] if lease.granted_ms is None else []
        for at_ms, permits in (*assumed_grant, *lease.sizes, (lease.ended_ms or end_ms, 0)):
            steps.append((at_ms, lease.key, permits - previous_permits, None))
            previous_permits = permits

    # Go through the changes in order, and add up the time in which any key is full.
    in_use: Counter[str] = Counter()
    capacity: dict[str, int] = {}
    full_keys: set[str] = set()
    total_ms = 0
    last_ms = start_ms
    for at_ms, key, change, limit in sorted(steps, key=itemgetter(0)):
        moment = min(max(at_ms, start_ms), end_ms)
        if full_keys:
            total_ms += moment - last_ms
        last_ms = moment
        in_use[key] += change
        if limit is not None:
            capacity[key] = limit
        default_capacity = capacity.get("", math.inf)
        if in_use[key] >= max(1, capacity.get(key, default_capacity)):
            full_keys.add(key)
        else:
            full_keys.discard(key)
    return total_ms
