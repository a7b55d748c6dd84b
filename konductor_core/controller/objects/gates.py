"""Evaluates Gates: judges each condition by the state of the object that it names, and writes the verdict to Redis.

A gate is written only if its result has changed, or if a waiter has asked for an evaluation. A verdict other than
Waiting is final, and the cluster cache may lag. So before such a verdict is written, all its objects are read again
from the API.

The *targets* of a gate are the objects that its conditions name, such as the Job `migrate` or another gate.

A *snapshot* (`status`) is the state of an object, as read from Redis. A *keyed* gate has many independent copies, its
*keys*, usually one for each *run*: one execution of a pipeline, such as tonight's. A gate is *superseded* if it has
failed only because a mutex's `onConflict` has cancelled the awaited work.
"""

import logging
from typing import TYPE_CHECKING, Final, cast

from konductor_core.conditions import evaluate as gates
from konductor_core.conditions.cycles import CycleSearch, gates_to_open
from konductor_core.controller.objects.projection import Problem
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.opening.gates import evaluate, in_run, recheck
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.models import GateStatus
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.conditions.observed_states import ObservedState
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.models import GateSpec
    from konductor_core.models.objects import Status

__all__ = ["GateController"]

log = logging.getLogger(__name__)

KEYS_EVALUATED: Final = 500
"""How many keys with waiters are evaluated of a keyed gate at a time, and how many of the keys used last."""


