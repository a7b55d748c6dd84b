"""Suggests the workload or Service that a condition may have meant: `job/import` for `job/imprt`. Does no I/O.

The candidates are the names that were read from the cluster, and those in the pods' *origins*: the controller's records
of which Job or other workload each pod belongs to.
"""

from typing import TYPE_CHECKING

from konductor_core.errors import did_you_mean
from konductor_core.explain.live.awaited_pods import WITH_PODS
from konductor_core.explain.live.statuses import unmet
from konductor_core.models.gate import ABSENT, GateStatus, observed_state
from konductor_core.values.selectors import is_selector
from konductor_core.values.similar import is_other_version

if TYPE_CHECKING:
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.origins import Origin

__all__ = ["absent_targets", "suggestion_for"]


def absent_targets(snapshot: NamespaceSnapshot) -> list[ObjectRef]:
    """Return the workloads and Services that do not exist, and that a pod or a gate waits for by name."""
    targets = []
    for pod in snapshot.notes.gated:
        targets += [condition.check.ref for condition in pod.unmet if condition.outlook == "absent"]
    for gate in snapshot.statuses:
        if isinstance(gate, GateStatus):
            targets += [check.ref for check in unmet(gate) if observed_state(check.message) == ABSENT]
    return [ref for ref in dict.fromkeys(targets) if ref.kind in WITH_PODS and not is_selector(ref.name)]


def suggestion_for(graph: WaitGraph, target: ObjectRef) -> str:
    """Return `did you mean job/import?` for a target that does not exist; nothing if no name of its kind is close."""
    names = set(graph.cluster_names.get((target.namespace, target.kind), ()))
    if target.name in names:  # it was created after the controller's last report
        return ""
    if target.namespace == graph.namespace:
        for origin in graph.origins.pods.values():
            if not origin.gone_ms:
                names |= _workloads_of(origin, target.kind)
        # Do not suggest a waiter's own name: the Job `load-2` that waits for `job/load-1` has not meant itself.
        for wait in graph.waiting_for(target):
            names -= {wait.pod, *_workloads_of(graph.origins.of(wait.pod), target.kind)}
    candidates = [name for name in sorted(names - {target.name}) if not is_other_version(target, name)]
    name = did_you_mean(target.name, candidates)
    return f"did you mean {target._replace(name=name).relative_to(graph.namespace)}?" if name else ""


def _workloads_of(origin: Origin, kind: str) -> set[str]:
    """Return the names of a pod's workloads of one kind, as candidates for a suggestion.

    The Job of a CronJob, such as `nightly-29953290`, is left out, because no manifest can know that name in advance.
    """
    prefix = f"{kind.lower()}/"
    names = {owner.removeprefix(prefix) for owner in origin.owners if owner.startswith(prefix)}
    is_of_cron_job = origin.group != origin.name  # `group` is the name without a CronJob's scheduled time
    if origin.kind == kind and not is_of_cron_job:
        names.add(origin.name)
    return names
