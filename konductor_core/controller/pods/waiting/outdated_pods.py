"""Deletes a StatefulSet's waiting pod, once the StatefulSet has moved on to another pod template.

Kubernetes does not update a pod that is not ready. If `db-0` waits for a failed migration, or for a mutex that the new
template has dropped, it would block both a corrected release and a rollback.

A *revision* is one version of the StatefulSet's pod template. A pod is *outdated* if the StatefulSet has moved on
from its revision. A *latch* is a barrier, wait group, Gate or Once resource.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.stopping.stopping import delete_waiting_pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import Conflict
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.rules.lifecycle.stateful_sets import judge_outdated

if TYPE_CHECKING:
    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.lifecycle.stateful_sets import Outdated
    from konductor_core.values.identity import ObjectRef

__all__ = ["OutdatedPodDeleter"]

SETTLE_S: Final = 10.0
"""Seconds from the start of a pod's wait, or a change of its StatefulSet, to the pod's check. The same release may have
ended the wait, and a kubelet takes a few seconds to report that the pod's migration has begun."""
REFUSAL_RETRY_S: Final = 60.0
"""Seconds until the next try after the API server has refused a deletion."""
_REASON: Final = "PodOutdated"


class OutdatedPodDeleter:
    """Deletes outdated pods. `run` finds those that wait for locks and latches. Needs no Redis.

    For a pod with `wait-for`, call `check` for each verdict on the pod, and after each change of its StatefulSet.
    """

    def __init__(
        self, cache: ClusterCache, api: KubernetesClient, recorder: EventRecorder, state_reader: ObservedStateReader
    ) -> None:
        self._cache = cache
        self._api = api
        self._recorder = recorder
        self._state_reader = state_reader
        self._stateful_sets: dict[ObjectRef, ObjectRef] = {}
        """The StatefulSet of each pod that waits for a lock or a latch."""
        self._queue = object_queue(self._check_waiting_pod, workers=2)

    async def run(self) -> None:
        """Check the pods that wait for locks and latches, until cancelled."""
        with self._cache.pods.followed_by(self._pod_changed), self._cache.workloads.followed_by(self._workload_changed):
            await self._queue.run()

    def _pod_changed(self, pod_ref: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        if after and after.revision and after.revision.stateful_set and _describe_wait(after):
            self._stateful_sets[pod_ref] = after.revision.stateful_set
            self._queue.add(pod_ref, SETTLE_S)
        elif self._stateful_sets.pop(pod_ref, None):
            self._queue.forget(pod_ref)
            self._state_reader.watch(_watcher_of(pod_ref), ())

    def _workload_changed(self, workload_ref: ObjectRef, *_: object) -> None:
        if workload_ref.kind != "StatefulSet":
            return
        for pod_ref, stateful_set in self._stateful_sets.items():
            if stateful_set == workload_ref:
                self._queue.add(pod_ref, SETTLE_S)

    async def _check_waiting_pod(self, pod_ref: ObjectRef) -> float | None:
        """Delete a pod that waits for a lock or a latch, if it is outdated. Return the seconds until the next try."""
        pod = self._cache.pod(pod_ref)
        if pod is None or pod_ref not in self._stateful_sets:
            self._queue.forget(pod_ref)
            return None
        self._state_reader.watch(_watcher_of(pod_ref), [self._stateful_sets[pod_ref]])
        outdated = await self._judge(pod)
        if outdated is None:
            return None
        wait = _describe_wait(pod)
        try:
            remedy = outdated.remedy or await self._delete(pod, wait, outdated)
        except Conflict:
            return SETTLE_S
        # A pod that its user keeps at its revision may be waiting on purpose, as a standby does.
        is_refused = bool(remedy) and not outdated.remedy
        if remedy:
            message = f"{wait}; the pod is outdated; {remedy}"
            await self._recorder.emit(pod_ref, pod.uid, _REASON, message, is_normal=not is_refused)
        return REFUSAL_RETRY_S if is_refused else None

    async def check(self, pod: Pod, unmet: list[Unmet]) -> list[Unmet]:
        """Delete a gated pod if it is outdated and has `unmet` conditions. Raises `ApiError`.

        Return the conditions to report: `unmet`, with a remedy added if the pod is outdated but has to stay.
        """
        # Look the pod up before the StatefulSet is read. If the pod changes after that, the deletion fails.
        current_pod = self._cache.pod(pod.key)
        # A `pending` condition counts too: the migration of a withdrawn release may hang for ever, and the Service of
        # that release may never become ready.
        outdated = await self._judge(pod) if unmet else None
        if (
            outdated is None
            or current_pod is None
            or current_pod.uid != pod.uid
            or SCHEDULING_GATE not in current_pod.gates
        ):
            return unmet
        if outdated.remedy:
            # We must not delete the pod: the user keeps it at its revision on purpose, as with `OnDelete` or a
            # `partition`. So only advise, and only for objects that are missing or have failed, not for `pending` ones.
            futile_waits = [condition for condition in unmet if condition.outlook != "pending"]
            return _with_remedy(unmet, futile_waits, outdated.remedy)
        wait = f"waits for {unmet[0].check.ref.relative_to(pod.key.namespace)}"
        if remedy := await self._delete(current_pod, wait, outdated):
            return _with_remedy(unmet, unmet, remedy)
        return unmet

    async def _judge(self, pod: Pod) -> Outdated | None:
        """Read a pod's StatefulSet from the API. Return None unless the pod has one, and is outdated."""
        if pod.revision is None or pod.revision.stateful_set is None:
            return None
        body = await self._api.get(pod.revision.stateful_set)
        return judge_outdated(pod.key.name, pod.revision, body) if body else None

    async def _delete(self, pod: Pod, wait: str, outdated: Outdated) -> str:
        """Delete a pod, and return a remedy if the API server refuses. Raises `Conflict` if the pod has changed."""
        change = f"{outdated.stateful_set} has moved on to the revision {outdated.newer}"
        message = f"{wait}, and {change}, so the pod is being deleted"
        await self._recorder.emit(pod.key, pod.uid, _REASON, message, identity="once", is_normal=True)
        if refusal := await delete_waiting_pod(self._api, pod):
            return f"kubectl -n {pod.key.namespace} delete pod {pod.key.name}, as Konductor {refusal}"
        return ""


def _describe_wait(pod: Pod) -> str:
    """Return a phrase on the wait of a pod whose app has never started. Empty if it waits at most for `wait-for`."""
    if not pod.is_active:
        return ""
    if pod.containers.waits_in:
        return f"waits in the init container {pod.containers.waits_in}"
    steps = pod.plan.scheduling_gate
    targets = [target.id for target in (*steps.waits, *steps.acquires)]
    if SCHEDULING_GATE in pod.gates and targets:
        return f"waits for {', '.join(targets)}"
    return ""


def _watcher_of(pod_ref: ObjectRef) -> ObjectRef:
    """Return the name under which a pod's StatefulSet is watched. `wait-for` has its watches under the pod's own."""
    return pod_ref._replace(key=_REASON)


def _with_remedy(unmet: list[Unmet], blocked: list[Unmet], remedy: str) -> list[Unmet]:
    """Return `unmet`, in which the `blocked` conditions say that the pod is outdated, and what to do."""
    remedy = f"the pod is outdated; {remedy}"
    conditions = []
    for condition in unmet:
        check = condition.check
        if condition in blocked:
            # The condition's own remedy is of no use to an outdated pod.
            state = check.message.removesuffix(f": {check.remedy}")
            check = replace(check, message=f"{state}; {remedy}", remedy=remedy)
        conditions.append(condition._replace(check=check))
    return conditions
