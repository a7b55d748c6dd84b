"""Evaluation of gates in a local run."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Final

from koncli.local.control.objects import KEYS, RETRY_S
from koncli.local.control.observed_states import LocalStateReader
from konductor_core.conditions.evaluate import is_news, judge, references
from konductor_core.errors import NotFound, Unavailable
from konductor_core.flows.opening import gates
from konductor_core.models import GateStatus
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Collection

    from koncli.local.control.conditions import LocalWaitForTracker
    from koncli.local.pipeline import LocalCluster
    from konductor_core import AsyncKonductor

_BY_HAND: Final = "open the gate with koncli gate open"
_BATCH_S: Final = 0.05
"""Seconds between two evaluations of gates, so that simultaneous changes are evaluated together."""


class GateLoop:
    """Evaluates the gates of the run's namespaces, and then the `conditions` of its pods.

    Gates of a custom resource belong to a controller, and those in `existing` must not change.
    """

    def __init__(
        self, k: AsyncKonductor, cluster: LocalCluster, existing: Collection[ObjectRef], conditions: LocalWaitForTracker
    ) -> None:
        self._k = k
        self._cluster = cluster
        self._existing = existing
        self._wake = asyncio.Event()
        self._conditions = conditions

    def wake(self) -> None:
        """Evaluate again: an object or a pod has changed."""
        self._wake.set()

    async def run(self) -> None:
        """Evaluate all gates whenever something changes, until cancelled."""
        while True:
            self._wake.clear()
            state_reader = LocalStateReader(self._k, self._cluster)
            try:
                for namespace in self._cluster.namespaces.names:
                    for kind, name in await self._k.in_namespace(namespace).objects(Kind.GATE):
                        if (gate := ObjectRef(kind, namespace, name)) not in self._existing:
                            await self._evaluate(gate, state_reader)
                await self._conditions.judge(state_reader)
            except Unavailable:
                state_reader.due_ms = round(RETRY_S * 1000)
            waiting = asyncio.create_task(self._wake.wait())
            await asyncio.wait({waiting}, timeout=state_reader.due_ms / 1000)
            waiting.cancel()
            await asyncio.sleep(_BATCH_S)

    async def _evaluate(self, gate: ObjectRef, state_reader: LocalStateReader) -> None:
        with contextlib.suppress(NotFound):
            status: GateStatus = await state_reader.read(gate)
            handle = self._k.in_namespace(gate.namespace).gate(gate.name)
            for each in (await handle.keys(KEYS)).statuses if status.spec.keyed else (status,):
                if isinstance(each, GateStatus) and each.verdict == "Waiting" and each.owner == "cli":
                    await self._judge(each, state_reader)

    async def _judge(self, status: GateStatus, state_reader: LocalStateReader) -> None:
        spec = await self._k.driver.run(gates.in_run(status))
        known = await state_reader.of(references(spec, status.namespace), _BY_HAND)
        verdict = judge(spec, status.namespace, known, status.checks)
        if is_news(status, verdict):
            keys = ObjectKeys(status.namespace, Kind.GATE, status.name, status.key)
            await self._k.driver.run(gates.evaluate(keys, status.epoch, status.spec, verdict))
