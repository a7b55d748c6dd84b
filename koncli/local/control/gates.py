"""Evaluates Gates in a local run, as the controller does in a cluster: a Gate opens once its conditions are met.

A *keyed* Gate has an independent copy for each *key*, such as a date. Each copy is evaluated by itself.
"""

import asyncio
import contextlib
import time
from typing import TYPE_CHECKING, Final

from koncli.local.control.leases import KEYS
from koncli.local.control.objects import RETRY_S
from koncli.local.control.observed_states import LocalStateReader
from konductor_core.conditions.evaluate import is_news, judge, references
from konductor_core.errors import NotFound, Unavailable
from konductor_core.flows.opening import gates
from konductor_core.models import GateStatus
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import HEARTBEAT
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
        self._changed: set[ObjectRef] | None = None
        """The workloads and objects that have changed since the last round. None if any may have."""
        self._gates: set[ObjectRef] = set()
        """The Gates of the run's namespaces, and those that have been deleted."""

    def wake(self, changed: ObjectRef | None) -> None:
        """Evaluate what depends on a workload or an object that has changed. With None, evaluate everything."""
        if changed is None:
            self._changed = None
        elif self._changed is not None:
            self._changed.add(changed)
        self._wake.set()

    async def run(self) -> None:
        """Evaluate the gates and pods that each change concerns, until cancelled."""
        state_reader = LocalStateReader(self._k, self._cluster)
        all_due_at = 0.0
        while True:
            self._wake.clear()
            changed, self._changed = self._changed, set()
            try:
                if changed is None or time.monotonic() >= all_due_at:  # some changes, such as an expiry, send no nudge
                    state_reader = LocalStateReader(self._k, self._cluster)
                    all_due_at = time.monotonic() + HEARTBEAT / 1000
                    await self._list_gates()
                else:
                    state_reader.begin_round(changed)
                    self._gates |= {ref for ref in changed if ref.kind == Kind.GATE}
                await self._evaluate_all(state_reader)
                await self._conditions.judge(state_reader)
            except Unavailable:
                self._changed = None
                state_reader.due_ms = round(RETRY_S * 1000)
            # Sleep until something changes, or until time alone may change a result.
            waiting = asyncio.create_task(self._wake.wait())
            await asyncio.wait({waiting}, timeout=state_reader.due_ms / 1000)
            waiting.cancel()
            await asyncio.sleep(_BATCH_S)

    async def evaluate_now(self) -> None:
        """Evaluate all gates, without waiting for the loop's next round. Raises `Unavailable`."""
        await self._list_gates()
        await self._evaluate_all(LocalStateReader(self._k, self._cluster))

    async def _list_gates(self) -> None:
        for namespace in self._cluster.namespaces.names:
            listed = await self._k.in_namespace(namespace).objects(Kind.GATE)
            self._gates |= {ObjectRef(kind, namespace, name) for kind, name in listed}

    async def _evaluate_all(self, state_reader: LocalStateReader) -> None:
        """Evaluate the Gates for which something has changed."""
        async with self._evaluating:  # or an older verdict of the loop could be stored after that of `evaluate_now`
            for gate in sorted(self._gates):
                if gate not in self._existing and gate not in state_reader.judged:
                    state_reader.judged.add(gate)  # first, because a new verdict takes it out again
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
        observed_states = await state_reader.of(references(spec, status.namespace), _OPEN_BY_HAND, status.ref.parent)
        verdict = judge(spec, status.namespace, observed_states, status.checks)
        if is_news(status, verdict):
            keys = ObjectKeys(status.namespace, Kind.GATE, status.name, status.key)
            await self._k.driver.run(gates.evaluate(keys, status.epoch, status.spec, verdict))
            state_reader.forget(status.ref.parent)  # what waits for this Gate may go on in this round
