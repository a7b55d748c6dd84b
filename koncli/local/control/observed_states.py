"""Reads the states of the objects that the conditions of Gates and of `wait-for` name, in a local run.

Konductor's objects are read from Redis. Workloads and Services come from the local run itself, in the form that an API
server would give them. A *remedy* is the advice that is shown for an object that a local run cannot judge.

A *dependent* is a pod or a Gate whose conditions are judged. It is judged again only when something that it has read
changes, so that the end of one Job does not cost a look at all waiting pods.

The `run` annotation means another kind of run: it names one execution of a pipeline, such as tonight's.
"""

import time
from collections import defaultdict
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any

from koncli.local.control.bodies import job_body, pod_body, replicas_body
from koncli.local.pods.pod import FAILED
from koncli.local.workloads.endings import counts_in_run
from koncli.local.workloads.jobs import Job
from konductor_core.check.label_index import LabelIndex
from konductor_core.conditions.observed_states import (
    NO_ENDPOINTS,
    STATE_FROM_BODY,
    ObservedState,
    endpoints_state,
    service_state,
    state_from_status,
)
from konductor_core.conditions.selections import selection_state
from konductor_core.errors import InvalidInput, NotFound
from konductor_core.flows.reading import snapshots
from konductor_core.models.gate import STATES
from konductor_core.rule_flows.condition_keys import state_of_missing
from konductor_core.rule_flows.superseded import workload_state
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import HEARTBEAT
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.selectors import equalities, selects

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from koncli.local.pipeline import LocalCluster
    from koncli.local.pods.pod import Pod
    from konductor_core import AsyncKonductor
    from konductor_core.models import Status

    Dependent = Pod | ObjectRef


