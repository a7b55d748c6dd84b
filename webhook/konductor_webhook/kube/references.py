"""Lookups during an admission review: the objects that annotations name, and a namespace's limits for containers.

A *keyed* object has an independent copy for each *key*, and `ref.parent` is the reference without the key. A pod's
*run*, such as tonight's date, is the default key of the objects that it waits for or arrives at. A *hold* is a lock
that several pods keep between them, with `hold-until`.
"""

import asyncio
import logging
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, Final

from konductor_core.check.check import check_alone
from konductor_core.errors import InvalidInput
from konductor_core.models import BarrierSpec
from konductor_core.pods.annotation_values import AnnotationValues
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.parsed_annotations import Target
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import API_VERSION, Kind, ObjectRef
from konductor_core.values.shapes import mapping
from konductor_core.values.similar import kind_advice
from konductor_webhook.injection.limits import Limits, limits_of
from konductor_webhook.kube.cluster import ApiError
from konductor_webhook.kube.open_barriers import open_barrier_warnings
from konductor_webhook.kube.second_runs import second_run_refusal
from konductor_webhook.kube.shared_barriers import shared_barrier_refusal
from konductor_webhook.kube.surplus_pods import surplus_pods_refusal
from konductor_webhook.validation.guesses import guess_warnings, objects_to_read
from konductor_webhook.validation.sharing import refuse_spanning, refuse_uninvited
from konductor_webhook.validation.templates import superseded_warning

if TYPE_CHECKING:
    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.shapes import Json
    from konductor_webhook.kube.cluster import Cluster
    from konductor_webhook.review import Request

__all__ = ["NamespaceLimits", "ObjectLookup"]

log = logging.getLogger(__name__)

KEPT: Final = 30.0
"""Seconds for which the result of a lookup is cached."""
MAX_CACHED: Final = 10_000
"""The most entries in one cache. A full cache is emptied."""
NAMED: Final = 5
"""The most objects that are looked up for one check of a pod or template."""
POD_WARNINGS_TIMEOUT: Final = 1.0
"""Seconds for the lookups behind a pod's warnings. A pod is refused if its review times out."""


