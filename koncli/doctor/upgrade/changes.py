"""The defaults that this release changes, each with its remedy. They follow the upgrade steps of the changelog."""

from __future__ import annotations

from enum import Enum
from typing import Final, NamedTuple

__all__ = ["DEFAULTS_ANNOTATION", "DEFAULTS_REVISION", "UNSEEN", "Affected", "Change"]

DEFAULTS_ANNOTATION: Final = "chart.konductor.io/defaults"
"""The annotation of the controller's Deployment in which the chart records the revision of its defaults. The charts up
to 0.8.0 have the first revision, and write none."""
DEFAULTS_REVISION: Final = 2
"""The revision that has the changes below. A release that replaces them raises it, here and in the chart."""


class Change(Enum):
    """A changed default. `koncli doctor` prints the members in this order."""

    def __init__(self, message: str, remedy: str) -> None:
        self.message = message
        self.remedy = remedy

    CONNECT = (
        "unless webhook.connect=all is written, only containers that name koncli or Konductor get the Redis connection",
        "before the upgrade, list in konductor.io/connect each container that uses koncli or the library",
    )
    EXIT_CODE = (
        "new pods and Jobs of Airflow's executor and of Dagster are refused if they would arrive after failed work",
        "correct the tool's configuration before the upgrade: docs/arrivals.md#pods-of-other-tools",
    )
    ACQUIRE_FOR = (
        "a workload with only semaphores and with init containers keeps running, but is refused when created again",
        "add konductor.io/acquire-for; to keep the order, name only the app",
    )
    CRONJOB_SELECTOR = (
        "a CronJob with a constant selector and no run starts early; it stays, but is refused when created again",
        "for a selector, give waiting and selected pods the same konductor.io/run: docs/every-night.md#cronjobs",
    )
    CRONJOB_BARRIER = (
        "a Barrier without keys lets a CronJob start early; all stay, but are refused when created again",
        (
            "for a Barrier, give the CronJobs' pods the same konductor.io/run, and between two runs create the Barrier "
            "again with keyed: true: docs/every-night.md#cronjobs"
        ),
    )
    IGNORED_NAMESPACE = (
        "annotations do nothing in these namespaces; what runs keeps running, but a new workload with them is refused",
        'move it to another namespace, remove the annotations, or add konductor.io/inject: "false"',
    )
    INVALID = (
        "the webhook refuses these annotations, so doctor cannot tell what else changes for the workload",
        "correct them, and run koncli doctor again",
    )
    INIT_CONTAINERS = (
        "in new pods, a Mutex, RWMutex or Lease also covers the init containers",
        (
            "if an init container waits for a pod that needs the same lock, name only the app in "
            "konductor.io/acquire-for, or list the init container in konductor.io/init-first"
        ),
    )
    LOCKS_UNTIL_STOPPED = (
        "a pod keeps its locks until it has stopped: after a node is lost, others wait until it is back or deleted",
        "for a takeover by expiry, give the pod konductor.io/ttl; the resource's ttl no longer suffices",
    )
    TAKEOVER_BY_EXPIRY = (
        "with konductor.io/ttl, a pod still loses its locks by expiry, and may work on beside the next holder",
        "if you have set the annotation only to shorten the TTL, remove it",
    )
    ON_LOST = (
        "a new pod that loses its lock, as by force-release or reset, is stopped; a Job counts that as a failure",
        "to let the pod work on without its lock, set konductor.io/on-lost: continue",
    )
    BACKOFF_LIMIT = (
        "a Job's pod that loses its lock, or that onConflict: Replace cancels, fails and is no longer deleted",
        "allow for such pods in the Job's backoffLimit or podFailurePolicy",
    )
    OWN_IMAGE = (
        "konductor.io/image must be of this release or the previous one; early-release and main-container work with it",
        "update an older image; with early-release, check that the app need not be process 1",
    )
    SCRIPT_LOCKS = (
        "with the new koncli, a lock without --ttl lasts until it is released or its pod has ended",
        "pass --ttl if you rely on the expiry, or use koncli exec",
    )
    KEYS_STAY = (
        "without keyTTL, finished keys of a Once and keys with KeepNewest or Replace stay; at the limit, new ones fail",
        "if the keys never recur, as dates and order numbers do not, write keyTTL: docs/keys.md#when-a-key-expires",
    )
    KEYS_STILL_EXPIRE = (
        "keyTTL has its former default and counts as written, so after it a Once runs again, or old work follows new",
        "to keep the keys, remove keyTTL, or define the object again with the new koncli or library after the upgrade",
    )
    GATE_CYCLE = (
        "these Gates are in a cycle: they stay, but the cycle is refused when they are created again",
        "take one condition out of the cycle, also in your backups",
    )
    SCRIPT_RIGHTS = (
        "the chart value controller.scriptRights is refused, and namespaces can no longer send Lua scripts",
        "upgrade with --set controller.scriptRights=null, or remove the variable KONDUCTOR_SCRIPT_RIGHTS",
    )
    MIN_REPLICAS = (
        "unless controller.minReplicas is written, each grant waits for one replica of your Redis, if there is one",
        (
            "remove a written minReplicas: 0, with which a failover can give a lock two holders; "
            "allow +role and +wait to the Redis users that you make yourself"
        ),
    )
    EVICTION = (
        "a Redis that has evicted a key grants no lock while its policy can evict",
        "set maxmemory-policy noeviction; to check your server, run koncli doctor with the controller's Redis URL",
    )
    APPENDFSYNC = (
        "the chart's single Redis restarts with appendfsync always, so each grant waits for the volume",
        "check that the volume has room, because a full one ends the server; docs/performance.md has the cost",
    )

    @property
    def id(self) -> str:
        """The name in doctor's output, such as `on-lost`."""
        return self.name.lower().replace("_", "-")


class Affected(NamedTuple):
    """An object in the cluster that a change affects."""

    change: Change
    namespace: str
    id: str
    """The kind and the name, such as `cronjob/import`."""
    detail: str = ""
    """What is affected in the object, such as the names of containers."""


UNSEEN: Final = (
    "Python programs: locks are renewed by default, former names are gone, and old pickles must not be loaded",
    "scripts in images and CI: koncli's locks without --ttl do not expire, and a second acquire is refused",
    "apps that read a lock's state file or GET /v1/held: the state can be unknown in place of lost",
    "clients outside the cluster: without KONDUCTOR_MIN_REPLICAS, they wait for a replica if there is one",
    "manifests that are not applied, and tools that have no pod or Job now, such as Airflow between its runs",
    "the release of koncli and the library in your images: docs/upgrades.md#find-old-clients-and-pods",
)
"""What the upgrade also affects, but the cluster's API does not show."""
