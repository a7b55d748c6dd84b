"""Evaluation of gates in a local run."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Any, Final

from koncli.local.control.bodies import deployment_body, job_body, pod_body
from koncli.local.control.objects import KEYS, RETRY_S
from konductor_core.errors import InvalidInput, KonductorError, NotFound
from konductor_core.flows.opening import gates
from konductor_core.flows.reading import snapshots
from konductor_core.gates.evaluate import is_news, judge, references
from konductor_core.gates.facts import FACTS, Fact, fact_of
from konductor_core.models import GateStatus
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import HEARTBEAT
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from koncli.local.pipeline import LocalCluster
    from konductor_core import AsyncKonductor
    from konductor_core.models import Status

_BATCH_S: Final = 0.05
"""Seconds between two evaluations of gates, so that simultaneous changes are evaluated together."""


class GateLoop:
    """Evaluates the gates of the run's namespaces.

    Those of a custom resource belong to a controller, and those in `existing` must not change.
    """

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster, existing: Collection[ObjectRef]) -> None:
        self._k = k
        self._cluster = cluster
        self._existing = existing
        self._wake = asyncio.Event()
        self._due_ms = HEARTBEAT

    def wake(self) -> None:
        """Evaluate again: an object or a pod has changed."""
        self._wake.set()

    async def run(self) -> None:
        """Evaluate all gates whenever something changes, until cancelled."""
        while True:
            self._wake.clear()
            self._due_ms = HEARTBEAT
            try:
                for namespace in self._cluster.namespaces.names:
                    for kind, name in await self._k.in_namespace(namespace).objects(Kind.GATE):
                        if (gate := ObjectRef(kind, namespace, name)) not in self._existing:
                            await self._evaluate(gate)
            except KonductorError:  # Redis is unavailable
                self._due_ms = round(RETRY_S * 1000)
            waiting = asyncio.create_task(self._wake.wait())
            await asyncio.wait({waiting}, timeout=self._due_ms / 1000)
            waiting.cancel()
            await asyncio.sleep(_BATCH_S)

    async def _evaluate(self, gate: ObjectRef) -> None:
        with contextlib.suppress(NotFound):
            status: GateStatus = await self._read(gate)
            handle = self._k.in_namespace(gate.namespace).gate(gate.name)
            for each in (await handle.keys(KEYS)).statuses if status.spec.keyed else (status,):
                if isinstance(each, GateStatus) and each.verdict == "Waiting" and each.owner == "cli":
                    await self._judge(each)

    async def _judge(self, status: GateStatus) -> None:
        spec = await self._k.driver.run(gates.in_run(status))
        facts = {each: await self._fact(each) for each in references(spec, status.namespace)}
        known = {each: fact for each, fact in facts.items() if fact is not None}
        verdict = judge(spec, status.namespace, known)
        if is_news(status, verdict):
            keys = ObjectKeys(status.namespace, Kind.GATE, status.name, status.key)
            await self._k.driver.run(gates.evaluate(keys, status.epoch, status.spec, verdict))

    async def _fact(self, reference: ObjectRef) -> Fact | None:
        """Return the state of an object that a condition names, None if it does not exist."""
        if reference.kind not in FACTS:
            try:
                return fact_of(await self._read(reference))
            except NotFound:
                return None
            except InvalidInput as error:  # the object is not keyed
                return Fact(str(error))
        body = _body(self._cluster, reference)
        return None if body is None else FACTS[reference.kind](body)

    async def _read(self, reference: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own status
        """Read a Konductor object, and evaluate again when time changes it. Raises `NotFound`."""
        keys = ObjectKeys(reference.namespace, Kind(reference.kind), reference.name, reference.key)
        status: Status = await self._k.driver.run(snapshots.glance(keys))
        if status.next_change_ms >= 0:
            self._due_ms = min(self._due_ms, status.next_change_ms)
        return status


def _body(cluster: LocalCluster, reference: ObjectRef) -> Mapping[str, Any] | None:
    """Return a Job, Deployment or Pod of the run as the API server would, with the fields that gates read."""
    named = reference.namespace, reference.name
    if reference.kind == "Job":
        return next((job_body(each) for each in cluster.jobs if (each.spec.pod.namespace, each.name) == named), None)
    if reference.kind == "Deployment":
        deployments = (each for each in cluster.replicas if each.spec.kind == "Deployment")
        return next(
            (deployment_body(each) for each in deployments if (each.spec.pod.namespace, each.name) == named), None
        )
    pod = next((each for each in cluster.pods if (each.spec.namespace, each.name) == named), None)
    return None if pod is None else pod_body(pod, is_bare=pod in cluster.bare)