class ObjectLookup:
    """Looks up the semaphores, barriers and other objects that a pod or a pod template names, and checks their use."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._windows: dict[ObjectRef, tuple[float, bool]] = {}
        """Semaphore → when the entry expires by `monotonic`, and whether the semaphore has `spec.window`."""

    async def with_window(self, namespace: str, pod: Json) -> frozenset[str]:
        """Return the IDs, like `semaphore/api`, of the semaphores that the pod acquires and that have `spec.window`.

        Such a semaphore is a rate limit, whose permits need no renewal.
        """
        values = AnnotationValues(mapping(mapping(pod, "metadata"), "annotations", "metadata."))
        acquired = values.targets_with_amounts(Annotation.ACQUIRE_SEMAPHORE, Kind.SEMAPHORE)
        namespace = values.namespace(Annotation.ACQUIRE_NAMESPACE) or namespace
        refs = [ObjectRef(Kind.SEMAPHORE, namespace, name, key) for (name, key), _ in acquired]
        return frozenset([ref.id for ref in refs if await self._has_window(ref.parent)])

    async def _has_window(self, ref: ObjectRef) -> bool:
        """Return whether a semaphore has `spec.window`. If it cannot be read, return the last answer, or else False."""
        expires_at, has_window = self._windows.get(ref, (0.0, False))
        if monotonic() < expires_at:
            return has_window
        try:
            has_window = "window" in mapping(await self._cluster.object(ref) or {}, "spec")
        except ApiError as error:
            log.warning("%s: %s; the pod gets a keeper", ref, error)
        if len(self._windows) >= MAX_CACHED:
            self._windows.clear()
        self._windows[ref] = monotonic() + KEPT, has_window
        return has_window

    async def check_sharing(self, namespace: str, requested: ParsedAnnotations) -> None:
        """Raise `InvalidInput` unless the pods of `namespace` can acquire their locks in their `acquire-namespace`.

        Nothing is cached, so that pods are refused as soon as that namespace stops sharing. If the API does not answer,
        the pod is admitted, and Redis checks the access when the pod acquires.
        """
        if requested.acquire_namespace in {"", namespace}:
            return
        refs = [*dict.fromkeys(acquire.ref(namespace).parent for acquire in requested.acquires)][:NAMED]
        try:
            refuse_uninvited(requested, namespace, await self._cluster.namespace(requested.acquire_namespace))
            # With several locks, some may exist only in the shared namespace, and others only in the pod's own.
            shared_refs = await self._existing(refs) if len(refs) > 1 else set()
            own_refs = [ref._replace(namespace=namespace) for ref in refs if shared_refs and ref not in shared_refs]
            refuse_spanning(requested, namespace, shared_refs | await self._existing(own_refs))
        except ApiError as error:
            log.warning("namespace %s: %s; its guests are admitted without a check", requested.acquire_namespace, error)

    async def check_hold(self, namespace: str, requested: ParsedAnnotations) -> None:
        """Raise `InvalidInput` if the barrier in `hold-until` might never end the hold.

        A barrier that cannot be read passes. The acquire container checks it again.
        """
        if not (end := HoldEnd.of(requested.hold_until, namespace)):  # `hold-until` names no barrier
            return
        flaw = ""
        with suppress(ApiError, InvalidInput):
            if document := await self._cluster.object(end.ref.parent):
                flaw = BarrierSpec.from_dict(document.get("spec")).flaw_for_holds(end.ref.key)
        if flaw:
            raise InvalidInput(f"annotation {Annotation.HOLD_UNTIL}: {end.ref.parent.id} {flaw}")

    async def open_barriers(self, request: Request) -> list[str]:
        """Return a warning for each barrier of a new Job that an earlier run has left open."""
        return await open_barrier_warnings(self._cluster, request)

    async def early_start_refusal(self, request: Request) -> str:
        """Return the refusal of a change after which a stage would start before the one that it waits for; else ""."""
        checks = (shared_barrier_refusal, surplus_pods_refusal, second_run_refusal)
        refusals = await asyncio.gather(*(check(self._cluster, request) for check in checks))
        return next((refusal for refusal in refusals if refusal), "")

    async def _existing(self, refs: list[ObjectRef]) -> set[ObjectRef]:
        """Return the references whose objects exist. Raises `ApiError`."""
        documents = await asyncio.gather(*(self._cluster.object(ref) for ref in refs))
        return {ref for ref, document in zip(refs, documents, strict=True) if document}

    async def warnings(self, namespace: str, requested: ParsedAnnotations, workload: Json) -> list[str]:
        """Return a warning for each object that does not exist, or that cannot give the pods what they ask for."""
        targets = {
            target.ref(namespace).parent: target
            for target in (*requested.waits, *requested.arrives, *requested.acquires)
        }
        if end := HoldEnd.of(requested.hold_until, namespace):
            targets.setdefault(
                end.ref.parent, Target(Kind.BARRIER, end.ref.name, key="" if requested.run else end.ref.key)
            )
        documents = await self._read([*targets])

        # Check each object alone. One without a problem gives an empty string.
        warnings = [
            self._warning(ref, namespace, targets[ref], requested.run, documents[ref])
            for ref in targets
            if ref in documents
        ]

        # If all pass, check the whole workload with the specs of its locks. Skip what the check finds without those
        # specs, because the validation of the template has reported that.
        superseding_mutexes = [
            ref
            for ref, document in documents.items()
            if mapping(document or {}, "spec").get("onConflict", "Queue") != "Queue"
        ]
        specs = [
            _spec_only(ref, namespace, document)
            for ref, document in documents.items()
            if document and (ref.kind == Kind.SEMAPHORE or ref in superseding_mutexes)
        ]
        if specs and not any(warnings):
            already_reported = check_alone(workload)
            warnings = [warning for warning in check_alone(workload, specs) if warning not in already_reported]

        if superseding_mutexes:
            warnings.append(superseded_warning(superseding_mutexes[0], workload))
        warnings = [*guess_warnings(namespace, requested, documents), *warnings]
        return [warning for warning in dict.fromkeys(warnings) if warning]

    async def pod_warnings(self, namespace: str, requested: ParsedAnnotations) -> list[str]:
        """Return warnings about likely mistakes in a pod that a user creates. Most pods need no lookup for them."""
        try:
            async with asyncio.timeout(POD_WARNINGS_TIMEOUT):
                documents = await self._read(objects_to_read(namespace, requested))
        except TimeoutError:
            log.warning("namespace %s: no answer in time; a pod is admitted without warnings", namespace)
            return []
        return guess_warnings(namespace, requested, documents)

    async def _read(self, refs: list[ObjectRef]) -> dict[ObjectRef, Json | None]:
        """Read the first `NAMED` objects. A missing one maps to None, and an unreadable one is left out."""
        documents: dict[ObjectRef, Json | None] = {}

        async def read(ref: ObjectRef) -> None:
            try:
                documents[ref] = await self._cluster.object(ref)
            except ApiError as error:
                log.warning("%s: %s; the review goes on without it", ref, error)

        await asyncio.gather(*(read(ref) for ref in refs[:NAMED]))
        return documents

    @staticmethod
    def _warning(ref: ObjectRef, namespace: str, target: Target, run: str, document: Json | None) -> str:
        """Return a warning if an object is missing, or its spec does not suit the pod's `target`; else ""."""
        name = ref.relative_to(namespace)
        if document is None:
            if advice := kind_advice(target.ref(namespace)):
                return advice
            return f"{name} does not exist yet: apply its manifest, or correct the name"
        spec = mapping(document, "spec")
        # `kind.opens` is true for barriers, gates, wait groups and Once resources. Only they take the run as a key.
        if spec.get("keyed") and not (target.key or (run and target.kind.opens)):
            instead = f", or the pods a run with {Annotation.RUN}" if target.kind.opens else ""
            return f"{name} is keyed: give it a key, like {ref.name}/KEY{instead}"
        if target.key and not spec.get("keyed"):
            return f"{name} is not keyed: leave out the key"
        permits = spec.get("permits")
        wanted = getattr(target, "permits", 0)
        if ref.kind == Kind.SEMAPHORE and isinstance(permits, int) and 0 < permits < wanted:
            return f"asks for {wanted} permits of {name}, which has {permits}: the pod would fail"
        cap = spec.get("maxPerNamespace")
        if isinstance(cap, int) and 0 < cap < wanted:
            return f"asks for {wanted} permits of {name}, which has {cap} for each namespace: the pod would fail"
        return ""


