"""Deletes a StatefulSet's pod with an unmet `wait-for`, once the StatefulSet has moved on to another pod template.

Kubernetes does not update a pod that is not ready. If `db-0` waits for a failed migration, or for the Service of a
failed release, it would block both a corrected release and a rollback.

A *revision* is one version of the StatefulSet's pod template. A pod is *outdated* if the StatefulSet has moved on
from its revision.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.stopping.stopping import delete_gated_pod
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.rules.wait_for.stateful_sets import judge_outdated

if TYPE_CHECKING:
    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.kube_client import KubernetesClient

__all__ = ["OutdatedPodDeleter"]

_REASON: Final = "PodOutdated"


class OutdatedPodDeleter:
    """Deletes outdated pods. Call `check` for each verdict on a pod, and after each change of its StatefulSet."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, recorder: EventRecorder) -> None:
        self._cache = cache
        self._api = api
        self._recorder = recorder

    async def check(self, pod: Pod, unmet: list[Unmet]) -> list[Unmet]:
        """Delete the pod if it is outdated and has `unmet` conditions. Raises `ApiError`.

        Return the conditions to report: `unmet`, with a remedy added if the pod is outdated but has to stay.
        """
        # A `pending` condition counts too: the migration of a withdrawn release may hang for ever, and the Service of
        # that release may never become ready.
        if not unmet or pod.revision is None or pod.revision.stateful_set is None:
            return unmet
        # Look the pod up before the StatefulSet is read. If the pod changes after that, the deletion fails.
        current_pod = self._cache.pod(pod.key)
        body = await self._api.get(pod.revision.stateful_set)
        outdated = judge_outdated(pod.key.name, pod.revision, body) if body else None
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
        message = (
            f"waits for {unmet[0].check.ref.relative_to(pod.key.namespace)}, and "
            f"{pod.revision.stateful_set.id} has moved on to the revision {outdated.newer}, so the pod is being deleted"
        )
        await self._recorder.emit(pod.key, pod.uid, _REASON, message, identity="once", is_normal=True)
        if refusal := await delete_gated_pod(self._api, current_pod):
            command = f"kubectl -n {pod.key.namespace} delete pod {pod.key.name}"
            return _with_remedy(unmet, unmet, f"{command}, as Konductor {refusal}")
        return unmet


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