class GateController:
    """Evaluates a gate whenever it or one of its targets changes. `note` must be called with every snapshot."""

    def __init__(
        self,
        cache: ClusterCache,
        store: RedisStore,
        state_reader: ObservedStateReader,
        *,
        add: Callable[[ObjectRef], None],
        recorder: EventRecorder,
    ) -> None:
        self._cache = cache
        self._store = store
        self._state_reader = state_reader
        self._add = add
        """Queues a gate for reconciliation. Called when the gate's `problem`, and so its condition `Ready`, may
        change."""
        self._targets: dict[ObjectRef, tuple[ObjectRef, ...]] = {}
        """The targets of each gate. A key of a keyed object is listed as that object."""
        self._gates_to_open: dict[ObjectRef, list[ObjectRef]] = {}
        """For each gate that waits for other gates to open, those gates."""
        self._recorder = recorder
        self._reported_remedies: dict[ObjectRef, set[tuple[str, str]]] = {}
        """For each undecided gate, the remedies that Events have reported, each paired with the resource's UID."""
        self._queue = object_queue(self._evaluate_gate)
        state_reader.event_handlers.append(self._target_changed)

    async def run(self) -> None:
        """Evaluate until cancelled."""
        for gate in self._targets:
            self._queue.add(gate)
        try:
            await self._queue.run()
        finally:  # the first check of the next leader starts these watches again
            for gate in self._targets:
                self._state_reader.watch(gate, ())

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Queue the gates that name an object, and the object itself if it is a gate."""
        if ref.kind == Kind.GATE:
            references = gates.references(status.spec, ref.namespace) if isinstance(status, GateStatus) else ()
            self._set_targets(ref, tuple(dict.fromkeys(target.parent for target in references)))
            conditions = status.spec.conditions if isinstance(status, GateStatus) else ()
            self._set_gates_to_open(ref, gates_to_open(conditions, ref.namespace))
            is_followed = isinstance(status, GateStatus) and (_conditions_matter(status) or status.spec.keyed)
            self._state_reader.watch(ref, references if is_followed else ())
            if not is_followed:
                self._reported_remedies.pop(ref, None)
            if status is None:
                self._queue.forget(ref)
            else:
                self._queue.add(ref)
        self._state_reader.changed(ref)

    def problem(self, status: Status) -> Problem | None:
        """Return the dependency cycle that keeps a gate from opening, or None."""
        if not isinstance(status, GateStatus) or status.verdict != "Waiting":
            return None
        start = status.ref
        search = CycleSearch(start, self._awaited_gates(start))
        while search.pending:
            gate = search.next()
            search.add(gate, self._awaited_gates(gate))
        return Problem("Cycle", f"{search.describe()}: none of them can open.") if search.cycle else None

    # ---------------------------------------------------------------------------------------------- dependencies

    def _set_targets(self, gate: ObjectRef, targets: tuple[ObjectRef, ...]) -> None:
        """Record a gate's targets, and follow their changes."""
        if targets == self._targets.get(gate, ()):
            return
        self._state_reader.follow(gate, targets)
        if targets:
            self._targets[gate] = targets
        else:
            del self._targets[gate]

    def _set_gates_to_open(self, gate: ObjectRef, awaited_gates: list[ObjectRef]) -> None:
        """Record which gates a gate waits for, and queue for reconciliation the gates whose cycles may have changed."""
        if awaited_gates == self._awaited_gates(gate):
            return
        affected = self._all_awaited_gates(gate)
        if awaited_gates:
            self._gates_to_open[gate] = awaited_gates
        else:
            del self._gates_to_open[gate]
        for affected_gate in affected | self._all_awaited_gates(gate):
            self._add(affected_gate)

    def _awaited_gates(self, gate: ObjectRef) -> list[ObjectRef]:
        """Return the gates that must open before a gate can."""
        return self._gates_to_open.get(gate, [])

    def _all_awaited_gates(self, gate: ObjectRef) -> set[ObjectRef]:
        """Return the gates that a gate waits for, directly or through others. Only these can be in a cycle with it."""
        reached: set[ObjectRef] = set()
        unvisited = [gate]
        while unvisited:
            for awaited_gate in self._awaited_gates(unvisited.pop()):
                if awaited_gate in self._gates_to_open and awaited_gate not in reached:
                    reached.add(awaited_gate)
                    unvisited.append(awaited_gate)
        return reached - {gate}

    def _target_changed(self, dependent: ObjectRef) -> None:
        """Queue a gate of which a target has changed. The reader also reports pods, which are handled elsewhere."""
        if dependent.kind == Kind.GATE:
            self._queue.add(dependent)

    # ------------------------------------------------------------------------------------------------ evaluation

    async def _evaluate_gate(self, gate: ObjectRef) -> None:
        """Evaluate one gate. Of a keyed gate, evaluate the keys that have waiters, and the keys used last."""
        status = await self._store.read(gate)
        if not isinstance(status, GateStatus):
            self._set_targets(gate, ())
            self._queue.forget(gate)
        elif status.spec.keyed:
            listing = await self._store.run(read_keys(keys_of(gate), KEYS_EVALUATED, KEYS_EVALUATED))
            key_statuses = cast("tuple[GateStatus, ...]", listing.statuses)
            for key_status in key_statuses:
                await self._evaluate(key_status)
            await self._recheck(key_statuses)
        else:
            await self._evaluate(status)
            await self._recheck((status,))

    async def _recheck(self, statuses: tuple[GateStatus, ...]) -> None:
        """Store the present state of the conditions of a failed gate, or of the failed keys of one gate."""
        observed_states: dict[ObjectRef, ObservedState] = {}
        read_targets: set[ObjectRef] = set()  # a failed Job costs a call of the API, so the keys share what is read
        for status in statuses:
            if status.verdict == "Failed" and _conditions_matter(status):
                spec = await self._store.run(in_run(status))
                targets = set(gates.references(spec, status.namespace))
                observed_states |= await self._state_reader.read(targets - read_targets, status.namespace, fresh=False)
                read_targets |= targets
                present_verdict = gates.judge(spec, status.namespace, observed_states)
                await self._store.run(recheck(keys_of(status.ref), status, present_verdict.checks))

    async def _evaluate(self, status: GateStatus) -> None:
        """Judge the conditions of an undecided gate or key, and write the result to Redis if it is new."""
        if status.verdict != "Waiting":
            return
        # For a key of the gate, a condition that names a keyed object without a key means the key of the same name.
        spec = await self._store.run(in_run(status))
        verdict = await self._judge(spec, status, fresh=False)
        if verdict.phase != "Waiting":
            verdict = await self._judge(spec, status, fresh=True)
        await self._report_remedies(status.ref.parent, verdict)
        if not gates.is_news(status, verdict):
            return
        was_written = await self._store.run(evaluate(keys_of(status.ref), status.epoch, status.spec, verdict))
        if was_written and verdict.phase != "Waiting":
            log.info("%s: %s", status.ref, verdict.reason or "all conditions are met")

    async def _report_remedies(self, gate: ObjectRef, verdict: gates.ConditionsVerdict) -> None:
        """Write an Event, once, for each condition whose kind the controller cannot read."""
        resource = self._cache.resource(gate)
        if resource is None or gate not in self._targets:
            return
        reported = self._reported_remedies.setdefault(gate, set())
        for check in verdict.checks:
            if check.remedy and (resource.uid, check.remedy) not in reported:
                message = f"The gate cannot read {check.ref.relative_to(gate.namespace)}: {check.message}."
                await self._recorder.emit(gate, resource.uid, "UnreadableKind", message)
                reported.add((resource.uid, check.remedy))

    async def _judge(self, spec: GateSpec, status: GateStatus, *, fresh: bool) -> gates.ConditionsVerdict:
        """Return the verdict on a gate's conditions. With `fresh`, read the targets again, bypassing the watches."""
        namespace = status.namespace
        observed_states = await self._state_reader.read(gates.references(spec, namespace), namespace, fresh=fresh)
        return gates.judge(spec, namespace, observed_states, status.checks)


def _conditions_matter(gate: GateStatus) -> bool:
    """Return whether a gate's conditions still matter: for its verdict, or to show how far its failure is repaired."""
    return gate.verdict == "Waiting" or (gate.verdict == "Failed" and not gate.is_superseded)
