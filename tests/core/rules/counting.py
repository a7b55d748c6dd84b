"""Counts pods and Jobs as the controller does, and explains the result."""

from dataclasses import replace

from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.roster import Times, roster
from konductor_core.rules.arrivals.tombstones import Tombstone
from tests.core.rules.bodies import JOB_ENDED, NOW, asked, at, pod, pod_body
from tests.support.snapshots import barrier, told


def buried(data):
    metadata = {"namespace": "system", "name": "t", "uid": "t", "creationTimestamp": at(7)}
    return Tombstone.of({"metadata": metadata, "data": data}).deleted


TIMES = Times(NOW * 1000)
THREE = {"completions": 3}
LATER = JOB_ENDED + 100


def counted(*objects, times=TIMES, settled=()):
    jobs = {each.uid: each for each in objects if hasattr(each, "templates")}
    templates = [replace(template, gone=True) for each in jobs.values() for template in each.templates]
    pods = [*templates, *(each for each in objects if not hasattr(each, "templates"))]
    return roster([(each, each.targets[0]) for each in pods], jobs, times, settled)


def summary(*objects, **options):
    """Return the IDs that arrive, that are at work, and that have failed, each with the arrivals that it owes."""
    found = counted(*objects, **options)
    arriving = [*found.done, *(entry for entries in found.by_status.values() for entry in entries)]
    at_work = [each.id for each in found.expected.values() if each.is_at_work] + ["?"] * found.unlisted
    failed = [f"{each.id}:{each.pending_arrivals}" for each in found.expected.values() if each.failure]
    return " | ".join(map(" ".join, ([entry.participant.id for entry in arriving], at_work, failed)))


def of_job(*lives, job="j", **more):
    return [pod(life, name=f"p{at}", job=job, **more) for at, life in enumerate(lives)]


def explained(*objects, **status):
    failures = tuple(row.failure for row in counted(*objects).expected.values())
    return told("barrier/b", barrier("b", 1, waiters=("load",), failures=failures, **status))


def gated(wait_for, run="", **status):
    body = pod_body(job="j", annotations=asked(wait_for=wait_for, **({"run": run} if run else {})))
    body["spec"]["schedulingGates"] = [{"name": SCHEDULING_GATE}]
    return Attempt.of(body | {"status": status})
