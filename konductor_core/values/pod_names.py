"""Guesses the workload of a pod from the pod's name, such as the Job `load` from `load-x7k2p`.

Redis stores only the name of a holder or waiter. The controller notes a pod's workload beside it, but a guess is needed
where that note is missing: without a controller, or for a pod without Konductor's annotations.
"""

import re
from typing import Final

_DEPLOYED: Final = re.compile(
    r"(.+)-(?!\d+-)[bcdfghjklmnpqrstvwxz2456789]{8,10}-[bcdfghjklmnpqrstvwxz2456789]{5}"  # digits are a CronJob's time
)
"""The name of a Deployment's pod: `NAME-HASH-SUFFIX`. Kubernetes generates both from letters that make no words."""
_GENERATED: Final = re.compile(r"(.+)-[bcdfghjklmnpqrstvwxz2456789]{5}")
"""A name with a generated suffix, as that of a Job's pod."""
_SCHEDULED: Final = re.compile(r"((.+)-(?:2[5-9]|[3-9]\d)\d{6})(?:-(\d+))?")
"""The name of a CronJob's Job, perhaps with an index. The groups are the Job, the CronJob and the index.

The time is in minutes since 1970, which no date such as 20261229 can be.
"""


def deployment_of(pod: str) -> str:
    """Return the Deployment that a pod's name shows, such as `shop` for `shop-7d9c5b8f64-x7k2p`, or ""."""
    match = _DEPLOYED.fullmatch(pod)
    return match[1] if match else ""


def workload_of(pod: str) -> str:
    """Return the Deployment or Job that a pod's name shows, such as `load` for `load-x7k2p`, else the pod itself."""
    match = _DEPLOYED.fullmatch(pod) or _GENERATED.fullmatch(pod)
    return match[1] if match else pod


def guess_origin(pod: str) -> tuple[str, str, str]:
    """Return the kind, name and index of the workload that a pod's name shows.

    `stage-2-x7k2p` is taken for a pod of the Job `stage-2`, because a Job `stage` may not exist.
    """
    workload = workload_of(pod)
    if deployment_of(pod):
        return "Deployment", workload, ""
    if match := _SCHEDULED.fullmatch(workload):
        return "Job", match[1], match[3] or ""
    kind = "Pod" if workload == pod else "Job"
    return kind, workload, ""


def without_scheduled_time(job: str) -> str:
    """Return the CronJob that a Job's name shows, else the Job. Kubernetes tells a pod its CronJob in no other way."""
    match = _SCHEDULED.fullmatch(job)
    return match[2] if match else job


def without_last_part(pod: str) -> str:
    """Return the Job that a pod may have, whatever its name ends with: `load` for `load-a`. Else return the pod."""
    return re.sub(r"-[^-/]*$", "", pod)


def workloads_of(pod: str) -> list[str]:
    """Return the names that a pod's workload may have: also without an index, and without the time of a CronJob."""
    names = [workload_of(pod)]
    while True:
        shorter, _, suffix = names[-1].rpartition("-")
        if not shorter or not suffix.isdecimal():
            return names
        names.append(shorter)
