"""Reports why pods with `wait-for` wait: in Events on the pods, and in Redis for `koncli explain`.

In Redis, each namespace has one *note*, which lists its waiting pods with their unmet conditions.
"""

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.wait_for import ended_waits, has_changed, subject_of
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.pods.reporting.notes import NotePublisher
from konductor_core.flows.reading import gated_pods
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.kube_client import ApiError, Scope
from konductor_core.values.kube_objects import KubePod

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.origins import PastWait

__all__ = ["OnEnd", "WaitReporter"]

type OnEnd = Callable[[ObjectRef, int, Sequence[PastWait]], None]
"""Is called with a pod's ref, the pod's creation time in milliseconds, and its waits that have just ended."""

MAX_FAILED_JOBS_READ: Final = 5
"""The most failed Jobs of one namespace whose pods are looked up for a note."""


class WaitReporter:
    """Reports each change in what a pod waits for, and calls `on_end` when a pod's wait for an object has ended."""

    def __init__(self, api: KubernetesClient, store: RedisStore, recorder: EventRecorder, on_end: OnEnd) -> None:
        self._api = api
        self._on_end = on_end
        self._store = store
        self._recorder = recorder
        self._state_counts: defaultdict[ObjectRef, Counter[str]] = defaultdict(Counter)
        """How often each pod has been in each state."""
        self._notes = NotePublisher(self._publish_note, spacing=0.2, longest=2.0)
        self.run = self._notes.run

    async def emit(self, pod: Pod, unmet: Sequence[Unmet]) -> None:
        """Note the conditions that a pod waits for now, and write an Event if they have changed enough."""
        namespace = pod.key.namespace
        name = pod.key.name
        before = self._notes.get(namespace, name)
        self._notes.put(namespace, name, GatedPod(name, pod.created_ms, tuple(unmet)))
        self._report_ends(pod.key, before, unmet)
        if before and not has_changed(before.unmet, unmet):
            return
        # The identity has no counts of completions, so all replicas agree on it and write one Event. It has the number
        # of times that the pod was in this state, because a corrected Job may fail in the same way.
        state = str([(*subject_of(condition), condition.summary) for condition in unmet])
        self._state_counts[pod.key][state] += 1
        identity = f"{self._state_counts[pod.key][state]} {state}"
        message = _message(unmet, namespace)
        is_blocked = any(condition.outlook == "failed" or condition.check.remedy for condition in unmet)
        reason = "WaitBlocked" if is_blocked else "Waiting"
        await self._recorder.emit(pod.key, pod.uid, reason, message, identity=identity, is_normal=not is_blocked)

    def last_told(self, pod_ref: ObjectRef) -> tuple[Unmet, ...]:
        """Return the conditions in a pod's last report."""
        note = self._notes.get(pod_ref.namespace, pod_ref.name)
        return note.unmet if note else ()

    def forget(self, pod_ref: ObjectRef) -> None:
        """Take a pod out of the note of its namespace, and report its remaining waits as ended."""
        self._state_counts.pop(pod_ref, None)
        self._report_ends(pod_ref, self._notes.get(pod_ref.namespace, pod_ref.name), ())
        self._notes.put(pod_ref.namespace, pod_ref.name, None)

    def _report_ends(self, pod_ref: ObjectRef, before: GatedPod | None, unmet: Sequence[Unmet]) -> None:
        """Call `on_end` with the waits that the pod's last report `before` had, and that `unmet` no longer has."""
        if before is None:
            return
        if ended := ended_waits(before.unmet, unmet, pod_ref.namespace, wall_clock_ms()):
            self._on_end(pod_ref, before.since_ms, ended)

    async def _publish_note(self, namespace: str, entries: dict[str, GatedPod]) -> None:
        """Write a namespace's note to Redis. For the first few failed Jobs, add whether they still have pods."""
        pods = list(entries.values())
        failed = list(dict.fromkeys(unmet for pod in pods for unmet in pod.unmet if _is_failed_job(unmet, namespace)))
        replacements = {unmet: await self._with_has_pods(unmet) for unmet in failed[:MAX_FAILED_JOBS_READ]}
        if replacements:
            pods = [pod._replace(unmet=tuple(replacements.get(unmet, unmet) for unmet in pod.unmet)) for pod in pods]
        await self._store.run(gated_pods.publish(namespace, pods))

    async def _with_has_pods(self, unmet: Unmet) -> Unmet:
        """Return the condition on a failed Job with `has_pods` set, or unchanged if the pods cannot be listed.

        Only remaining pods have logs, and Kubernetes deletes a Job's pods at its deadline, for example.
        """
        job = unmet.jobs[0] if unmet.jobs else unmet.check.name
        try:
            pods, _ = await self._api.snapshot(Scope("Pod", unmet.check.namespace, labels=f"job-name={job}"), KubePod)
        except ApiError:
            return unmet
        return unmet._replace(has_pods=any(not pod.is_deleting for pod in pods))


def _is_failed_job(unmet: Unmet, namespace: str) -> bool:
    return (unmet.outlook, unmet.check.type, unmet.check.namespace) == ("failed", "Job", namespace)


def _message(unmet: Sequence[Unmet], namespace: str) -> str:
    """Return the text of the Event. If a failed Job has no remedy of its own, add what the pod waits for."""
    # An Event is cut after 1,000 characters, so failures come first.
    ordered = sorted(unmet, key=lambda condition: condition.outlook != "failed")
    message = "waits for " + "; ".join(condition.describe(namespace) for condition in ordered)
    first = ordered[0]
    if first.outlook != "failed" or first.check.type != "Job" or first.check.remedy:
        return message
    if first.jobs:
        return f"{message}. The pod waits until you replace or delete the failed Job"
    adjective = "corrected" if first.check.state == "Complete" else "new"
    return f"{message}. The pod waits for a {adjective} Job of that name"
