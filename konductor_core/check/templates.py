"""Finds the pod templates in a document, and the number of pods that each one gets."""

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.check.documents import Json, Path, items_in, mapping_in, whole_in
from konductor_core.values.names import COUNT_MAX

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

__all__ = ["JOB_MAKERS", "REPLICATED", "PodTemplate", "job_labels", "pod_counts", "templates_in"]

REPLICATED: Final = frozenset({"Deployment", "StatefulSet", "ReplicaSet", "ReplicationController"})
JOB_MAKERS: Final = frozenset({"JobSet", "ScaledJob"})
"""Custom kinds whose pods belong to Jobs."""
_COUNTED: Final = frozenset({*REPLICATED, "Job", "CronJob", "JobSet", "Pod"})
"""Kinds whose number of pods is known. Others may have any number."""


class PodTemplate(NamedTuple):
    """A pod template in a document."""

    body: Json
    path: Path
    """The keys and indexes that lead to the template."""
    maker: Json
    """The spec that contains the template, such as that of a Job. Empty for a Pod."""
    copies: int = 1
    """How many times the `maker` exists, as for the replicated Jobs of a JobSet."""


def templates_in(document: Json) -> Iterator[PodTemplate]:
    """Yield each pod template in a document. A Pod is its own template."""
    if document.get("kind") == "Pod":
        yield PodTemplate(document, (), {})
        return
    # A stack of iterators, because JSON may be nested more deeply than Python's calls, and a list may be very long.
    # Each has the values of one level with their paths, and how many times that level exists.
    levels: list[tuple[Iterator[tuple[Path, Any]], int]] = [(iter([((), document)]), 1)]
    while levels:
        siblings, copies = levels[-1]
        path, value = next(siblings, ((), None))
        if value is None:
            levels.pop()
        elif isinstance(value, list):
            levels.append((_collections_among(enumerate(value), path), copies))
        else:
            template = mapping_in(value, "template")
            if items_in(mapping_in(template, "spec"), "containers"):
                yield PodTemplate(template, (*path, "template"), value, copies)
                continue
            replicas = whole_in(value, "replicas", 1) if template else 1  # of a JobSet's Jobs
            levels.append((_collections_among(value.items(), path), copies * replicas))


def _collections_among(children: Iterable[tuple[str | int, Any]], path: Path) -> Iterator[tuple[Path, Any]]:
    """Yield the path and the value of each child that is a list or a mapping, and not empty."""
    for key, child in children:
        if child and isinstance(child, (list, Mapping)):
            yield (*path, key), child


def job_labels(kind: str, body: Json, template: Json) -> Json | None:
    """Return the labels of a Job, or of the Jobs of a CronJob; None for another kind."""
    if kind not in {"Job", "CronJob"}:
        return None
    job = body if kind == "Job" else mapping_in(mapping_in(body, "spec"), "jobTemplate")
    # The API server gives a Job without labels those of its template.
    return mapping_in(mapping_in(job, "metadata"), "labels") or mapping_in(mapping_in(template, "metadata"), "labels")


def pod_counts(kind: str, template: PodTemplate) -> dict[str, Any]:
    """Return the fields of a `Workload` that count pods."""
    maker, copies, spec = template.maker, template.copies, mapping_in(template.body, "spec")
    if kind not in _COUNTED:
        return {"pods": COUNT_MAX, "at_once": COUNT_MAX}
    if kind in REPLICATED:
        replicas = whole_in(maker, "replicas", 1)
        is_ordered = kind == "StatefulSet" and maker.get("podManagementPolicy") != "Parallel"
        strategy = mapping_in(maker, "strategy")
        unavailable = _unavailable(strategy, replicas) if kind == "Deployment" else 0
        return {
            "pods": replicas,
            "at_once": 1 if is_ordered else replicas,
            "needed": replicas - unavailable,
            "overlapping": kind == "Deployment" and strategy.get("type") != "Recreate" and unavailable < replicas,
        }
    parallelism = max(1, whole_in(maker, "parallelism", 1))
    completions = whole_in(maker, "completions", parallelism)
    is_renewed = completions > 1 and maker.get("completionMode") != "Indexed" and spec.get("restartPolicy") == "Never"
    return {
        "pods": copies * completions,
        "optional_pods": copies * (completions - _fewest_successes(maker, completions)),
        "at_once": copies * min(parallelism, completions),
        "renewed": is_renewed,
    }


def _fewest_successes(job_spec: Json, completions: int) -> int:
    """Return how many pods must succeed for a Job to complete. Any one rule of its `successPolicy` is enough."""
    fewest = completions
    for rule in items_in(mapping_in(job_spec, "successPolicy"), "rules"):
        ranges = re.findall(r"(\d{1,10})(?:-(\d{1,10}))?", str(rule.get("succeededIndexes", "")))  # as in `0,2-4`
        listed_count = sum(int(last or first) - int(first) + 1 for first, last in ranges)
        needed = whole_in(rule, "succeededCount", listed_count)
        if needed > 0:  # the API server refuses any other rule
            fewest = min(fewest, needed)
    return fewest


def _unavailable(strategy: Json, replicas: int) -> int:
    """Return the number of a Deployment's pods that may be unavailable, by default a quarter, rounded down.

    With `maxSurge: 0`, it is at least one.
    """
    if strategy.get("type") == "Recreate":
        return 0
    rolling = mapping_in(strategy, "rollingUpdate")
    given = rolling.get("maxUnavailable", "25%")
    if isinstance(given, str):
        digits = given.removesuffix("%")
        given = replicas * int(digits) // 100 if digits.isascii() and digits.isdigit() else 0
    least = 1 if rolling.get("maxSurge") in (0, "0%") else 0
    return min(max(given, least), replicas) if isinstance(given, int) else 0
