"""Reads the states of the objects that the conditions of Gates and of `wait-for` name, in a local run.

Konductor's objects are read from Redis. Workloads and Services come from the local run itself, in the form that an API
server would give them. A *remedy* is the advice that is shown for an object that a local run cannot judge.

The `run` annotation means another kind of run: it names one execution of a pipeline, such as tonight's.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from koncli.local.control.bodies import job_body, pod_body, replicas_body
from konductor_core.conditions.observed_states import (
    NO_ENDPOINTS,
    STATE_FROM_BODY,
    ObservedState,
    endpoints_state,
    service_state,
    state_from_status,
)
from konductor_core.conditions.selections import is_of_run, selection_state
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
from konductor_core.values.selectors import selects

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from koncli.local.pipeline import LocalCluster
    from koncli.local.pods.pod import Pod
    from konductor_core import AsyncKonductor
    from konductor_core.models import Status


class LocalStateReader:
    """Reads and caches states for one round of evaluations."""

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster) -> None:
        self._k = k
        self._cluster = cluster
        self.due_ms = HEARTBEAT
        """Milliseconds until the next round is due, because time alone may change what was read, as by a timeout."""
        self._observed_states: dict[tuple[ObjectRef, str], ObservedState | None] = {}
        """The cache, by object and remedy. None stands for an object that does not exist."""

    async def of(self, targets: Iterable[ObjectRef], remedy: str) -> dict[ObjectRef, ObservedState]:
        """Return the states of the objects that exist. `remedy` is for those that a local run cannot judge."""
        states = {}
        for target in targets:
            if (target, remedy) not in self._observed_states:  # many pods may wait for one Job
                self._observed_states[target, remedy] = await self._observed_state(target, remedy)
            if observed_state := self._observed_states[target, remedy]:
                states[target] = observed_state
        return states

    async def of_selector(self, selector: ObjectRef, pod: Pod) -> ObservedState:
        """Return the state of the Jobs that a selector names for a pod. Its own Job is never among them."""
        run = pod.spec.requested.run
        other_jobs = [job.spec for job in self._cluster.jobs if pod not in job.pods]
        specs = [spec for spec in other_jobs if spec.pod.namespace == selector.namespace]
        selected = [selector._replace(name=spec.name) for spec in specs if selects(selector.name, spec.labels)]
        job_states = await self.of(selected, "")
        # A Job counts only if its `run` annotation, such as tonight's date, fits that of the pod.
        counted = {ref.name: job for ref, job in job_states.items() if is_of_run(job.run, run, is_selected=True)}
        return selection_state(counted, run)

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
        for job in self._cluster.jobs:
            if ObjectRef("Job", job.spec.pod.namespace, job.name) == reference:
                job_attempts = [Attempt.read(pod_body(pod)) for pod in job.pods]
                attempts += [attempt for attempt in job_attempts if attempt]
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
    namespace_and_name = reference.namespace, reference.name
    if reference.kind == "Job":
        for job in cluster.jobs:
            if (job.spec.pod.namespace, job.name) == namespace_and_name:
                return job_body(job)
        return None
    if reference.kind != "Pod":
        for workload in cluster.replicas:
            if ObjectRef(workload.spec.kind, workload.spec.pod.namespace, workload.name) == reference:
                return replicas_body(workload)
        return None
    for pod in cluster.pods:
        if (pod.spec.namespace, pod.name) == namespace_and_name:
            return pod_body(pod, is_bare=pod in cluster.bare)
    return None
