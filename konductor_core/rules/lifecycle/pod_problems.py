"""Finds the pods behind a Job, a workload or a Service, and says why each is not ready. Does no I/O.

If `web` waits for the Service `db`, `koncli explain` uses this to show that a pod of `db` has crashed.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final, get_args

from konductor_core.pods.annotations import STOPPED
from konductor_core.rules.arrivals.attempts import Exit, end_time_ms, exit_of
from konductor_core.rules.lifecycle.pods import Pod, owners_of
from konductor_core.values.awaited_pods import AwaitedPod, PodProblem
from konductor_core.values.failed_jobs import FailedPod, JobProgress
from konductor_core.values.index_ranges import is_within
from konductor_core.values.kube_objects import KubeJob, KubeObject, KubePod, is_own_container
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["NamespacePods"]

_SET_UP_FAILURES: Final = frozenset({"FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox"})
"""Reasons of Events. The status of such a pod says only `ContainerCreating`, even if a mounted Secret is missing."""
_PROBE_FAILURE: Final = "Unhealthy"
MOST_PODS: Final = 20
"""The most pods that are returned for one target. A diagnosis compares them for each waiter, and shows one."""


class NamespacePods:
    """The pods, Services, warning Events and Jobs of one namespace, as the API lists them."""

    def __init__(
        self, pods: Iterable[Json], services: Iterable[Json], events: Iterable[Json], jobs: Iterable[Json]
    ) -> None:
        self._progress = {f"job/{job.name}": JobProgress.of(job) for job in map(KubeJob, jobs)}
        relevant_pods = [pod for pod in map(KubePod, pods) if not pod.is_deleting and pod.phase != "Succeeded"]
        self._pods = sorted(relevant_pods, key=lambda pod: (-pod.created_ms, pod.name))
        self._by_id: defaultdict[str, list[KubePod]] = defaultdict(list)
        """The pods, the newest first, under the IDs of the pod itself, of its Job, and of its other owners."""
        for pod in self._pods:
            workloads = () if pod.has_ended else owners_of(pod)
            for object_id in (f"pod/{pod.name}", f"job/{pod.controlling_job.name}", *workloads):
                self._by_id[object_id].append(pod)
        self._services = {service.name: service for service in map(KubeObject, services)}
        self._warnings: dict[str, Json] = {}
        """The latest Event about a failed set-up or probe, by the uid of the pod."""
        for event in sorted(events, key=lambda event: event.get("lastTimestamp") or ""):
            if event.get("reason") in {*_SET_UP_FAILURES, _PROBE_FAILURE}:
                self._warnings[mapping(event, "involvedObject").get("uid", "")] = event

    def behind(self, target: ObjectRef) -> tuple[AwaitedPod, ...]:
        """Return the pods of a target that are not ready: in the order of `PodProblem`, and then the newest first.

        Of the failed pods of a Job, the one to blame comes first.
        """
        pods = self._by_id.get(target.id, [])
        service = self._services.get(target.name) if target.kind == "Service" else None
        if service:
            pods = [pod for pod in self._pods if service.selects(pod.labels) and not pod.has_ended]
            selector = mapping(service.spec, "selector")
            if selector and not pods:
                labels = ",".join(f"{name}={value}" for name, value in selector.items())
                return (AwaitedPod("", "missing", f"no pod has the labels {labels}"),)

        pods = _pods_that_matter(pods, self._progress.get(target.id, JobProgress()))
        # `condition` returns a pod's condition only if its status is True.
        unready_pods = [_diagnose(pod, self._warnings.get(pod.uid, {})) for pod in pods if not pod.condition("Ready")]
        unready_pods.sort(key=lambda pod: get_args(PodProblem).index(pod.problem))
        return tuple(pod._replace(text=f"pod {pod.name} {pod.text}") for pod in unready_pods[:MOST_PODS])


def _pods_that_matter(pods: list[KubePod], progress: JobProgress) -> list[KubePod]:
    """Return the pods that have not ended, and then the failed pods that nothing has replaced."""
    active_pods = [pod for pod in pods if not pod.has_ended]
    # While the Job is at work, only an index in `failedIndexes` is sure to get no retry.
    failed_pods = {
        pod.name: pod for pod in pods if pod.has_ended and (not active_pods or is_within(pod.index, progress.failed))
    }
    names = progress.culprits(
        FailedPod(pod.name, pod.index, end_time_ms(pod, ()) or pod.created_ms) for pod in failed_pods.values()
    )
    return [*active_pods, *sorted((failed_pods[name] for name in names), key=_has_no_failure_of_its_own)]


def _has_no_failure_of_its_own(pod: KubePod) -> bool:
    """Return whether none of the user's containers has failed in a failed pod. Such a pod says least."""
    container = exit_of(pod).container
    return not container or is_own_container(container)


