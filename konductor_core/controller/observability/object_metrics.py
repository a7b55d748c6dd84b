"""The Prometheus metrics of locks, barriers and the other objects, computed from their latest snapshots in Redis.

Users can create any number of objects, so the number of series is limited for each kind.

A *snapshot* (`status`) is the state of one object. A *keyed* object has many independent copies, its *keys*. A *capped*
object is a semaphore with `maxPerNamespace`.
"""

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
"""How many of its holders' namespaces get a series of an object. Holders can name any namespace, hence a limit."""
OTHERS: Final = "_other"
"""The label of the series that sums up all other namespaces."""

_LEASED_KINDS: Final = (*LEASED, Kind.ONCE)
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
    **{f"{kind.key}_{name}": text for kind in _LEASED_KINDS for name, text in _LEASED_GAUGES.items()},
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
_GAUGES_BY_HOLDER_NAMESPACE: Final = {
    f"{kind.key}_namespace_{name}": (
        f"{text} of a shared or capped object, by holder_namespace: the {NAMESPACES_SHOWN} busiest, and the rest as "
        f"{OTHERS}. Idle namespaces and keys have no series."
    )
    for kind in _LEASED_KINDS
    for name, text in (("in_use", "Used permits or leases"), ("waiting", "Queued requests"))
}
_COUNTERS: Final = {
    **{f"{kind.key}_{name}": text for kind in _LEASED_KINDS for name, text in _LEASED_COUNTERS.items()},
    **{f"{kind.key}_waited_seconds": "Total time that requests have waited." for kind in _LEASED_KINDS},
    "lease_transitions": "Changes of the holder of a lease.",
    "once_failures": "Failed runs.",
    "barrier_repeats": "Repeated arrivals, which do not count.",
    "waitgroup_added": "Members added since the object was created.",
}


def _metric_values(status: Status) -> dict[str, float]:
    """Return the values of a snapshot's metrics, by the metric's name without the prefix `konductor_`."""
    match status:
        case SemaphoreStatus():
            max_per_namespace = status.spec.max_per_namespace
            cap = {"semaphore_max_per_namespace": max_per_namespace} if max_per_namespace else {}
            return {
                "semaphore_permits": status.spec.permits,
                "semaphore_in_use": status.in_use,
                **cap,
                **_lease_values(status),
            }
        case LeaseStatus():
            return {"lease_transitions": status.transitions, **_lease_values(status)}
        case OnceStatus():
            done = {"once_done": status.phase == "Done", "once_listening": status.listening}
            return {**done, "once_failures": status.failures, **_lease_values(status)}
        case PermitStatus():
            return _lease_values(status)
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


def _lease_values(status: PermitStatus) -> dict[str, float]:
    """Return the values of the metrics that all kinds with leases have, by names such as `mutex_holders`."""
    counters = {name: float(value) for name, value in status.counters.items()}
    values = {
        "holders": status.holders_total,
        "waiting": status.waiting,
        "longest_wait_seconds": counters.get("longestWaitMs", 0) / 1000,
        "waited_seconds": counters.get("waitedMs", 0) / 1000,
        **{name: counters.get(name, 0) for name in _LEASED_COUNTERS},
    }
    return {f"{status.kind.key}_{name}": value for name, value in values.items()}


def _use_by_namespace(status: Status | None) -> list[NamespaceUse]:
    """Return how much the busiest namespaces use of an object, and the rest of its totals as the row `OTHERS`."""
    if not isinstance(status, PermitStatus):
        return []
    rows = nlargest(NAMESPACES_SHOWN, status.namespaces, key=lambda row: row.in_use + row.waiting)
    if len(rows) < len(status.namespaces):
        total = status.in_use if isinstance(status, SemaphoreStatus) else status.holders_total
        in_use = total - sum(row.in_use for row in rows)
        waiting = status.waiting - sum(row.waiting for row in rows)
        rows.append(NamespaceUse(namespace=OTHERS, in_use=in_use, waiting=waiting))
    return rows


