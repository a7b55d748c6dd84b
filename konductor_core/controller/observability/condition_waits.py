"""Computes the metric `konductor_wait_for_seconds`: how long pods have waited for what their `wait-for` names.

A pod may rightly wait for hours while the Job `migrate` runs, but not for a Job that has failed, or for a Deployment
that never gets ready. So each wait gets a `State`, by which the alerts tell these cases apart. A gated
pod whose request is refused counts as a failed wait too. Does no I/O.
"""

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final, Literal, NamedTuple, get_args

from konductor_core.models.gate import REPLICATED
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import as_written

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.values.identity import ObjectRef

__all__ = ["Series", "longest_waits"]

State = Literal["failed", "stalled", "ordinary"]
"""How much a wait needs attention, the worst first."""

MAX_SERIES_PER_NAMESPACE: Final = 100
"""The worst and longest waits are kept, so the limit hides no namespace from an alert."""


class Series(NamedTuple):
    """The labels of one series of the metric."""

    kind: str
    """The kind of the awaited object."""
    namespace: str
    """The namespace of the waiting pods."""
    name: str
    """The name of the awaited object, after its namespace if that is another one."""
    state: State
    waiter: Literal["app", "batch"]
    """`app` if the pod's `restartPolicy` is Always, and else `batch`."""


def longest_waits(
    pods: Mapping[ObjectRef, Pod],
    waits: Mapping[ObjectRef, Sequence[Unmet]],
    denied: Mapping[ObjectRef, Sequence[ObjectRef]],
    now_ms: int,
) -> dict[Series, float]:
    """Return the seconds of the longest wait of each series.

    `waits` has the unmet conditions of the waiting `pods`. `denied` has the pods whose request is refused, each with
    the objects of that request, if it has any.
    """
    chains = _WaitChains(pods, waits)
    longest: dict[Series, float] = {}
    for pod_ref in (waits.keys() | denied.keys()) & (pods.keys() - chains.optional_pods):
        pod = pods[pod_ref]
        # An absent object has its own metric and alert.
        conditions = [unmet for unmet in waits.get(pod_ref, ()) if unmet.outlook != "absent"]
        targets = [(as_written(unmet.check.ref), _state(unmet, chains)) for unmet in conditions]
        if pod_ref in denied:
            targets += [(target, "failed") for target in denied[pod_ref] or [pod_ref]]
        for target, state in targets:
            name = target.target if target.namespace == pod_ref.namespace else f"{target.namespace}/{target.target}"
            waiter: Literal["app", "batch"] = "batch" if pod.can_fail else "app"
            series = Series(target.kind, pod_ref.namespace, name, state, waiter)
            longest[series] = max(longest.get(series, 0.0), (now_ms - pod.created_ms) / SECOND)

    # Keep the worst and longest series of each namespace.
    states = get_args(State)
    counts: Counter[str] = Counter()
    for series in sorted(longest, key=lambda series: (states.index(series.state), -longest[series], series)):
        counts[series.namespace] += 1
        if counts[series.namespace] > MAX_SERIES_PER_NAMESPACE:
            del longest[series]
    return longest


def _state(unmet: Unmet, chains: _WaitChains) -> State:
    """Return whether a wait has failed, is for something that should not take long (`stalled`), or is ordinary."""
    check = unmet.check
    # A condition has a `remedy` if a user must act.
    if unmet.outlook == "failed" or check.remedy:
        return "failed"
    if check.type in {*REPLICATED, "Service"} or (check.type, check.state) == ("Pod", "Ready"):
        return "stalled"
    if check.type in {"Job", "Pod"} and unmet.summary == "Pending" and chains.queued.isdisjoint(unmet.subjects):
        return "stalled"
    # A Job that runs or is suspended, a barrier, an approval or a workflow may rightly take hours.
    return "ordinary"


class _WaitChains:
    """The chains of pods that wait for Jobs and pods that are themselves waiting."""

    def __init__(self, pods: Mapping[ObjectRef, Pod], waits: Mapping[ObjectRef, Sequence[Unmet]]) -> None:
        waiting = {pod_ref: pod for pod_ref, pod in pods.items() if _waits_for_its_turn(pod)}
        self._refs_of_pod = {
            pod_ref: {pod_ref, pod_ref._replace(kind="Job", name=pod.job)} for pod_ref, pod in waiting.items()
        }
        """For each waiting pod, the two references by which others can await it: its own, and its Job's."""
        self._awaited_refs: dict[ObjectRef, set[ObjectRef]] = {pod_ref: set() for pod_ref in waiting}
        """For each waiting pod, the waiting pods and Jobs that it waits for."""
        self._dependents: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        """The reverse of `_awaited_refs`: the pods that wait for each pod or Job."""
        waiting_refs = {ref for own_refs in self._refs_of_pod.values() for ref in own_refs}
        optional = []
        for pod_ref in waiting.keys() & waits.keys():
            for unmet in waits[pod_ref]:
                if unmet.may_stay_unmet:
                    optional.append(pod_ref)
                for ref in waiting_refs.intersection(unmet.subjects):
                    self._awaited_refs[pod_ref].add(ref)
                    self._dependents[ref].add(pod_ref)
        self.optional_pods = self._with_all_dependents(optional)
        """The pods that need never start, because a condition of theirs, or one further up their chain, may stay
        unmet."""
        self.queued = self._refs_outside_cycles()
        """The waiting pods and their Jobs, except those in or behind a cycle. A wait for one of these is ordinary,
        because that pod's own wait raises the alert if one is needed."""

    def _with_all_dependents(self, todo: list[ObjectRef]) -> set[ObjectRef]:
        """Return the pods in `todo`, and all pods that wait for them, directly or through others. Empties `todo`."""
        pods = set(todo)
        while todo:
            for ref in self._refs_of_pod[todo.pop()]:
                todo += self._dependents[ref] - pods
                pods |= self._dependents[ref]
        return pods

    def _refs_outside_cycles(self) -> set[ObjectRef]:
        """Return the references of the waiting pods whose chains of waits all come to an end."""
        refs: set[ObjectRef] = set()
        todo = [key for key, awaited in self._awaited_refs.items() if not awaited]
        while todo:
            for ref in self._refs_of_pod[todo.pop()] - refs:
                refs.add(ref)
                todo += [key for key in self._dependents[ref] if self._awaited_refs[key] <= refs]
        return refs


def _waits_for_its_turn(pod: Pod) -> bool:
    """Return whether a pod is held back on purpose: by a scheduling gate, or by Konductor's init containers."""
    if pod.gates:
        return pod.is_active
    if pod.phase != "Pending" or pod.containers.stuck or not pod.containers.has_sandbox:
        return False
    return bool(pod.requested.waits or pod.requested.acquires)