def _diagnose(body: KubePod, warning: Json) -> AwaitedPod:
    """Return the problem of a pod that is not ready. The text continues a sentence that begins with the pod."""
    if body.has_ended:
        failure = exit_of(body)
        cause = (
            body.status.get("message") or failure.description or body.status.get("reason") or "no reason is recorded"
        )
        if STOPPED in body.annotations:  # the kubelet's message would blame the deadline that Konductor has set
            cause = f"Konductor has stopped it ({body.annotations[STOPPED]})"
        return AwaitedPod(body.name, "failed", f"has failed: {cause}", failure.container)
    if crashed_pod := _crash(body):
        return crashed_pod
    pod = Pod.of(body.body)
    if pod.gates:
        return AwaitedPod(body.name, "gated", f"waits behind the scheduling gate {', '.join(pod.gates)}")
    if pod.unschedulable:
        return AwaitedPod(body.name, "stuck", f"cannot be scheduled: {pod.unschedulable}")
    obstacle = pod.containers.reason
    if not obstacle and not pod.containers.has_sandbox and warning.get("reason") in _SET_UP_FAILURES:
        obstacle = warning.get("message", "")
    if obstacle:
        return AwaitedPod(body.name, "stuck", f"cannot start: {obstacle}")
    if lingering_pod := _lingering(body):
        return lingering_pod
    text = "runs, but is not ready" if pod.containers.app_runs else "is starting"
    if warning.get("reason") == _PROBE_FAILURE:
        text += f": {warning.get('message', '').strip()}"
    return AwaitedPod(body.name, "unready", text)


def _lingering(pod: KubePod) -> AwaitedPod | None:
    """Return the problem of a pod in which one container has succeeded while another, such as a proxy, runs on."""
    succeeded = []
    running = []
    for status in pod.app_statuses:
        state = mapping(status, "state")
        if "running" in state:
            running.append(status["name"])
        elif mapping(state, "terminated").get("exitCode") == 0:
            succeeded.append(status["name"])
    if not succeeded or not running:
        return None
    have = "have" if len(succeeded) > 1 else "has"
    still_run = "still run" if len(running) > 1 else "still runs"
    text = f"has not completed: {_containers(succeeded)} {have} succeeded, but {_containers(running)} {still_run}"
    return AwaitedPod(pod.name, "lingering", text, helpers=tuple(running))


def _containers(names: list[str]) -> str:
    """Return `container main`, or `containers proxy, agent`."""
    return f"container{'s' if len(names) > 1 else ''} {', '.join(names)}"


def _crash(pod: KubePod) -> AwaitedPod | None:
    """Return the problem of a pod with a container that has crashed and is not ready again, or None.

    `crashes.crash_before_readiness` decides whether a pod may be deleted, and so asks another question. It overlooks
    the crash of `web` while `migrate` still runs, and that of an ordinary init container. A diagnosis shows both.
    """
    for status in (*pod.init_statuses, *pod.app_statuses):
        state = mapping(status, "state")
        end = state.get("terminated") or mapping(status, "lastState").get("terminated")
        has_other_problem = mapping(state, "waiting").get("reason", "CrashLoopBackOff") != "CrashLoopBackOff"
        if not end or status.get("ready") or has_other_problem:
            continue
        must_keep_running = status in pod.app_statuses and pod.spec.get("restartPolicy", "Always") == "Always"
        if end["exitCode"] or must_keep_running:
            description = Exit(status["name"], end["exitCode"], end.get("reason", "")).description
            return AwaitedPod(pod.name, "crashing", f"has crashed: {description}", status["name"], "running" in state)
    return None