class ObjectMetrics:
    """A Prometheus collector for the objects. At most `limit` objects of each kind have series of their own."""

    def __init__(self, limit: int, stalls: StallDetector) -> None:
        self._limit = limit
        self._stalls = stalls
        self.hold_times = HoldTimeRecorder()
        self._values: dict[ObjectRef, dict[str, float]] = {}
        """The metrics of each object, as `_metric_values` returns them."""
        self._namespaces: dict[ObjectRef, list[NamespaceUse]] = {}
        """Of each shared or capped object, its use by the namespaces of its holders and waiters."""
        self._keys_used_ratios: dict[ObjectRef, float] = {}

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Store the metrics of an object's snapshot, or remove them if it is None."""
        if status is None:
            self._values.pop(ref, None)
            self.hold_times.forget(ref)
        else:
            self._values[ref] = _metric_values(status)
        if status is None or not status.spec.keyed:
            self._keys_used_ratios.pop(ref, None)
        if rows := _use_by_namespace(status):
            self._namespaces[ref] = rows
        else:
            self._namespaces.pop(ref, None)

    def note_keys(self, ref: ObjectRef, keys: KeysStatus) -> None:
        """Store how near a keyed object is to its limit of keys. Idle keys that would make room are left out."""
        kind = Kind(ref.kind)
        # A kind that `opens`, such as a barrier, is no lock. Each key has a copy of its object's spec.
        counts_idle_keys = kind.opens or any(key.spec.keeps_keys for key in keys.statuses)
        self._keys_used_ratios[ref] = (keys.total if counts_idle_keys else keys.busy) / keys_limit(kind)

    def clear(self) -> None:
        """Remove the metrics of all objects."""
        self._values.clear()
        self.hold_times.clear()
        self._namespaces.clear()
        self._keys_used_ratios.clear()

    def summary(self) -> Mapping[str, int]:
        """Return the number of known objects of each kind."""
        count_by_kind = Tally(ref.kind for ref in self._values)
        return {str(kind): count_by_kind[kind] for kind in SPECS}

    def describe(self) -> list[Any]:
        """Return nothing, so that the registry does not collect when the collector is registered."""
        return []

    def _refs_in_turns(self) -> list[ObjectRef]:
        """Return all objects: the first of each namespace and kind, then the second of each, and so on.

        In this order, one namespace with many objects cannot use up the limit and hide the other namespaces.
        """
        ranks: Tally[tuple[str, str]] = Tally()
        ranked = []
        for ref in self._values:
            ranked.append((ranks[ref.namespace, ref.kind], ref))
            ranks[ref.namespace, ref.kind] += 1
        return [ref for _, ref in sorted(ranked, key=itemgetter(0))]

    def collect(self) -> Iterable[Metric]:
        """Yield the metrics of objects as of their latest snapshots."""
        count_by_kind: Tally[str] = Tally()
        shown_refs = []
        for ref in self._refs_in_turns():
            count_by_kind[ref.kind] += 1
            if count_by_kind[ref.kind] <= self._limit:
                shown_refs.append(ref)
        yield from self._snapshot_families(shown_refs)
        yield self.hold_times.family(shown_refs, OBJECT)
        yield from self._alert_families()

        total = GaugeMetricFamily("konductor_objects", "Objects by kind.", labels=("kind",))
        hidden = GaugeMetricFamily(
            "konductor_objects_hidden", "Objects without metrics of their own.", labels=("kind",)
        )
        for kind in SPECS:
            total.add_metric((str(kind),), count_by_kind[kind])
            hidden.add_metric((str(kind),), max(0, count_by_kind[kind] - self._limit))
        yield from (total, hidden)

    def _snapshot_families(self, refs: Iterable[ObjectRef]) -> Iterable[Metric]:
        """Return the gauges and counters of each kind, with series for these objects."""
        families: dict[str, GaugeMetricFamily | CounterMetricFamily] = {
            name: GaugeMetricFamily(f"konductor_{name}", text, labels=LABELS) for name, text in _GAUGES.items()
        }
        families |= {
            name: CounterMetricFamily(f"konductor_{name}", text, labels=LABELS) for name, text in _COUNTERS.items()
        }
        families |= {
            name: GaugeMetricFamily(f"konductor_{name}", text, labels=(*LABELS, "holder_namespace"))
            for name, text in _GAUGES_BY_HOLDER_NAMESPACE.items()
        }
        for ref in refs:
            for name, value in self._values[ref].items():
                # The longest wait may be one that is still going on, and has grown since the snapshot.
                ongoing_wait = self._stalls.waited(ref) if name.endswith("_longest_wait_seconds") else 0
                families[name].add_metric((ref.namespace, ref.name), max(value, ongoing_wait))
            for use in self._namespaces.get(ref, ()):
                labels = (ref.namespace, ref.name, use.namespace)
                prefix = f"{Kind(ref.kind).key}_namespace"
                families[f"{prefix}_in_use"].add_metric(labels, use.in_use)
                families[f"{prefix}_waiting"].add_metric(labels, use.waiting)
        return families.values()

    def _alert_families(self) -> Iterable[Metric]:
        """Yield the gauges of stalls, absent objects, used keys and deadlocks, each with at most `limit` series."""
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
            (
                "keys_used_ratio",
                "Share of the limit of keys in use, without the idle keys that would make room.",
                self._keys_used_ratios,
            ),
        ):
            family = GaugeMetricFamily(f"konductor_{name}", text, labels=OBJECT)
            for ref, value in nlargest(self._limit, values.items(), key=itemgetter(1)):
                family.add_metric((str(ref.kind), ref.namespace, ref.name), value)
            yield family
        text = "1 if a waiter has the node or the quota that a hold of the object needs."
        family = GaugeMetricFamily("konductor_deadlocked", text, labels=OBJECT)
        for ref in self._stalls.deadlocked()[: self._limit]:
            family.add_metric((str(ref.kind), ref.namespace, ref.name), 1)
        yield family
