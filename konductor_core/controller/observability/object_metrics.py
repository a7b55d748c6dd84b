"""Metrics of objects, from their latest snapshots. The number of labels is bounded."""

from __future__ import annotations

from collections import Counter as Tally
from heapq import nlargest
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from konductor_core.controller.observability.hold_times import HoldTimeRecorder
from konductor_core.models import (
    SPECS,
    BarrierStatus,
    GateStatus,
    LeaseStatus,
    NamespaceUse,
    OnceStatus,
    PermitStatus,
    SemaphoreStatus,
    WaitGroupStatus,
)
from konductor_core.storage.keys import keys_limit
from konductor_core.values.amounts import LEASED
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.controller.observability.stalls import StallDetector
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["OBJECT", "ObjectMetrics"]

LABELS: Final = ("namespace", "name")
OBJECT: Final = ("kind", *LABELS)
"""Labels of a metric that several kinds share."""

NAMESPACES_SHOWN: Final = 20
OTHERS: Final = "_other"
"""Holders name their namespaces themselves. So an object has series for the busiest only, and the sum of the others."""

_LEASED: Final = (*LEASED, Kind.ONCE)
_LEASED_GAUGES: Final = {
    "holders": "Leases that are held.",
    "waiting": "Queued requests.",
    "longest_wait_seconds": "Longest wait of a request so far, including those that still wait.",
}
_LEASED_COUNTERS: Final = {
    "grants": "Grants since the object was created.",
    "refusals": "Refused requests.",
    "expiries": "Expired leases.",
    "timeouts": "Requests that timed out in the queue.",
    "renewals": "Renewals of leases.",
}
_GAUGES: Final = {
    "semaphore_permits": "Permits of a semaphore.",
    "semaphore_in_use": "Permits that are in use.",
    "semaphore_max_per_namespace": "The most permits that one namespace may use.",
    **{f"{kind.key}_{name}": text for kind in _LEASED for name, text in _LEASED_GAUGES.items()},
    "barrier_expected": "Arrivals that a barrier expects.",
    "barrier_needed": "Arrivals that open the barrier: its quorum if it has one.",
    "barrier_arrived": "Arrivals so far.",
    "barrier_waiting": "Waiters of the barrier.",
    "barrier_open": "1 if the barrier is open.",
    "barrier_failed": "1 if the barrier has failed, unless superseded work is the only cause.",
    "once_done": "1 if the work is done.",
    "once_listening": "Waiters that do not want to run the work themselves.",
    "waitgroup_counter": "Members of a wait group that are not done.",
    "waitgroup_waiting": "Waiters of the wait group.",
    "gate_conditions": "Conditions of a gate.",
    "gate_met": "Conditions that were met in the last evaluation, or when the gate opened or failed.",
    "gate_waiting": "Waiters of the gate.",
    "gate_open": "1 if the gate is open, by its conditions or manually.",
    "gate_failed": "1 if the gate has failed, unless superseded work is the only cause.",
    "gate_by_hand": "1 if the gate was opened or closed manually.",
}
_BY_NAMESPACE: Final = {
    f"{kind.key}_namespace_{name}": (
        f"{text} of a shared or capped object, by holder_namespace: the {NAMESPACES_SHOWN} busiest, and the rest as "
        f"{OTHERS}. Idle namespaces and keys have no series."
    )
    for kind in _LEASED
    for name, text in (("in_use", "Used permits or leases"), ("waiting", "Queued requests"))
}
_COUNTERS: Final = {
    **{f"{kind.key}_{name}": text for kind in _LEASED for name, text in _LEASED_COUNTERS.items()},
    **{f"{kind.key}_waited_seconds": "Total time that requests have waited." for kind in _LEASED},
    "lease_transitions": "Changes of the holder of a lease.",
    "once_failures": "Failed runs.",
    "barrier_repeats": "Repeated arrivals, which do not count.",
    "waitgroup_added": "Members added since the object was created.",
}


