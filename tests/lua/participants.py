"""Pods and Jobs that barriers and wait groups count."""

import uuid

import pytest

from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.values.identity import Kind
from konductor_core.values.participants import participant_of

BOTH = pytest.mark.parametrize("kind", [Kind.BARRIER, Kind.WAITGROUP])
FIRST, SECOND = (str(uuid.UUID(int=each)) for each in (1, 2))


def pod(job_uid, index="", *, pool=False, job="extract"):
    names = f"{job}-x7k2p", str(uuid.uuid4())
    return participant_of(names, (job, job_uid), work="extract", index=index, is_pool=pool, given="")


def latch(bench, kind, size=9):
    """Define an object; return a function that counts participants there and tells which were new."""
    if kind is Kind.BARRIER:
        bench.barrier(size, "x")
    else:
        bench.k.waitgroup("x").define()
        bench.k.waitgroup("x").add(count=size)
    return lambda *some: [count(bench, kind, each) for each in some]


def count(bench, kind, who, name=""):
    return bench.k.driver.run(pod_arrivals.arrive_once(bench.keys("x", kind), who, uuid.uuid4().hex, name)).counted
