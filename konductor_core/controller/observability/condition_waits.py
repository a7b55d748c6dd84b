"""Tells the waits of `wait-for` that need help from ordinary ones, for the alerts. Pure."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final, Literal, NamedTuple, get_args

from konductor_core.models.gate import REPLICATED
from konductor_core.values.durations import SECOND

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.values.identity import ObjectRef

__all__ = ["Series", "longest_waits"]

State = Literal["failed", "stalled", "ordinary"]
"""The worst first."""

MOST_SERIES: Final = 100
"""For one namespace. The worst and longest waits come first, so the limit hides no namespace from an alert."""


class Series(NamedTuple):
    """The labels of the metric. `kind` and `name` are those of what pods of the `namespace` wait for."""

    kind: str
    namespace: str
    name: str
    state: State
    waiter: Literal["app", "batch"]


def longest_waits(
    pods: Mapping[ObjectRef, Pod], waits: Mapping[ObjectRef, Sequence[Unmet]], now_ms: int
) -> dict[Series, float]:
    """Return the seconds of the longest wait of each series. `waits` has the unmet conditions of the gated `pods`."""
    chains = _Chains(pods, waits)
    longest: dict[Series, float] = {}
    for key in waits.keys() & pods.keys() - chains.optional_pods:
        pod = pods[key]
        for unmet in waits[key]:
            if unmet.outlook == "absent":  # that has its own metric and alert
                continue
            target = unmet.check.ref
            name = target.target if target.namespace == key.namespace else f"{target.namespace}/{target.target}"
            series = Series(target.kind, key.namespace, name, _state(unmet, chains), "batch" if pod.can_fail else "app")
            longest[series] = max(longest.get(series, 0.0), (now_ms - pod.created_ms) / SECOND)

    counts: Counter[str] = Counter()
    for series in sorted(longest, key=lambda series: (get_args(State).index(series.state), -longest[series], series)):
        counts[series.namespace] += 1
        if counts[series.namespace] > MOST_SERIES:
            del longest[series]
    return longest


def _state(unmet: Unmet, chains: _Chains) -> State:
    check = unmet.check
    if unmet.outlook == "failed" or check.remedy:
        return "failed"
    if check.type in {*REPLICATED, "Service"} or (check.type, check.state) == ("Pod", "Ready"):
        return "stalled"
    if check.type in {"Job", "Pod"} and unmet.summary == "Pending" and chains.queued.isdisjoint(unmet.subjects):
        return "stalled"
    # A Job that runs or is suspended, a barrier, an approval or a workflow may rightly take hours.
    return "ordinary"


class _Chains:
    """Follows waits for Jobs and pods that wait themselves.

    Those are `queued` unless they wait in a circle: their own waits raise the alerts. The `optional_pods` need never
    start, because of one of their conditions, or of a condition further up their chain.
    """

    def __init__(self, pods: Mapping[ObjectRef, Pod], waits: Mapping[ObjectRef, Sequence[Unmet]]) -> None:
        waiting = {key: pod for key, pod in pods.items() if _waits_for_its_turn(pod)}
        self._names = {key: {key, key._replace(kind="Job", name=pod.job)} for key, pod in waiting.items()}
        self._needs: dict[ObjectRef, set[ObjectRef]] = {key: set() for key in waiting}
        self._waiters: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        names = {name for own in self._names.values() for name in own}
        optional = []
        for key in waiting.keys() & waits.keys():
            for unmet in waits[key]:
                if unmet.may_stay_unmet:
                    optional.append(key)
                for name in names.intersection(unmet.subjects):
                    self._needs[key].add(name)
                    self._waiters[name].add(key)
        self.optional_pods = self._with_followers(optional)
        self.queued = self._outside_circles()

    def _with_followers(self, todo: list[ObjectRef]) -> set[ObjectRef]:
        pods = set(todo)
        while todo:
            for name in self._names[todo.pop()]:
                todo += self._waiters[name] - pods
                pods |= self._waiters[name]
        return pods

    def _outside_circles(self) -> set[ObjectRef]:
        names: set[ObjectRef] = set()
        todo = [key for key, needs in self._needs.items() if not needs]
        while todo:
            for name in self._names[todo.pop()] - names:
                names.add(name)
                todo += [key for key in self._waiters[name] if self._needs[key] <= names]
        return names


def _waits_for_its_turn(pod: Pod) -> bool:
    """Tell if a pod is held back on purpose: by a scheduling gate, or by Konductor's init containers."""
    if pod.gates:
        return pod.is_active
    if pod.phase != "Pending" or pod.containers.stuck or not pod.containers.has_sandbox:
        return False
    return bool(pod.requested.waits or pod.requested.acquires)
