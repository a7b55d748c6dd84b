"""Gates, holds and failures for the snapshots that `explain` reads."""

from typing import Any

from konductor_core.models import Check, Condition, Failure, GateSpec, LeaseMember
from konductor_core.models.holds import Hold, HoldStep
from konductor_core.values.identity import Kind
from tests.support.snapshots import NOW, barrier, lease, listener, permits, status


def check(type_: str, name: str, state: str, message: str = "", *, met: bool = False, namespace: str = "etl") -> Check:
    return Check(type_, name, namespace, state, None, met=met, message=message)


def gate(name: str, *checks: Check, **more: Any) -> Any:
    """Return a gate with these conditions, at which w waits."""
    conditions = tuple(Condition(each.type, each.name, each.namespace, each.state) for each in checks)
    shown = {
        "phase": "Waiting",
        "verdict": "Waiting",
        "met": sum(each.met for each in checks),
        "total": len(checks),
        "checks": checks,
        "waiting": 1,
        "waiters": (listener("w"),),
    }
    return status(Kind.GATE, name, GateSpec(conditions), **shown | more)


def held(holder, *pods, waiters=(), **more):
    members = tuple(LeaseMember(pod=each, uid=each) for each in pods)
    return permits(Kind.MUTEX, "m", (lease(holder, members=members, hold=True, **more),), waiters)


STEPS = (HoldStep(job="deploy", name="deploy"), HoldStep(job="test", name="test"))
OVERTAKEN = {"state": "finished", "outcome": "Failed", "overtaken_by": "rival"}


def record(**fields):
    usual = {"holder": "barrier/b", "lock": "mutex/m", "state": "active", "run": "v1", "steps": STEPS}
    return Hold(since_ms=NOW - 5_000, **usual | fields)


def failed(at="b", **fields):
    usual = {"job": "test", "step": "test", "hold": "barrier/b", "locks": "mutex/m"}
    return barrier(at, 1, failures=(Failure(id="test", reason="it has exited", at_ms=NOW, **usual | fields),))
