"""Snapshots in which only the origins of pods show how Jobs have ended."""

from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.values.origins import Origin, PastWait
from konductor_core.values.results import Result
from tests.support.snapshots import NOW


def timed_out(name, target="job/extract", job=""):
    waited = (PastWait(target, 9, job, is_met=False),)
    return Origin("Job", name, created_ms=2, run="monday", awaits=(target,), waited=waited, result=Result("failed"))


def snapshot(*origins, statuses=(), **job_failures):
    pods = {f"p{number}": origin for number, origin in enumerate(origins)}
    return NamespaceSnapshot("etl", statuses, WaitNotes(NOW), origins=pods, job_failures=job_failures)
