"""Evaluates Gates in a local run, as the controller does in a cluster: a Gate opens once its conditions are met.

A *keyed* Gate has an independent copy for each *key*, such as a date. Each copy is evaluated by itself.
"""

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

_OPEN_BY_HAND: Final = "open the gate with koncli gate open"
"""The advice for a condition that a local run cannot judge."""
_BATCH_S: Final = 0.05
"""Seconds between two evaluations of gates, so that simultaneous changes are evaluated together."""


class GateLoop:
    """Evaluates the Gates of the run's namespaces, and then the `wait-for` conditions of its pods.

    It leaves two sorts of Gates alone. Those of a custom resource belong to a controller, and those in `existing` were
    in Redis before the run and must not change.
    """

    def __init__(
        self, k: AsyncKonductor, cluster: LocalCluster, existing: Collection[ObjectRef], conditions: LocalWaitForTracker
    ) -> None:
        self._k = k
        self._cluster = cluster
        self._existing = existing
        self._wake = asyncio.Event()
        self._conditions = conditions
        self._evaluating = asyncio.Lock()

    def wake(self) -> None:
        """Evaluate again: an object or a pod has changed."""
        self._wake.set()

    async def run(self) -> None:
        """Evaluate all gates whenever something changes, until cancelled."""
        while True:
            self._wake.clear()
            state_reader = LocalStateReader(self._k, self._cluster)
            try:
                await self._evaluate_all(state_reader)
                await self._conditions.judge(state_reader)
            except Unavailable:
                state_reader.due_ms = round(RETRY_S * 1000)
            # Sleep until something changes, or until time alone may change a result.
            waiting = asyncio.create_task(self._wake.wait())
            await asyncio.wait({waiting}, timeout=state_reader.due_ms / 1000)
            waiting.cancel()
            await asyncio.sleep(_BATCH_S)

    async def evaluate_now(self) -> None:
        """Evaluate all gates, without waiting for the loop's next round. Raises `Unavailable`."""
        await self._evaluate_all(LocalStateReader(self._k, self._cluster))

    async def _evaluate_all(self, state_reader: LocalStateReader) -> None:
        async with self._evaluating:  # or an older verdict of the loop could be stored after that of `evaluate_now`
            for namespace in self._cluster.namespaces.names:
                for kind, name in await self._k.in_namespace(namespace).objects(Kind.GATE):
                    if (gate := ObjectRef(kind, namespace, name)) not in self._existing:
                        await self._evaluate(gate, state_reader)

    async def _evaluate(self, gate: ObjectRef, state_reader: LocalStateReader) -> None:
        """Evaluate a Gate, or each of its keys, if it still waits and no custom resource owns it."""
        with contextlib.suppress(NotFound):
            status: GateStatus = await state_reader.read(gate)
            handle = self._k.in_namespace(gate.namespace).gate(gate.name)
            copies = (await handle.keys(KEYS)).statuses if status.spec.keyed else (status,)
            for copy in copies:
                # The owner is "cli" if no custom resource owns the Gate.
                if isinstance(copy, GateStatus) and copy.verdict == "Waiting" and copy.owner == "cli":
                    await self._evaluate_one(copy, state_reader)

    async def _evaluate_one(self, status: GateStatus, state_reader: LocalStateReader) -> None:
        """Judge one Gate or key. Store the verdict if it has changed, or a waiter has asked for an evaluation."""
        # In this spec, a condition that names a keyed object without a key has the key of this Gate.
        spec = await self._k.driver.run(gates.in_run(status))
        observed_states = await state_reader.of(references(spec, status.namespace), _OPEN_BY_HAND)
        verdict = judge(spec, status.namespace, observed_states, status.checks)
        if is_news(status, verdict):
            keys = ObjectKeys(status.namespace, Kind.GATE, status.name, status.key)
            await self._k.driver.run(gates.evaluate(keys, status.epoch, status.spec, verdict))
