"""The defaults that this release changes, each with its remedy. They follow the upgrade steps of the changelog."""

from enum import Enum
from typing import Final, NamedTuple

__all__ = ["DEFAULTS_ANNOTATION", "DEFAULTS_REVISION", "UNSEEN", "Affected", "Change"]

DEFAULTS_ANNOTATION: Final = "chart.konductor.io/defaults"
"""The annotation of the controller's Deployment in which the chart records the revision of its defaults.
A chart that writes none has the first."""
DEFAULTS_REVISION: Final = 3
"""The revision that has the changes below. A release that replaces them raises it, here and in the chart."""


class Change(Enum):
    """A changed default. `koncli doctor` prints the members in this order."""

    def __init__(self, message: str, remedy: str) -> None:
        self.message = message
        self.remedy = remedy

    API_LOCKS = (
        "in new pods, a lock of the local API without ttl lasts until it is released or its pod has ended",
        "pass a holder that outlasts a restart of the container, or pass ttl for a takeover after a node's loss",
    )
    DUE_JOBS = (
        "a CronJob's selector without a count also waits for each Job that the selected CronJobs schedule in its run",
        "correct what an entry says would block, or end the selector in :1 to keep its old meaning",
    )
    SELECTOR_COUNTS = (
        "a Job or pod without an owner is refused if you create it again with a selector that has no count",
        "end the selector in the number of Jobs, or in :1 to keep its old meaning",
    )
    SLIPS = (
        "a workload or pod with a misspelled prefix, or a typo in a key or run, is refused if you create it again",
        "correct the annotation: koncli check says how, and gives the escaped form of a key that is meant",
    )
    READ_VARIABLES = (
        "a container that names Konductor only to read a variable such as $KONDUCTOR_RUN is not detected as a client",
        "if it uses koncli or the library, name it in konductor.io/connect",
    )
    UNNAMED_TASKS = (
        "an unnamed waitgroup done of a Job's retry or restart counts only beyond the earlier calls, or is refused",
        "name the tasks if a retry reports only the remaining ones, or if the Job has several pods and no indexes",
    )
    OUTDATED_PODS = (
        "a StatefulSet's pod that waits for a lock, a barrier or the like is replaced once its template is outdated",
        "expect a standby to join the back of the queue in a rollout",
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
    "manifests that are not applied, and tools that have no pod or Job now, such as Airflow between its runs",
    "scripts that call koncli mutex lock and its like: a lock now lasts as long as the Unix session that took it",
    "scripts that unlock for another script, give an option of koncli twice, or split a generated holder name",
    "runbooks that use koncli rerun, delete pods with --force, edit a gated pod, or delete a lock to free it",
    "CI that uses koncli local run, koncli doctor, or kubectl with --warnings-as-errors",
    "a Redis with Sentinel or Cluster: each grant waits for all replicas, so list all Sentinels in the URL",
    "Python environments: koncli and the library need redis-py 8.2.1 and click 8.5.1",
    "the release of koncli and the library in your images: docs/upgrades.md#find-old-clients-and-pods",
)
"""What the upgrade also affects, but the cluster's API does not show."""
