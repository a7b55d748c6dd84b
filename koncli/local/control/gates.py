"""Evaluation of gates in a local run."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Any, Final

from koncli.local.control.bodies import job_body, pod_body, replicas_body
from koncli.local.control.objects import KEYS, RETRY_S
from konductor_core.errors import InvalidInput, KonductorError, NotFound
from konductor_core.flows.opening import gates
from konductor_core.flows.reading import snapshots
from konductor_core.gates.evaluate import is_news, judge, references
from konductor_core.gates.facts import FACTS, NO_ENDPOINTS, Fact, endpoints_fact, fact_of, service_fact
from konductor_core.models import GateStatus
from konductor_core.models.gate import STATES
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import HEARTBEAT
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.work.attempts import Attempt
from konductor_core.work.superseded import workload_fact

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from koncli.local.pipeline import LocalCluster
    from konductor_core import AsyncKonductor
    from konductor_core.models import Status

_BY_HAND: Final = "open the gate with koncli gate open"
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
        verdict = judge(spec, status.namespace, known, status.checks)
        if is_news(status, verdict):
            keys = ObjectKeys(status.namespace, Kind.GATE, status.name, status.key)
            await self._k.driver.run(gates.evaluate(keys, status.epoch, status.spec, verdict))

    async def _fact(self, reference: ObjectRef) -> Fact | None:
        """Return the state of an object that a condition names, None if it does not exist."""
        if reference.kind not in STATES:
            return Fact("a local run cannot judge its kind", remedy=_BY_HAND)
        if reference.kind == "Service":
            return _service_fact(self._cluster, reference)
        if reference.kind in FACTS:
            return await self._workload_fact(reference)
        try:
            return fact_of(await self._read(reference))
        except NotFound:
            return None
        except InvalidInput as error:  # the object is not keyed
            return Fact(str(error))

    async def _workload_fact(self, reference: ObjectRef) -> Fact | None:
        body = _body(self._cluster, reference)
        if body is None:
            return None
        pods: list[Attempt] = []
        for job in self._cluster.jobs:
            if ObjectRef("Job", job.spec.pod.namespace, job.name) == reference:
                pods += filter(None, (Attempt.read(pod_body(pod)) for pod in job.pods))
        return await self._k.driver.run(workload_fact(reference.kind, body, pods))

    async def _read(self, reference: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own status
        """Read a Konductor object, and evaluate again when time changes it. Raises `NotFound`."""
        keys = ObjectKeys(reference.namespace, Kind(reference.kind), reference.name, reference.key)
        status: Status = await self._k.driver.run(snapshots.glance(keys))
        if status.next_change_ms >= 0:
            self._due_ms = min(self._due_ms, status.next_change_ms)
        return status


def _service_fact(cluster: LocalCluster, reference: ObjectRef) -> Fact | None:
    """Return the state of a Service of the run: its endpoints are the ready pods that it selects."""
    body = cluster.services.get((reference.namespace, reference.name))
    if body is None:
        return None
    try:
        service = KubeObject(body)
        pods = [pod for pod in cluster.pods if pod.spec.namespace == reference.namespace]
        ready = sum(pod.ready and not pod.stopping and service.selects(pod.spec.labels) for pod in pods)
    except InvalidInput as error:
        return Fact(str(error))
    if (fact := service_fact(body)) != NO_ENDPOINTS:
        return fact
    if not service.spec.get("selector"):
        return Fact("a local run cannot judge a Service without a selector", remedy=_BY_HAND)
    return endpoints_fact(ready)


def _body(cluster: LocalCluster, reference: ObjectRef) -> Mapping[str, Any] | None:
    """Return a workload of the run as the API server would, with the fields that gates read."""
    named = reference.namespace, reference.name
    if reference.kind == "Job":
        return next((job_body(each) for each in cluster.jobs if (each.spec.pod.namespace, each.name) == named), None)
    if reference.kind != "Pod":
        for workload in cluster.replicas:
            if ObjectRef(workload.spec.kind, workload.spec.pod.namespace, workload.name) == reference:
                return replicas_body(workload)
        return None
    pod = next((each for each in cluster.pods if (each.spec.namespace, each.name) == named), None)
    return None if pod is None else pod_body(pod, is_bare=pod in cluster.bare)
