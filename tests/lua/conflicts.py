"""Mutexes with `onConflict`, and the Jobs that compete for them."""

from konductor_core.values.identity import Kind
from konductor_core.values.members import JobStamp


def mutex_with(bench, on_conflict, **spec):
    bench.kind = Kind.MUTEX
    bench.k.mutex("x").define("1h", on_conflict=on_conflict, **spec)
    return bench.k.mutex("x")


def of_job(bench, number, pod="a", *objects):
    """Return the request of a pod of the Job that was created `number` seconds after the first."""
    name = f"job{number}-{pod}"
    return bench.pod(name, name, *objects, job=JobStamp(f"job{number}", 1_700_000_000_000 + number * 1_000))
