"""Judges the `wait-for` annotations of pods in a local run.

In a cluster, the controller must remember Jobs that were deleted. A local run deletes no Job, and needs no such
records.
"""

import time
from typing import TYPE_CHECKING, Final

from koncli.local.control.pacing import pause_s
from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.observed_states import ObservedState
from konductor_core.conditions.wait_for import ended_waits, has_changed, unmet_conditions
from konductor_core.flows.maintenance import dirty_set
from konductor_core.flows.reading import gated_pods
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.models.wait_conditions import JobSelector, StatusField
from konductor_core.rule_flows.condition_keys import resolve_and_create_keys
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.local.control.observed_states import LocalStateReader
    from koncli.local.pipeline import LocalCluster
    from koncli.local.pods.pod import Pod
    from konductor_core import AsyncKonductor
    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.models import Condition

_LEAVE_OUT: Final = "leave this condition out of local runs"
"""The advice for a condition that a local run cannot judge."""


class LocalWaitForTracker:
    """Lets each pod go on once its conditions are met, and says what the others wait for."""

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster, say: Callable[[str], None]) -> None:
        self._k = k
        self._cluster = cluster
        self._say = say
        self._since_ms: dict[Pod, int] = {}
        """When each pod was first seen waiting, by Redis' clock."""
        self._listed_namespaces: set[str] = set()
        """The namespaces for which Redis has a list of this run's waiting pods, for `koncli explain`."""
        self._listed_at = 0.0
        """When those lists were last written, in monotonic seconds."""
        self._unmet_selectors: dict[tuple[Condition, str, int], list[Unmet]] = {}
        """The results of this round for selectors, by condition, namespace, and the `id` of the selector's state."""

    async def judge(self, state_reader: LocalStateReader) -> None:
        """Judge the waiting pods for which something has changed, and list all that still wait in Redis.

        Raises `KonductorError`. Call it at least once per `HEARTBEAT`, or the lists expire.
        """
        self._unmet_selectors.clear()
        waiting = [pod for pod in self._cluster.pods if not pod.conditions_met.is_set() and not pod.stopping]
        for pod in waiting:
            if pod not in state_reader.judged and not pod.stopping:
                await self._judge_pod(pod, state_reader)
                state_reader.judged.add(pod)
        waiting = [pod for pod in waiting if pod.unmet and not pod.stopping]
        pause_left_s = self._listed_at + pause_s(len(waiting)) - time.monotonic()
        if pause_left_s > 0:
            state_reader.due_ms = min(state_reader.due_ms, round(1000 * pause_left_s))
        else:
            await self._list(waiting)
        self._cluster.end_if_hopeless()

    async def _judge_pod(self, pod: Pod, state_reader: LocalStateReader) -> None:
        """Let a pod go on if its conditions are met, or else say what it waits for if that is new."""
        namespace = pod.identity.namespace
        before = pod.unmet
        unmet = await self._unmet(pod, state_reader)
        is_news = has_changed(before, unmet)
        if is_news:  # note the waits that have ended, for the pod's history
            now_ms = await self._k.driver.run(dirty_set.now_ms(namespace))
            pod.waited += ended_waits(before, unmet, namespace, now_ms)
            self._since_ms.setdefault(pod, now_ms)
        pod.unmet = unmet
        pod.conditions_judged.set()
        if not unmet:
            pod.conditions_met.set()
        elif is_news:
            self._say(f"pod {pod.label} waits for {pod.awaited}")

    async def _list(self, waiting: list[Pod]) -> None:
        """Write the waiting pods of each namespace to Redis."""
        # Begin with the namespaces of the last call, so that a list is emptied when its last pod stops waiting.
        by_namespace: dict[str, list[GatedPod]] = {namespace: [] for namespace in self._listed_namespaces}
        for pod in waiting:
            gated_pod = GatedPod(pod.name, self._since_ms[pod], tuple(pod.unmet))
            by_namespace.setdefault(pod.identity.namespace, []).append(gated_pod)
        for namespace, pods in by_namespace.items():
            await self._k.driver.run(gated_pods.publish(namespace, pods))
        self._listed_namespaces = {namespace for namespace, pods in by_namespace.items() if pods}
        self._listed_at = time.monotonic()

    async def _unmet(self, pod: Pod, state_reader: LocalStateReader) -> list[Unmet]:
        """Return the conditions of a pod's `wait-for` that are not met now."""
        namespace, requested = pod.identity.namespace, pod.spec.requested
        pod_ref = ObjectRef("Pod", namespace, pod.name)
        # A *keyed* object has an independent copy for each key. In a condition on such an object, the pod's `run`
        # annotation, such as tonight's date, becomes the key.
        conditions = await self._k.driver.run(
            resolve_and_create_keys(requested.conditions, pod_ref, pod.identity.uid, requested.run)
        )
        unmet = []
        for condition in conditions:
            target = reference_of(condition, namespace)
            if isinstance(condition, JobSelector):
                state = await state_reader.of_selector(target, pod)
                key = condition, namespace, id(state)
                if key not in self._unmet_selectors:
                    self._unmet_selectors[key] = unmet_conditions(
                        [condition], namespace, requested.run, {target: state}
                    )
                unmet += self._unmet_selectors[key]
                continue
            if isinstance(condition, StatusField):
                observed_states = {target: ObservedState("a local run cannot judge a status field", remedy=_LEAVE_OUT)}
            else:
                observed_states = await state_reader.of([target], _LEAVE_OUT, pod)
            unmet += unmet_conditions([condition], namespace, requested.run, observed_states)
        return unmet