def _spec_only(ref: ObjectRef, namespace: str, document: Json) -> Json:
    """Return an object as a manifest has it, without what the cluster has added."""
    metadata = {"name": ref.name} | ({} if ref.namespace == namespace else {"namespace": ref.namespace})
    return {"apiVersion": API_VERSION, "kind": ref.kind, "metadata": metadata, "spec": document.get("spec")}


class NamespaceLimits:
    """Looks up the LimitRanges and ResourceQuotas of namespaces."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._known: dict[str, tuple[float, Limits]] = {}
        """Namespace → when the entry expires by `monotonic`, and its limits."""

    async def of(self, namespace: str, *, fresh: bool = False) -> Limits:
        """Return the limits of a namespace. They may be `KEPT` seconds old, unless `fresh` is set.

        If they cannot be read, return the last known limits, or else empty ones. Kubernetes enforces them either way.
        """
        expires_at, limits = self._known.get(namespace, (0.0, Limits()))
        if monotonic() < expires_at and not fresh:
            return limits
        try:
            limits = limits_of(*await self._cluster.limits(namespace))
        except (ApiError, InvalidInput, TimeoutError) as error:
            log.warning("namespace %s: %s; its limits are not considered", namespace, str(error) or "no answer in time")
        if len(self._known) >= MAX_CACHED:
            self._known.clear()
        self._known[namespace] = monotonic() + KEPT, limits
        return limits