class LocalStateReader:
    """Reads states in rounds of evaluations, and notes which dependents need another evaluation."""

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster) -> None:
        self._k = k
        self._cluster = cluster
        self.due_ms = HEARTBEAT
        """Milliseconds until the next round is due, because time alone may change what was read, as by a timeout."""
        self.judged: set[Dependent] = set()
        """The dependents for which nothing has changed since their last evaluation. The evaluator adds them."""
        self._dependents: dict[ObjectRef, set[Dependent]] = defaultdict(set)
        """For each object or selector, what has read it since its last change. A selector reads its Jobs."""
        self._expiries: dict[ObjectRef, float] = {}
        """The objects that may change unannounced, each with the monotonic time from which that is so."""
        self._job_states: dict[ObjectRef, ObservedState] = {}
        """The states of Jobs, which stay until the Job changes."""
        self._round_states: dict[ObjectRef, dict[tuple[str, str], ObservedState | None]] = defaultdict(dict)
        """The other states of this round, by object, and then by key and remedy. None means that there is no object."""
        self._selections: dict[tuple[ObjectRef, str, str], ObservedState] = {}
        """The states of selectors in this round, by selector, run, and the name of the Job that is left out."""
        self._job_names: dict[ObjectRef, dict[Pod, str]] = {}
        """For each selector of this round, the pods of its Jobs with the name of their Job."""
        self._selected: dict[ObjectRef, dict[ObjectRef, Job]] = {}

    def begin_round(self, changed: Iterable[ObjectRef]) -> None:
        """Begin a round in which these workloads and objects have changed, and those that time may have changed."""
        now = time.monotonic()
        for ref in (*changed, *(ref for ref, expiry in self._expiries.items() if expiry <= now)):
            self.forget(ref)
        self._round_states.clear()
        self._selections.clear()
        self._job_names.clear()
        self.due_ms = min([HEARTBEAT, *(round(1000 * (expiry - now)) + 1 for expiry in self._expiries.values())])

    def forget(self, ref: ObjectRef) -> None:
        """Drop the state of an object that has changed, and have all that has read it judged again."""
        self._expiries.pop(ref, None)
        self._job_states.pop(ref, None)
        self._round_states.pop(ref, None)
        self.judged.discard(ref)
        for dependent in self._dependents.pop(ref, ()):
            self.judged.discard(dependent)
            if isinstance(dependent, ObjectRef) and dependent in self._selected:
                self.forget(dependent)

    async def of(
        self, targets: Iterable[ObjectRef], remedy: str, dependent: Dependent
    ) -> dict[ObjectRef, ObservedState]:
        """Return the states of the objects that exist. `remedy` is for those that a local run cannot judge."""
        states = {}
        for target in targets:
            self._dependents[target.parent].add(dependent)
            if observed_state := self._job_states.get(target) or await self._read_once(target, remedy):
                states[target] = observed_state
        return states

    async def of_selector(self, selector: ObjectRef, pod: Pod) -> ObservedState:
        """Return the state of the Jobs that a selector names for a pod. Its own Job is never among them.

        Within a round, pods that select the same Jobs get the same object.
        """
        self._dependents[selector].add(pod)
        run, selected = pod.spec.requested.run, self._jobs_of(selector)
        if selector not in self._job_names:
            self._job_names[selector] = {own_pod: job.name for job in selected.values() for own_pod in job.pods}
        left_out = self._job_names[selector].get(pod, "")
        if (selector, run, left_out) not in self._selections:
            job_states = await self.of((ref for ref in selected if ref.name != left_out), "", selector)
            # A Job counts only if its `run` annotation, such as tonight's date, fits that of the pod.
            counted = {
                ref.name: job
                for ref, job in job_states.items()
                if counts_in_run(job.run, selected[ref].spec.dated_run, run)
            }
            self._selections[selector, run, left_out] = selection_state(counted, run)
        return self._selections[selector, run, left_out]

    def _jobs_of(self, selector: ObjectRef) -> dict[ObjectRef, Job]:
        """Return the Jobs with the labels of a selector."""
        if selector not in self._selected:
            candidates = self._jobs_by_labels.candidates(selector.namespace, equalities(selector.name))
            self._selected[selector] = {
                selector._replace(name=job.name): job for job in candidates if selects(selector.name, job.spec.labels)
            }
        return self._selected[selector]

    @cached_property
    def _jobs_by_labels(self) -> LabelIndex[Job]:
        index: LabelIndex[Job] = LabelIndex()
        for job in self._cluster.jobs:
            index.add(job, job.spec.pod.namespace, job.spec.labels)
        return index

    async def _read_once(self, target: ObjectRef, remedy: str) -> ObservedState | None:
        """Return the state of an object, which is read only once in a round, although many pods may wait for it."""
        states = self._round_states[target.parent]
        if (target.key, remedy) not in states:
            is_announced = self._is_announced(target)
            state = states[target.key, remedy] = await self._observed_state(target, remedy)
            if not is_announced:
                self._expiries[target.parent] = 0.0
            elif state and target.kind == "Job":
                self._job_states[target] = state
        return states[target.key, remedy]

    def _is_announced(self, target: ObjectRef) -> bool:
        """Return whether `begin_round` is told of each change of an object's state. Others are read in every round."""
        if target.kind in Kind:
            return target.namespace in self._cluster.namespaces.names
        job = self._cluster.owners.get(target)
        if not isinstance(job, Job):
            return False
        # The state of a Job with a failure also depends on objects in Redis.
        return job.phase != FAILED and not any(pod.phase == FAILED or pod.reason or pod.stop_mark for pod in job.pods)

    async def _observed_state(self, reference: ObjectRef, remedy: str) -> ObservedState | None:
        """Return the state of an object that a condition names, None if it does not exist."""
        if reference.kind not in STATES:  # `STATES` has the kinds whose states Konductor knows
            return ObservedState("a local run cannot judge its kind", remedy=remedy)
        if reference.kind == "Service":
            return _service_state(self._cluster, reference, remedy)
        if reference.kind in STATE_FROM_BODY:  # the other kinds of Kubernetes itself, such as Job and Deployment
            return await self._workload_state(reference)
        try:
            return state_from_status(await self.read(reference))
        except NotFound:
            return await self._k.driver.run(state_of_missing(reference))
        except InvalidInput as error:  # as for `barrier/loaded/monday`, if `loaded` has no copies by key (`keyed`)
            return ObservedState(str(error))

    async def _workload_state(self, reference: ObjectRef) -> ObservedState | None:
        """Return the state of a Job, a Deployment or the like, or a pod. None if the local run does not have it."""
        body = _body(self._cluster, reference)
        if body is None:
            return None
        # The state of a Job also depends on its pods, each of which is an `Attempt`, and includes its `run` annotation.
        attempts: list[Attempt] = []
        run_annotation = ""
        if isinstance(job := self._cluster.owners.get(reference), Job):
            job_attempts = [Attempt.read(pod_body(pod)) for pod in job.pods]
            attempts = [attempt for attempt in job_attempts if attempt]
            # Take it from the pod. The Job's template lacks the value of `--run`, and may contain variables.
            run_annotation = job.spec.pod.requested.run
        # `driver.run` does the reads in Redis that `workload_state` may need for a failed workload: they show whether
        # it has only waited for work that a mutex's `onConflict` has cancelled.
        state = await self._k.driver.run(workload_state(reference.kind, body, attempts))
        return replace(state, run=run_annotation)

    async def read(self, reference: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own status
        """Read a Konductor object, and lower `due_ms` if time alone changes it sooner. Raises `NotFound`."""
        keys = ObjectKeys(reference.namespace, Kind(reference.kind), reference.name, reference.key)
        status: Status = await self._k.driver.run(snapshots.read_summary(keys))
        if status.next_change_ms >= 0:  # negative if time alone does not change it
            self.due_ms = min(self.due_ms, status.next_change_ms)
            expiry = time.monotonic() + status.next_change_ms / 1000
            self._expiries[reference.parent] = min(expiry, self._expiries.get(reference.parent, expiry))
        return status


def _service_state(cluster: LocalCluster, reference: ObjectRef, remedy: str) -> ObservedState | None:
    """Return the state of a Service of the run: its endpoints are the ready pods that it selects."""
    body = cluster.services.get((reference.namespace, reference.name))
    if body is None:
        return None
    try:
        service = KubeObject(body)
        pods = [pod for pod in cluster.pods if pod.spec.namespace == reference.namespace]
        ready_count = sum(pod.ready and not pod.stopping and service.selects(pod.spec.labels) for pod in pods)
    except InvalidInput as error:
        return ObservedState(str(error))
    # The Service's own body may settle its state. If not, its endpoints decide.
    if (observed_state := service_state(body)) != NO_ENDPOINTS:
        return observed_state
    if not service.spec.get("selector"):
        return ObservedState("a local run cannot judge a Service without a selector", remedy=remedy)
    return endpoints_state(ready_count)


def _body(cluster: LocalCluster, reference: ObjectRef) -> Mapping[str, Any] | None:
    """Return a workload of the run as the API server would, with the fields that conditions read; None if absent."""
    if reference.kind != "Pod":
        owner = cluster.owners.get(reference)
        if owner is None:
            return None
        return job_body(owner) if isinstance(owner, Job) else replicas_body(owner)
    for pod in cluster.pods:
        if (pod.spec.namespace, pod.name) == (reference.namespace, reference.name):
            return pod_body(pod, is_bare=pod in cluster.bare)
    return None
