"""Evaluation of gates: collects facts about the objects that conditions name, and writes the verdict to Redis.

Only news is written, or an answer that a waiter has asked for. A verdict other than Waiting is final, so the API is
asked for the present state of everything that it is based on.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from typing import TYPE_CHECKING, Final, cast

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.objects.projection import Problem
from konductor_core.controller.watches.gate_subjects import GateSubjects
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import InvalidInput
from konductor_core.flows.opening.gates import evaluate, in_run
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.gates import evaluate as gates
from konductor_core.gates.cycles import CycleSearch
from konductor_core.gates.facts import FACTS, Fact, fact_of
from konductor_core.kube_client import Scope
from konductor_core.models import GateStatus
from konductor_core.pods.annotations import PREFIX
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeJob
from konductor_core.work.attempts import Attempt
from konductor_core.work.superseded import workload_fact

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Iterable

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import Namespace, Pod, View
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import GateSpec
    from konductor_core.models.objects import Status
    from konductor_core.values.api_kinds import ApiKind

__all__ = ["GateController"]

log = logging.getLogger(__name__)

_OURS: Final = frozenset(Kind)
KEYS_EVALUATED: Final = 500
"""Keys of one gate that are evaluated together, of those with waiters and of those used last."""


class GateController:
    """Evaluates gates. `note` must be called with every snapshot of any object.

    `add` makes a gate due in the work queue when its condition `Ready` may have changed; see `problem`.
    `known_pods` returns what the ledger has under the uid of a Job or a pod. `kinds` are the further kinds allowed.
    """

    def __init__(
        self,
        view: View,
        api: KubernetesClient,
        store: Store,
        known_pods: Callable[[str], Awaitable[list[Attempt]]],
        *,
        add: Callable[[ObjectRef], None],
        notices: Notices,
        kinds: Collection[ApiKind],
    ) -> None:
        self._view = view
        self._api = api
        self._store = store
        self._known_pods = known_pods
        self._add = add
        self._targets: dict[ObjectRef, tuple[ObjectRef, ...]] = {}
        self._gates_of: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        self._places: dict[ObjectRef, frozenset[tuple[str, str]]] = {}
        """Kinds and namespaces of the objects of Kubernetes that each undecided gate names."""
        self._subjects = GateSubjects(
            api, view.workloads, kinds, changed=self._changed, kind_changed=self._kind_changed
        )
        self._notices = notices
        self._reported: dict[ObjectRef, set[tuple[str, str]]] = {}
        """The remedies that Events have told about each undecided gate, with the uid of its resource."""
        self._queue = object_queue(self._work)
        view.pods.listeners.append(self._pod_changed)
        view.namespaces.listeners.append(self._namespace_changed)

    async def run(self) -> None:
        """Evaluate until cancelled."""
        for gate in self._targets:
            self._queue.add(gate)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._subjects.run())
            tasks.create_task(self._queue.run())

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Queue the gates that refer to an object, and the object itself if it is a gate."""
        if key.kind == Kind.GATE:
            named = gates.references(status.spec, key.namespace) if isinstance(status, GateStatus) else ()
            self._set_targets(key, tuple(dict.fromkeys(target.parent for target in named)))
            is_decided = not isinstance(status, GateStatus) or (status.verdict != "Waiting" and not status.spec.keyed)
            self._set_places(key, () if is_decided else named)
            if status is None:
                self._queue.forget(key)
            else:
                self._queue.add(key)
        self._changed(key)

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
        for target in before:
            self._gates_of[target].discard(gate)
            if not self._gates_of[target]:
                del self._gates_of[target]
        for target in targets:
            self._gates_of[target].add(gate)
        affected = self._all_behind(gate)
        if targets:
            self._targets[gate] = targets
        else:
            self._targets.pop(gate, None)
        for each in affected | self._all_behind(gate):
            self._add(each)

    def _set_places(self, gate: ObjectRef, targets: Iterable[ObjectRef]) -> None:
        """Watch the objects of Kubernetes that an undecided gate names, in their namespaces."""
        places = frozenset((each.kind, each.namespace) for each in targets if each.kind not in _OURS)
        if places == self._places.get(gate, frozenset()):
            return
        self._places.pop(gate, None)
        self._reported.pop(gate, None)
        if places:
            self._places[gate] = places
        self._subjects.want(set().union(*self._places.values()))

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

    def _changed(self, target: ObjectRef) -> None:
        for gate in self._gates_of.get(target, ()):
            self._queue.add(gate)

    def _kind_changed(self, kind: str) -> None:
        for target in self._gates_of:
            if target.kind == kind:
                self._changed(target)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        for pod in filter(None, (before, after)):
            if pod.wanted.acquires or (pod.attempt and pod.attempt.is_ended_by_konductor):
                self._changed(key)
                self._changed(ObjectRef("Job", key.namespace, pod.job))

    def _namespace_changed(self, name: str, before: Namespace | None, after: Namespace | None) -> None:
        if (before and before.gates_from) != (after and after.gates_from):
            for target in [each for each in self._gates_of if each.namespace == name]:
                self._changed(target)

    # ------------------------------------------------------------------------------------------------ evaluation

    async def _work(self, gate: ObjectRef) -> None:
        """Evaluate one gate, or each key of a keyed one: those with waiters, and those used last."""
        status = await self._store.read(gate)
        if not isinstance(status, GateStatus):
            self._set_targets(gate, ())
            self._queue.forget(gate)
        elif status.spec.keyed:
            for key in (await self._store.run(read_keys(keys_of(gate), KEYS_EVALUATED, KEYS_EVALUATED))).statuses:
                await self._evaluate(cast("GateStatus", key))
        else:
            await self._evaluate(status)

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

    async def _report_remedies(self, gate: ObjectRef, verdict: gates.Verdict) -> None:
        """Write an Event for each kind that cannot be read."""
        resource = self._view.resource(gate)
        if resource is None or gate not in self._places:
            return
        reported = self._reported.setdefault(gate, set())
        for check in verdict.checks:
            if check.remedy and (resource.uid, check.remedy) not in reported:
                message = f"The gate cannot read {check.ref.relative_to(gate.namespace)}: {check.message}."
                await self._notices.tell(gate, resource.uid, "UnreadableKind", message)
                reported.add((resource.uid, check.remedy))

    async def _judge(self, spec: GateSpec, status: GateStatus, *, fresh: bool) -> gates.Verdict:
        namespace = status.namespace
        facts: dict[ObjectRef, Fact] = {}
        for target in gates.references(spec, namespace):
            fact = await self._fact(target, namespace, fresh=fresh)
            if fact is not None:
                facts[target] = fact
        return gates.judge(spec, namespace, facts, status.checks)

    async def _fact(self, target: ObjectRef, home: str, *, fresh: bool) -> Fact | None:
        """Return the state of an object for a gate in the namespace `home`, or None if it does not exist."""
        namespace = self._view.namespaces.items.get(target.namespace)
        if target.namespace != home and namespace and not gates.may_look(namespace.gates_from, home):
            return gates.forbidden(target, home)
        if target.kind == "Service":
            return await self._subjects.service(target, fresh=fresh)
        if target.kind in FACTS:
            return await (self._fetched(target) if fresh else self._seen(target))
        if target.kind not in _OURS:
            return await self._subjects.resource(target, fresh=fresh)
        try:
            status = await self._store.glance(target)
        except InvalidInput as error:  # the object is not keyed, or has no key without a name
            return Fact(str(error))
        return None if status is None else fact_of(status)

    async def _seen(self, target: ObjectRef) -> Fact | None:
        """Return the last known state of a workload."""
        if not self._subjects.covers(target):
            return await self._fetched(target)
        found = self._view.workloads.items.get(target)
        if found is None:
            return None
        pods = await self._known_pods(found.uid)
        if "Failed" in found.fact.states or any(pod.is_ended_by_konductor for pod in pods):
            return await self._fetched(target)
        return found.fact

    async def _fetched(self, target: ObjectRef) -> Fact | None:
        """Return the present state from the API: the known one may be that of an object that was replaced since."""
        body = await self._api.get(target)
        if body is None:
            return None
        pods = await self._pods_of(KubeJob(body)) if target.kind == "Job" else []
        if pods is None:
            return Fact("Terminating", detail="the end of a deleted pod is not known yet")
        return await self._store.run(workload_fact(target.kind, body, pods))

    async def _pods_of(self, job: KubeJob) -> list[Attempt] | None:
        """Return the present pods of a Job, and deleted ones that the ledger knows. None if the watch of pods lags."""
        is_coordinated = any(name.startswith(PREFIX) for name in job.template.annotations)
        if not is_coordinated and not await self._known_pods(job.uid):
            return []
        labels = (job.spec.get("selector") or {}).get("matchLabels") or {}
        scope = Scope("Pod", job.namespace, ",".join(f"{name}={value}" for name, value in labels.items()))
        listed, _ = await self._api.snapshot(scope, Attempt.read)
        pods = {pod.uid: pod for pod in listed if pod and pod.job_uid == job.uid}
        known = await self._known_pods(job.uid)
        for seen in self._view.pods.items.values():
            if seen.job_uid == job.uid and seen.uid not in pods and seen.wanted.acquires and not seen.ended:
                return None
        for pod in known:
            pods[pod.uid] = pods[pod.uid].after(pod) if pod.uid in pods else pod
        return list(pods.values())
