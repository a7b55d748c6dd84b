"""Judges `wait-for` in a local run. No Job is deleted here, so nothing has to remember which Jobs were passed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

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

_UNJUDGED: Final = "leave this condition out of local runs"


class LocalWaitForTracker:
    """Lets each pod go on once its conditions are met, and says what the others wait for."""

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster, say: Callable[[str], None]) -> None:
        self._k = k
        self._cluster = cluster
        self._say = say
        self._since_ms: dict[Pod, int] = {}
        self._noted: set[str] = set()
        """The namespaces whose note for `koncli explain` lists pods of this run."""

    async def judge(self, state_reader: LocalStateReader) -> None:
        """Judge all waiting pods once. Call it every heartbeat, or the notes expire. Raises `KonductorError`."""
        notes: dict[str, list[GatedPod]] = {namespace: [] for namespace in self._noted}
        for pod in list(self._cluster.pods):
            if pod.conditions_met.is_set() or pod.stopping:
                continue
            namespace, before, unmet = pod.identity.namespace, pod.unmet, await self._unmet(pod, state_reader)
            if has_changed(before, unmet):
                now_ms = await self._k.driver.run(dirty_set.now_ms(namespace))
                pod.waited += ended_waits(before, unmet, namespace, now_ms)
                self._since_ms.setdefault(pod, now_ms)
            pod.unmet = unmet
            if not pod.unmet:
                pod.conditions_met.set()
                continue
            if has_changed(before, pod.unmet):
                self._say(f"pod {pod.label} waits for {pod.awaited}")
            notes.setdefault(namespace, []).append(GatedPod(pod.name, self._since_ms[pod], tuple(pod.unmet)))
        for namespace, pods in notes.items():
            await self._k.driver.run(gated_pods.publish(namespace, pods))
        self._noted = {namespace for namespace, pods in notes.items() if pods}
        self._cluster.end_if_hopeless()

    async def _unmet(self, pod: Pod, state_reader: LocalStateReader) -> list[Unmet]:
        namespace, requested = pod.identity.namespace, pod.spec.requested
        key = ObjectRef("Pod", namespace, pod.name)
        conditions = await self._k.driver.run(
            resolve_and_create_keys(requested.conditions, key, pod.identity.uid, requested.run)
        )
        unmet = []
        for condition in conditions:
            target = reference_of(condition, namespace)
            if isinstance(condition, JobSelector):
                known = {target: await state_reader.of_selector(target, pod)}
            elif isinstance(condition, StatusField):
                known = {target: ObservedState("a local run cannot judge a status field", remedy=_UNJUDGED)}
            else:
                known = await state_reader.of([target], _UNJUDGED)
            unmet += unmet_conditions([condition], namespace, requested.run, known)
        return unmet
