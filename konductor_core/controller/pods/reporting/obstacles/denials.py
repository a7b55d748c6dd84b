"""Tracks the gated pods that cannot get on because a request for them is refused, for `koncli explain` and the alerts.

For example, a pod asks for four permits of a semaphore that has three. Redis keeps nothing of a refused request, so no
queue lists the pod, and the pod would stay `SchedulingGated` unnoticed.

A *gated* pod is one that Konductor's scheduling gate keeps unscheduled. A *guest* is a pod that acquires the locks of
another namespace.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Literal, NamedTuple

from konductor_core.errors import Impossible, KeyNeeded
from konductor_core.flows.reading.obstacles import Denial, Obstacle
from konductor_core.pods.annotations import SCHEDULING_GATE, Annotation

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.errors import InvalidInput, KonductorError
    from konductor_core.values.identity import ObjectRef

__all__ = ["DenialTracker", "RefusedStep", "Step", "remedy_for"]

Step = Literal["annotations", "wait", "acquire", "removal"]
"""What the controller does for a gated pod: read its annotations, wait for its barriers and their like, acquire its
permits, and remove its scheduling gate."""


class RefusedStep(NamedTuple):
    """The refusal of one step of a gated pod."""

    step: Step
    text: str
    """The rest of a sentence that begins with the pod: `cannot acquire mutex/db: …`."""
    objects: tuple[ObjectRef, ...] = ()
    """The objects of the refused request."""
    remedy: str = ""
    is_intended: bool = False
    """True if a mutex's `onConflict` has refused the pod in favour of other work. That raises no alert."""


def remedy_for(error: KonductorError, step: Step) -> str:
    """Return what ends a refusal. That is the error's hint, unless it has none or is meant for koncli's options."""
    if isinstance(error, Impossible):
        return "ask for fewer permits, or raise that limit"
    if isinstance(error, KeyNeeded):
        return "name a key, as in NAME/KEY" + (f", or give the pod a {Annotation.RUN}" if step == "wait" else "")
    return error.hint or ""


class DenialTracker:
    """Keeps the latest refusal of each gated pod, until that step succeeds or the pod is gated no more."""

    def __init__(self, cache: ClusterCache) -> None:
        self._cache = cache
        self._denied: defaultdict[str, dict[ObjectRef, tuple[Pod, RefusedStep]]] = defaultdict(dict)
        """The pods with their refusals, by their own namespace, and also by that of the refused objects."""
        self.event_handlers: list[Callable[[str], None]] = []
        """Handlers that get each namespace whose `obstacles` have changed."""
        cache.pods.event_handlers.append(self._pod_changed)

    @property
    def namespaces(self) -> list[str]:
        """The namespaces that may have `obstacles`."""
        return [*self._denied]

    def note(self, pod: Pod, refusal: RefusedStep) -> None:
        """Record a refusal, unless the pod has stopped waiting during the refused call."""
        if not _is_still_gated(pod, self._cache.pod(pod.key)) or self._refusal_of(pod.key) == refusal:
            return
        self._forget(pod.key)
        for namespace in _namespaces_of(pod, refusal):
            self._denied[namespace][pod.key] = pod, refusal
            self._announce(namespace)

    def note_malformed(self, pod: Pod, error: InvalidInput) -> None:
        """Record that no request can be made from a pod's annotations."""
        self.note(pod, RefusedStep("annotations", f"has invalid annotations: {error}"))

    def clear(self, pod_ref: ObjectRef, step: Step) -> None:
        """Forget a pod's refusal if it is of this step."""
        refusal = self._refusal_of(pod_ref)
        if refusal and refusal.step == step:
            self._forget(pod_ref)

    def blocked(self) -> dict[ObjectRef, tuple[ObjectRef, ...]]:
        """Return the pods that need a user's help, each with the objects of its refused request."""
        denied_pods = (entry for entries in self._denied.values() for entry in entries.values())
        return {pod.key: refusal.objects for pod, refusal in denied_pods if not refusal.is_intended}

    def obstacles(self, namespace: str) -> list[Obstacle]:
        """Return an obstacle for each refused pod of a namespace, and for each of its invited guests, oldest first."""
        obstacles = []
        entries = self._denied.get(namespace, {}).values()
        for pod, refusal in sorted(entries, key=lambda entry: (entry[0].created_ms, entry[0].key)):
            if self._cache.invites(namespace, pod.key.namespace):
                objects = tuple(ref.id for ref in refusal.objects if ref.namespace == namespace)
                denial = Denial(pod.key.namespace, pod.origin.group, pod.created_ms, objects, refusal.remedy)
                # `names` has the pod's name as a holder, for its own namespace and for that of its locks.
                obstacles.append(Obstacle(pod.names[namespace], refusal.text, denial=denial))
        return obstacles

    def _refusal_of(self, pod_ref: ObjectRef) -> RefusedStep | None:
        _, refusal = self._denied.get(pod_ref.namespace, {}).get(pod_ref, (None, None))
        return refusal

    def _pod_changed(self, pod_ref: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        denied_pod, _ = self._denied.get(pod_ref.namespace, {}).get(pod_ref, (None, None))
        if denied_pod and not _is_still_gated(denied_pod, after):
            self._forget(pod_ref)

    def _forget(self, pod_ref: ObjectRef) -> None:
        entry = self._denied.get(pod_ref.namespace, {}).get(pod_ref)
        if entry is None:
            return
        for namespace in _namespaces_of(*entry):
            del self._denied[namespace][pod_ref]
            if not self._denied[namespace]:
                del self._denied[namespace]
            self._announce(namespace)

    def _announce(self, namespace: str) -> None:
        for handler in self.event_handlers:
            handler(namespace)


def _is_still_gated(pod: Pod, present: Pod | None) -> bool:
    """Return whether `present`, which has the name of `pod` now, is that pod and waits behind its scheduling gate."""
    return present is not None and present.uid == pod.uid and present.is_active and SCHEDULING_GATE in present.gates


def _namespaces_of(pod: Pod, refusal: RefusedStep) -> set[str]:
    """Return the namespaces that a refusal concerns. That of a guest's locks learns nothing of its other waits."""
    return {*pod.names} if refusal.step == "acquire" else {pod.key.namespace}
