"""`wait-for` on a key that nothing has used yet, under a whole replica."""

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import owned_by
from tests.controller.wiring.waiting.shop import starts

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


async def wait_for(world, condition, name="", **spec):
    """Let a pod of the run `monday` wait for two minutes. Return the objects that the alert calls undefined."""
    replica = await Replica(world).lead()
    if name:
        await replica.apply(name, keyed=True, **spec)
    await starts(world, wait_for=condition, run="monday")
    await world.wait(120)
    assert is_gated(world)
    return [ref.id for ref in replica.controller.stalls.undefined()]


def cause_of_wait(world):
    world.redis.delete("konductor:election")  # the test's replica takes no part in it
    (cause,) = explain(world.k.driver.run(read_with_hosts("etl")), "p").causes
    return cause


@pytest.mark.parametrize(
    "name, state, spec",
    [
        ("barrier/x", "", {"expected": 1}),
        ("barrier/x", "=Waiting", {"expected": 1}),
        ("barrier/x", ":1", {"expected": 2}),
        ("waitgroup/x", "", {}),
        ("waitgroup/x", "=Idle", {}),
        ("once/x", "", {}),
        ("once/x", "=Pending", {}),
    ],
)
async def test_an_unused_key_of_a_latch_is_pending_and_meets_no_condition(world, name, state, spec):
    assert await wait_for(world, name + state, name, **spec) == []
    cause = cause_of_wait(world)
    assert "nothing has used this key yet" in cause.text
    assert not cause.needs_action
    assert "create" not in str(cause.remedies)


@pytest.mark.parametrize("name, spec", [("mutex/x", {}), ("semaphore/x", {"permits": 2}), ("lease/x", {})])
async def test_an_unused_key_of_a_lock_raises_the_alert_but_is_not_to_be_created(world, name, spec):
    assert await wait_for(world, f"{name}/monday", name, **spec) == [f"{name}/monday"]
    (remedy,) = cause_of_wait(world).remedies
    assert remedy.text.startswith(f"{name} exists, but nothing has used this key")
    assert not remedy.command


async def test_a_key_of_a_missing_barrier_is_undefined(world):
    assert await wait_for(world, "barrier/x/monday") == ["barrier/x/monday"]


async def test_the_cause_is_the_job_that_will_arrive_at_the_key(world):
    for run in ("sunday", "monday"):
        world.add_pod(f"{run}-1", owned_by("Job", f"extract-{run}"), arrive_barrier="x", run=run)
    await wait_for(world, "barrier/x", "barrier/x", expected=1)
    assert cause_of_wait(world).text == "extract-monday has not finished, so barrier/x/monday is not open yet"
