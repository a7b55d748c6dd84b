"""Failures of Jobs, as the controller reports them to Redis."""

from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.models import Failure
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef

REASON = "container main exited with code 1"
LOGS = "kubectl -n etl logs pod/extract-2-x7k2p -c main"
RERUN = "koncli rerun job/extract -n etl"


def failed(at_ms=1_000, **fields):
    """Return the row of index 2 of the Job `extract`."""
    known = {"id": "extract/2", "name": "extract-2", "job": "extract", "pod": "extract-2-x7k2p", "lost": 1}
    failure = Failure(at_ms=at_ms, **{**known, "container": "main", "reason": REASON, **fields})
    return pod_arrivals.Expected(failure.id, failure.name, failure, failure.lost)


def report(k, target, *rows, **more):
    """Report to an object like `barrier/x/monday`; return the arrivals without which it cannot open."""
    ref = ObjectRef.parse(target, k.namespace)
    return k.driver.run(pod_arrivals.report(ObjectKeys(k.namespace, Kind(ref.kind), ref.name, ref.key), rows, **more))
