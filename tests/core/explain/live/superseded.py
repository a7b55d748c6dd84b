"""The failures of superseded work, for the snapshots that `explain` reads."""

from konductor_core.models import Failure
from tests.support.snapshots import NOW, barrier


def failure(job, **facts):
    return Failure(id=job, job=job, reason="it has exited", at_ms=NOW, lost=1, **facts)


def dropped(name, *failures, **fields):
    return barrier(name, 1, failures=failures, **{"is_superseded": True} | fields)


LOSER = failure("deploy", is_superseded=True, waited_for="mutex/m")
TIMED_OUT = {"phase": "Failed", "reason": "timeout"}
