"""Evaluation of gates: judges the observed states of the objects that conditions name, and writes the verdict to Redis.

Only news is written, or an answer that a waiter has asked for. A verdict other than Waiting is final, so the API is
asked for the present state of everything that it is based on.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final, cast

from konductor_core.conditions import evaluate as gates
from konductor_core.conditions.cycles import CycleSearch
from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.objects.projection import Problem
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.opening.gates import evaluate, in_run, recheck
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
"""Keys of one gate that are evaluated together, of those with waiters and of those used last."""


class GateController:
    """Evaluates gates. `note` must be called with every snapshot of any object.

    `add` makes a gate due in the work queue when its condition `Ready` may have changed; see `problem`.
    """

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
        self._targets: dict[ObjectRef, tuple[ObjectRef, ...]] = {}
        self._recorder = recorder
        self._reported: dict[ObjectRef, set[tuple[str, str]]] = {}
        """The remedies that Events have told about each undecided gate, with the uid of its resource."""
        self._queue = object_queue(self._work)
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

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Queue the gates that refer to an object, and the object itself if it is a gate."""
        if key.kind == Kind.GATE:
            named = gates.references(status.spec, key.namespace) if isinstance(status, GateStatus) else ()
            self._set_targets(key, tuple(dict.fromkeys(target.parent for target in named)))
            is_over = not isinstance(status, GateStatus) or not (_is_followed(status) or status.spec.keyed)
            self._state_reader.watch(key, () if is_over else named)
            if is_over:
                self._reported.pop(key, None)
            if status is None:
                self._queue.forget(key)
            else:
                self._queue.add(key)
        self._state_reader.changed(key)

    def problem(self, status: Status) -> Problem | None:
        """Return the dependency cycle that keeps a gate from opening, or None."""
        if not isinstance(status, GateStatus) or status.verdict != "Waiting":
            return None
        start = status.ref
        search = CycleSearch(start, self._gates_behind(start))
        while search.pending:
            gate = search.next()
            search.add(gate, self._gates_behind(gate))
        return Problem("Cycle", f"{search.describe()}: none of them can open.") if search.cycle else None

    # ---------------------------------------------------------------------------------------------- dependencies

    def _set_targets(self, gate: ObjectRef, targets: tuple[ObjectRef, ...]) -> None:
        """Record the objects that a gate's conditions name, and add the gates whose cycles may have changed."""
        before = self._targets.get(gate, ())
        if targets == before:
            return
        self._state_reader.follow(gate, targets)
        affected = self._all_behind(gate)
        if targets:
            self._targets[gate] = targets
        else:
            self._targets.pop(gate, None)
        for each in affected | self._all_behind(gate):
            self._add(each)

    def _gates_behind(self, gate: ObjectRef) -> list[ObjectRef]:
        """Return the gates that a gate's conditions name."""
        return [each for each in self._targets.get(gate, ()) if each.kind == Kind.GATE]

    def _all_behind(self, gate: ObjectRef) -> set[ObjectRef]:
        """Return the gates that a gate waits for, directly or not: those with which it can form a cycle."""
        found: set[ObjectRef] = set()
        due = [gate]
        while due:
            for each in self._gates_behind(due.pop()):
                if each in self._targets and each not in found:
                    found.add(each)
                    due.append(each)
        return found - {gate}

    def _target_changed(self, dependent: ObjectRef) -> None:
        if dependent.kind == Kind.GATE:
            self._queue.add(dependent)

    # ------------------------------------------------------------------------------------------------ evaluation

    async def _work(self, gate: ObjectRef) -> None:
        """Evaluate one gate, or each key of a keyed one: those with waiters, and those used last."""
        status = await self._store.read(gate)
        if not isinstance(status, GateStatus):
            self._set_targets(gate, ())
            self._queue.forget(gate)
        elif status.spec.keyed:
            listed = await self._store.run(read_keys(keys_of(gate), KEYS_EVALUATED, KEYS_EVALUATED))
            keys = cast("tuple[GateStatus, ...]", listed.statuses)
            for key in keys:
                await self._evaluate(key)
            await self._recheck(keys)
        else:
            await self._evaluate(status)
            await self._recheck((status,))

    async def _recheck(self, statuses: tuple[GateStatus, ...]) -> None:
        """Store the present state of the conditions of a failed gate, or of the failed keys of one gate."""
        observed_states: dict[ObjectRef, ObservedState] = {}
        read: set[ObjectRef] = set()  # a failed Job costs a call of the API, so the keys share what is read
        for status in statuses:
            if status.verdict == "Failed" and _is_followed(status):
                spec = await self._store.run(in_run(status))
                targets = set(gates.references(spec, status.namespace))
                observed_states |= await self._state_reader.read(targets - read, status.namespace, fresh=False)
                read |= targets
                present = gates.judge(spec, status.namespace, observed_states)
                await self._store.run(recheck(keys_of(status.ref), status, present.checks))

    async def _evaluate(self, status: GateStatus) -> None:
        if status.verdict != "Waiting":
            return
        spec = await self._store.run(in_run(status))
        verdict = await self._judge(spec, status, fresh=False)
        if verdict.phase != "Waiting":
            verdict = await self._judge(spec, status, fresh=True)
        await self._report_remedies(status.ref.parent, verdict)
        if not gates.is_news(status, verdict):
            return
        written = await self._store.run(evaluate(keys_of(status.ref), status.epoch, status.spec, verdict))
        if written and verdict.phase != "Waiting":
            log.info("%s: %s", status.ref, verdict.reason or "all conditions are met")

    async def _report_remedies(self, gate: ObjectRef, verdict: gates.ConditionsVerdict) -> None:
        """Write an Event for each kind that cannot be read."""
        resource = self._cache.resource(gate)
        if resource is None or gate not in self._targets:
            return
        reported = self._reported.setdefault(gate, set())
        for check in verdict.checks:
            if check.remedy and (resource.uid, check.remedy) not in reported:
                message = f"The gate cannot read {check.ref.relative_to(gate.namespace)}: {check.message}."
                await self._recorder.emit(gate, resource.uid, "UnreadableKind", message)
                reported.add((resource.uid, check.remedy))

    async def _judge(self, spec: GateSpec, status: GateStatus, *, fresh: bool) -> gates.ConditionsVerdict:
        namespace = status.namespace
        observed_states = await self._state_reader.read(gates.references(spec, namespace), namespace, fresh=fresh)
        return gates.judge(spec, namespace, observed_states, status.checks)


def _is_followed(gate: GateStatus) -> bool:
    """Tell if the conditions of a gate still matter: for its verdict, or for the repair of its failure."""
    return gate.verdict == "Waiting" or (gate.verdict == "Failed" and not gate.is_superseded)
