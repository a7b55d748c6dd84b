"""Describes the running workloads of a local run as plain values, from which `endings.py` decides if it is over."""

from contextlib import suppress
from typing import TYPE_CHECKING

from koncli.local.pods.pod import Pod
from koncli.local.workloads.endings import WorkloadState
from koncli.local.workloads.jobs import Job
from konductor_core.errors import InvalidInput
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.selectors import with_owner

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from koncli.local.pods.podspec import PodSpec
    from koncli.local.workloads.replicas import Replicas
    from konductor_core.values.shapes import Json

    Services = Mapping[tuple[str, str], Json]


def workload_state_of(workload: Job | Replicas | Pod, services: Services) -> WorkloadState:
    """Return the present state of a workload. `services` are by namespace and name.

    A workload is *done* when the local run need not wait for it any more. This function sets `is_done` only for
    workloads whose pods always restart: a Deployment or the like once it is available, and a bare Pod once it has lost
    its scheduling gate. It does not check whether a workload has ended. The caller does, and then sets `is_done` and
    `has_failed`.
    """
    if isinstance(workload, Pod):
        state = _of_pods("Pod", workload.name, workload.spec, [workload], services)
        return state._replace(is_done=state.is_endless and not workload.gated)
    if isinstance(workload, Job):
        state = _of_pods("Job", workload.name, workload.spec.pod, workload.pods, services)
        has_deadline = workload.spec.deadline_ms is not None
        # `wait-timeout` fails only the pods of a CronJob.
        times_out = bool(workload.spec.cron_job) and workload.spec.pod.requested.conditions_timeout_ms is not None
        return state._replace(
            labels=with_owner(workload.spec.labels, workload.spec.cron_job),
            dated_run=workload.spec.dated_run,
            has_time_limit=has_deadline or times_out,
        )
    state = _of_pods(workload.spec.kind, workload.name, workload.spec.pod, workload.pods, services)
    return state._replace(is_done=workload.available.is_set())


def _of_pods(kind: str, name: str, template: PodSpec, pods: Sequence[Pod], services: Services) -> WorkloadState:
    """Return the part of a workload's state that follows from its pod template and its pods."""
    selecting_services = []
    for (namespace, service), body in services.items():
        with suppress(InvalidInput):  # a malformed Service selects nothing, and the waits for it say so
            if namespace == template.namespace and KubeObject(body).selects(template.labels):
                selecting_services.append(ObjectRef("Service", namespace, service))
    return WorkloadState(
        ObjectRef(kind, template.namespace, name),
        # The pods of an Indexed Job can differ in their conditions.
        conditions=set(template.requested.conditions).union(*(pod.scheduling_gate.conditions for pod in pods)),
        unmet=[pod.unmet for pod in pods if pod.ended is None],
        labels={},
        run=template.requested.run,
        services=selecting_services,
        is_endless=template.restart_policy == "Always",
    )
