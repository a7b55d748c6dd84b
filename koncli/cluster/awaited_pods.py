"""Adds details from the cluster to a snapshot (a namespace's state, as read from Redis), with the user's own kubectl.

If a pod waits for the Job `migrate`, Redis does not show why that Job is stuck. So this module lists the pods behind
awaited Jobs, workloads and Services. For one that does not exist, it lists the other names of its kind, which may show
a misspelling. If a wait has failed, it lists the failed Jobs, whose pods may be deleted or unknown to Konductor. While
a CronJob's pod exists, it lists the CronJobs, whose `concurrencyPolicy` may skip later runs.
"""

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, cast

from konductor_core.errors import InvalidInput
from konductor_core.explain.live.awaited_pods import may_involve_failed_jobs, targets_with_pods
from konductor_core.explain.live.misspellings import absent_targets
from konductor_core.pods.skipped_runs import SkippedRuns
from konductor_core.rules.lifecycle.pod_problems import NamespacePods
from konductor_core.rules.schedules import cron_job_of
from konductor_core.values.failed_jobs import JobFailure, JobProgress
from konductor_core.values.kube_objects import KubeJob, KubeObject, KubePod
from konductor_core.values.names import check_namespace

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.cluster.connection import Cluster
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.values.awaited_pods import AwaitedPod
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["PodReader"]

MAX_NAMESPACES_READ: Final = 5
MAX_NAME_LISTS_READ: Final = 5
CACHE_SECONDS: Final = 10.0
"""Seconds for which `top` and the web UI use the same lists."""


class PodReader:
    """Lists and caches the pods, Jobs and names that `add_pods` adds to a snapshot.

    It reads only a cluster in which Redis was found. Any other cluster would show other pods of the same names.
    """

    def __init__(self, cluster: Cluster | None) -> None:
        self._cluster = cluster
        self._listings: dict[tuple[object, ...], tuple[float, Any]] = {}
        """A function that lists, and its arguments → when it was called, and its result."""

    def add_pods(self, snapshot: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return the snapshot with what only the cluster shows, as far as that can be listed."""
        if self._cluster is None or not self._cluster.has_redis:
            return snapshot
        if may_involve_failed_jobs(snapshot):
            job_failures, job_outcomes = _failures_and_outcomes(self._cached(_read_jobs, snapshot.namespace))
            snapshot = replace(snapshot, job_failures=job_failures, job_outcomes=job_outcomes)
        if any(origin.is_live and origin.run and origin.group != origin.name for origin in snapshot.origins.values()):
            cron_jobs = self._cached(_read_cron_jobs, snapshot.namespace)
            skipped_runs = (SkippedRuns.of(cron_job, snapshot.notes.now_ms) for cron_job in cron_jobs)
            snapshot = replace(snapshot, skipped_runs=tuple(runs for runs in skipped_runs if runs))
        # The snapshot's own namespace comes first, so that the limit never cuts it off.
        targets = sorted(targets_with_pods(snapshot), key=lambda target: target.namespace != snapshot.namespace)
        pods_by_target: dict[ObjectRef, tuple[AwaitedPod, ...]] = {}
        for namespace in [*dict.fromkeys(target.namespace for target in targets)][:MAX_NAMESPACES_READ]:
            with suppress(InvalidInput):  # skip an invalid namespace name, which any pod could have written to Redis
                if pods := self._cached(self._read_pods, check_namespace(namespace)):
                    pods_by_target |= {
                        target: pods.behind(target) for target in targets if target.namespace == namespace
                    }
        # For each awaited resource that does not exist, list the names of its kind in its namespace.
        names = {}
        scopes = dict.fromkeys((target.namespace, target.kind) for target in absent_targets(snapshot))
        for namespace, kind in [*scopes][:MAX_NAME_LISTS_READ]:
            with suppress(InvalidInput):
                names[namespace, kind] = self._cached(_read_names, check_namespace(namespace), kind)
        return replace(snapshot, awaited_pods=pods_by_target, cluster_names=names)

    def _read_pods(self, cluster: Cluster, namespace: str) -> NamespacePods | None:
        """Return a namespace's pods that have not succeeded, with what else describes them; None if that fails."""
        pods = cluster.get(namespace, "pods", "--field-selector=status.phase!=Succeeded")
        if not pods:  # refused, which is not the same as an empty list
            return None
        services = cluster.get(namespace, "services")
        events = cluster.get(namespace, "events", "--field-selector=type=Warning,involvedObject.kind=Pod")
        # Only its Job shows whether the work of a failed pod has succeeded since.
        has_failed_job_pod = any(pod.has_ended and pod.controlling_job.name for pod in map(KubePod, pods["items"]))
        jobs = self._cached(_read_jobs, namespace) if has_failed_job_pod else {}
        return NamespacePods(pods["items"], services.get("items", ()), events.get("items", ()), jobs.get("items", ()))

    def _cached[Listing](self, read: Callable[..., Listing], *arguments: str) -> Listing:
        """Return `read(cluster, *arguments)`, from the cache if that is recent enough."""
        call = read, *arguments
        if call not in self._listings or time.monotonic() > self._listings[call][0] + CACHE_SECONDS:
            listing = read(self._cluster, *arguments)
            self._listings[call] = time.monotonic(), listing
        _, listing = self._listings[call]
        return cast("Listing", listing)


def _read_jobs(cluster: Cluster, namespace: str) -> Json:
    """Return the list of a namespace's Jobs, or an empty mapping if listing fails."""
    return cluster.get(namespace, "jobs")


def _read_cron_jobs(cluster: Cluster, namespace: str) -> tuple[Json, ...]:
    return tuple(cluster.get(namespace, "cronjobs").get("items", ()))


def _failures_and_outcomes(listing: Json) -> tuple[dict[str, JobFailure], dict[str, str] | None]:
    """Return the failed Jobs in a list of Jobs, and the outcomes of all. The outcomes are None if listing failed."""
    if not listing:
        return {}, None
    jobs = [job for job in map(KubeJob, listing["items"]) if not job.is_deleting]
    failures = {
        job.name: JobFailure(job.reason, job.created_ms, cron_job_of(job.metadata), job.own_labels, JobProgress.of(job))
        for job in jobs
        if job.outcome == "Failed"
    }
    return failures, {job.name: job.outcome for job in jobs}


def _read_names(cluster: Cluster, namespace: str, kind: str) -> tuple[str, ...]:
    """Return the names of a kind's resources, except the Jobs of CronJobs: those have a new name each time."""
    resources = map(KubeObject, cluster.get(namespace, f"{kind.lower()}s").get("items", ()))
    return tuple(resource.name for resource in resources if resource.controller.get("kind") != "CronJob")
