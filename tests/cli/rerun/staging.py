"""A pipeline that holds the mutex `staging`, for the tests of reruns."""

import pytest

from konductor_core.flows import holds
from konductor_core.values.members import PodRole
from konductor_core.values.process import Owner
from tests.cli.rerun import given

HOLD = "barrier/tested/v1"


def member(script="work", **annotations):
    return given.spec_of(script, run="v1", acquire_mutex="staging", hold_until="barrier/tested", **annotations)


def work(k, step, *, has_job=True, holder=HOLD, lock="staging"):
    """Let a pod join the hold, and leave it."""
    role = PodRole(step, step if has_job else "", run="v1")
    pod = k.as_pod(is_hold=True, role=role, owner=Owner(step, f"uid-{step}", "node"))
    pod.mutex(lock).lock(holder=holder, timeout=0).release()


def end_hold(k, verdict="Failed"):
    known = {}
    k.driver.run(holds.list_holds(k.namespace, known))
    for hold in known.values():
        k.driver.run(holds.renew(hold))
        k.driver.run(holds.conclude(hold, verdict))


def phases(cluster):
    return [cluster.k.barrier(name, key="v1").status().phase for name in ("deployed", "tested")]


@pytest.fixture
def staging(empty_cluster):
    k = empty_cluster.k
    k.mutex("staging").define("1m")
    k.barrier("deployed").define(1, keyed=True)
    k.barrier("tested").define(2, timeout="1h", keyed=True)
    k.barrier("tested", key="v1").fail("why")
    return empty_cluster


@pytest.fixture
def release(staging):
    """v1 was deployed, its test has failed, and its hold has ended."""
    staging.add("deploy", "Complete", member(arrive_barrier="deployed"))
    staging.add("test", "Failed", member(wait_barrier="deployed", arrive_barrier="tested"))
    work(staging.k, "deploy")
    staging.k.barrier("deployed", key="v1").arrive("deploy")
    work(staging.k, "test")
    end_hold(staging.k)
    return staging