def _values(status: Status) -> dict[str, float]:
    """Return the metrics of a snapshot by their names without the prefix."""
    match status:
        case SemaphoreStatus():
            cap = {"semaphore_max_per_namespace": most} if (most := status.spec.max_per_namespace) else {}
            return {
                "semaphore_permits": status.spec.permits,
                "semaphore_in_use": status.in_use,
                **cap,
                **_leased(status),
            }
        case LeaseStatus():
            return {"lease_transitions": status.transitions, **_leased(status)}
        case OnceStatus():
            done = {"once_done": status.phase == "Done", "once_listening": status.listening}
            return {**done, "once_failures": status.failures, **_leased(status)}
        case PermitStatus():
            return _leased(status)
        case BarrierStatus():
            return {
                "barrier_expected": status.spec.expected,
                "barrier_needed": status.spec.needed,
                "barrier_arrived": status.arrived,
                "barrier_waiting": status.waiting,
                "barrier_open": status.phase == "Open",
                "barrier_failed": status.phase == "Failed" and not status.is_superseded,
                "barrier_repeats": status.counters.get("repeats", 0),
            }
        case WaitGroupStatus():
            return {
                "waitgroup_counter": status.counter,
                "waitgroup_waiting": status.waiting,
                "waitgroup_added": status.added,
            }
        case GateStatus():
            return {
                "gate_conditions": status.total,
                "gate_met": status.met,
                "gate_waiting": status.waiting,
                "gate_open": status.phase == "Open",
                "gate_failed": status.phase == "Failed" and not status.is_superseded,
                "gate_by_hand": status.override is not None,
            }
        case _:
            return {}


def _leased(status: PermitStatus) -> dict[str, float]:
    counted = {name: float(value) for name, value in status.counters.items()}
    values = {
        "holders": status.holders_total,
        "waiting": status.waiting,
        "longest_wait_seconds": counted.get("longestWaitMs", 0) / 1000,
        "waited_seconds": counted.get("waitedMs", 0) / 1000,
        **{name: counted.get(name, 0) for name in _LEASED_COUNTERS},
    }
    return {f"{status.kind.key}_{name}": value for name, value in values.items()}


def _namespaces(status: Status | None) -> list[NamespaceUse]:
    """Return the use of the busiest namespaces, and what is left of the totals as that of `OTHERS`."""
    if not isinstance(status, PermitStatus):
        return []
    rows = nlargest(NAMESPACES_SHOWN, status.namespaces, key=lambda each: each.in_use + each.waiting)
    if len(rows) < len(status.namespaces):
        total = status.in_use if isinstance(status, SemaphoreStatus) else status.holders_total
        in_use, waiting = total - sum(each.in_use for each in rows), status.waiting - sum(each.waiting for each in rows)
        rows.append(NamespaceUse(namespace=OTHERS, in_use=in_use, waiting=waiting))
    return rows


