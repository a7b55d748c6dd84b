"""Holds, their pods and their records."""

import pytest

from konductor_core.controller.objects.projection import project
from konductor_core.controller.objects.recovered_state import recover, recover_keyed
from konductor_core.flows import holds
from konductor_core.flows.maintenance import restore
from konductor_core.values.identity import Kind
from konductor_core.values.members import PodRole
from tests.lua.bench import NAMESPACE

RUN = "barrier/tested/r1"


@pytest.fixture
def mutex(bench):
    bench.kind = Kind.MUTEX
    bench.k.mutex("x").define("30s")
    return bench.k.mutex("x")


def member(bench, name, *objects, holder=RUN, **terms):
    return bench.pod(name, holder, *objects, is_hold=True, **terms)


def works(bench, name, *objects, **terms):
    """Let a pod acquire and end; return its tokens."""
    pod = member(bench, name, *objects, **terms)
    tokens = pod.wait().tokens
    pod.leave()
    return tokens


def tended(bench, holder=RUN):
    """Return a hold as a controller has it after one renewal."""
    known = {}
    bench.k.driver.run(holds.list_holds(NAMESPACE, known))
    bench.k.driver.run(holds.renew(known[holder]))
    return known[holder]


def pod(bench, name, *objects, job=None, **role):
    """Return the request of the pod `step` or `step-2`."""
    return member(bench, name, *objects, job=job, role=PodRole(name.partition("-")[0], **{"run": "r1", **role}))


def runs(request):
    assert request.wait().granted
    request.leave()


def record(lock):
    return next(hold for hold in lock.status().holds if hold.holder == RUN)


def lose_data(bench, lock):
    status = lock.status()
    document = project(status, {}, 1, keys=lock.keys() if status.spec.keyed else None)
    bench.client.flushall()
    state, _ = (recover_keyed if status.spec.keyed else recover)(document, status.spec)
    bench.k.driver.run(restore.restore(bench.keys(), status.spec, {}, "cli", state))
