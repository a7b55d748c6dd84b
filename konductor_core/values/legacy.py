"""Decodes or guesses what earlier releases store only inside a name, a number or a sentence.

Each function is the fallback for data that lacks a field. Clients import this module, so it imports nothing slow.

Work is *superseded* if it is skipped or cancelled in favour of other work, because of a mutex's `onConflict`.
"""

from __future__ import annotations

import re
from typing import Any, Final

from konductor_core.errors import Superseded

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


def last_held_ms(score: int) -> int:
    """Return when a hold was last held, from its score in Redis. A superseded hold has a negative score."""
    return abs(score)


def deferred_stop(token: int) -> str:
    """Return the value of a mutex's field `latest` for an outdated lease that is not asked to stop yet."""
    return f"0{token}"


def latest_possible_ms(time_ms: int) -> int:
    """Return the latest moment that the time of a request may stand for.

    Kubernetes has only seconds, so a whole second stands for all of that second.
    """
    return time_ms if time_ms % 1000 else time_ms + 999


def exact_ms(time_ms: int) -> int:
    """Return the time of a request, moved by 1 ms if it would otherwise be taken for a whole second."""
    return time_ms if time_ms % 1000 else time_ms + 1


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


def failure_facts(reason: str) -> dict[str, Any]:
    """Return the fields of a `Failure` that earlier controllers store only in its reason."""
    exited = re.search(r"exited with code (\d+)", reason)
    has_lost_in_wait = re.search(rf"konductor-acquire exited with code {Superseded.exit_code}\b", reason)
    return {
        "exit_code": int(exited[1]) if exited else 0,
        "is_superseded": bool(has_lost_in_wait) or "(Superseded)" in reason,
        "short_reason": re.sub(r", job/\S+ ended with .*", "", reason),
    }


# A stored condition of a gate and a stored obstacle cannot gain a field: earlier releases would refuse them.

ABSENT: Final = "does not exist"
"""The state in the stored message of a condition whose object is missing."""
UNREADY: Final = "its node is not ready: "
"""The beginning of the stored obstacle of a pod whose node is not ready. The name of the node follows."""


def observed_state(message: str) -> str:
    """Return the state in the stored message of a gate's condition: `Failed` for `Failed, 0/1 completions`."""
    return message.partition(", ")[0]


def unready_node(obstacle: str) -> str:
    """Return the node that the stored text of an obstacle names as not ready, or ""."""
    return obstacle.removeprefix(UNREADY) if obstacle.startswith(UNREADY) else ""


def blames(reason: str | None, participant: str) -> bool:
    """Return whether the stored reason of a failed barrier or wait group names the failure of this participant."""
    return any(f"{participant} {outcome}" in (reason or "") for outcome in ("has failed", "was superseded"))


def is_by_resource(detail: str | None) -> bool:
    """Return whether the stored detail of an event names a custom resource as the actor."""
    return (detail or "").startswith("by cr/")


# A pod keeps the containers of the release that has injected it. Their termination message is what they have printed.


def last_error(termination_message: str) -> str:
    """Return the last error that one of Konductor's containers has printed, with its hint, or ""."""
    _, marker, error = f"\n{termination_message}".rpartition("\nerror: ")
    return error.strip().replace("\nhint: ", "; ") if marker else ""


def object_in(error: str) -> str:
    """Return the object that a container's error is about, with its key: `barrier/extract/2026-12-17`. Else ""."""
    kinds = "barrier|waitgroup|gate|once|semaphore|lease|mutex|rwmutex"
    match = re.search(rf"\b(?:{kinds})/[-.a-z0-9]*[a-z0-9](?:/[^\s,;]*[^\s,;:.])?", error)
    return match[0] if match else ""