class ObjectMetrics:
    """Collector of the metrics of objects. `limit` is the number of objects of each kind with metrics of their own."""

    def __init__(self, limit: int, stalls: StallDetector) -> None:
        self._limit = limit
        self._stalls = stalls
        self.hold_times = HoldTimeRecorder()
        self._values: dict[ObjectRef, dict[str, float]] = {}
        self._namespaces: dict[ObjectRef, list[NamespaceUse]] = {}
        self._keys_used: dict[ObjectRef, float] = {}

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Store the metrics of an object's snapshot, or remove them if it is None."""
        if status is None:
            self._values.pop(key, None)
            self.hold_times.forget(key)
        else:
            self._values[key] = _values(status)
        if status is None or not status.spec.keyed:
            self._keys_used.pop(key, None)
        if rows := _namespaces(status):
            self._namespaces[key] = rows
        else:
            self._namespaces.pop(key, None)

    def note_keys(self, key: ObjectRef, keys: KeysStatus) -> None:
        """Store how near a keyed object is to refusing a new key. The idle keys of locks make room."""
        kind = Kind(key.kind)
        self._keys_used[key] = (keys.total if kind.opens else keys.busy) / keys_limit(kind)

    def clear(self) -> None:
        """Remove the metrics of all objects."""
        self._values.clear()
        self.hold_times.clear()
        self._namespaces.clear()
        self._keys_used.clear()

    def summary(self) -> Mapping[str, int]:
        """Return the number of known objects of each kind."""
        counted = Tally(key.kind for key in self._values)
        return {str(kind): counted[kind] for kind in SPECS}

    def describe(self) -> list[Any]:
        """Return nothing, so that the registry does not collect when the collector is registered."""
        return []

    def _in_turns(self) -> list[ObjectRef]:
        """Return all objects, one of each namespace after the other, so that no namespace hides the others."""
        ranks: Tally[tuple[str, str]] = Tally()
        ranked = []
        for key in self._values:
            ranked.append((ranks[key.namespace, key.kind], key))
            ranks[key.namespace, key.kind] += 1
        return [key for _, key in sorted(ranked, key=itemgetter(0))]

    def collect(self) -> Iterable[Metric]:
        """Yield the metrics of objects as of their latest snapshots."""
        families: dict[str, GaugeMetricFamily | CounterMetricFamily] = {
            name: GaugeMetricFamily(f"konductor_{name}", text, labels=LABELS) for name, text in _GAUGES.items()
        }
        families |= {
            name: CounterMetricFamily(f"konductor_{name}", text, labels=LABELS) for name, text in _COUNTERS.items()
        }
        families |= {
            name: GaugeMetricFamily(f"konductor_{name}", text, labels=(*LABELS, "holder_namespace"))
            for name, text in _BY_NAMESPACE.items()
        }
        counted: Tally[str] = Tally()
        shown = []
        for key in self._in_turns():
            counted[key.kind] += 1
            if counted[key.kind] > self._limit:
                continue
            shown.append(key)
            for name, value in self._values[key].items():
                present = self._stalls.waited(key) if name.endswith("_longest_wait_seconds") else 0
                families[name].add_metric((key.namespace, key.name), max(value, present))
            for each in self._namespaces.get(key, ()):
                labels, prefix = (key.namespace, key.name, each.namespace), f"{Kind(key.kind).key}_namespace"
                families[f"{prefix}_in_use"].add_metric(labels, each.in_use)
                families[f"{prefix}_waiting"].add_metric(labels, each.waiting)
        yield from families.values()
        yield self.hold_times.family(shown, OBJECT)
        for name, text, values in (
            (
                "stalled_seconds",
                "Time for which requests have waited without any progress there.",
                self._stalls.stalled(),
            ),
            (
                "undefined_wait_seconds",
                "Time for which requests have waited for an absent object.",
                self._stalls.undefined(),
            ),
            ("keys_used_ratio", "Share of the limit of keys in use, without the idle keys of locks.", self._keys_used),
        ):
            family = GaugeMetricFamily(f"konductor_{name}", text, labels=OBJECT)
            for key, value in nlargest(self._limit, values.items(), key=itemgetter(1)):
                family.add_metric((str(key.kind), key.namespace, key.name), value)
            yield family
        text = "1 if a waiter has the node or the quota that a hold of the object needs."
        family = GaugeMetricFamily("konductor_deadlocked", text, labels=OBJECT)
        for key in self._stalls.deadlocked()[: self._limit]:
            family.add_metric((str(key.kind), key.namespace, key.name), 1)
        yield family
        total = GaugeMetricFamily("konductor_objects", "Objects by kind.", labels=("kind",))
        hidden = GaugeMetricFamily(
            "konductor_objects_hidden", "Objects without metrics of their own.", labels=("kind",)
        )
        for kind in SPECS:
            total.add_metric((str(kind),), counted[kind])
            hidden.add_metric((str(kind),), max(0, counted[kind] - self._limit))
        yield from (total, hidden)
