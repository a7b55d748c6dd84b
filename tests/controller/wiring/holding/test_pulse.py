"""The pulse is sent where the leases of running pods are, and nowhere else."""

import pytest

from konductor_core.controller.pods.holding.pulse import (
    MAX_CONCURRENT_PULSES,
    SECRET_DELAY_MS,
    ControllerHeartbeat,
)
from konductor_core.errors import KonductorError
from konductor_core.flows.maintenance import pulse
from konductor_core.flows.maintenance.pulse import INTERVAL_S
from konductor_core.storage import keys
from tests.controller.wiring.world import START

pytestmark = pytest.mark.skipping_loop


def pulsing(world):
    """Return the namespaces that have a pulse."""
    return sorted(map(keys.namespace_of, world.redis.keys(keys.pulse("*"))))


def age(world, namespace="etl"):
    """Return the seconds since the last pulse."""
    return START + world.now - int(world.redis.get(keys.pulse(namespace)).split()[0]) / 1000


@pytest.mark.parametrize(
    "annotations,namespaces",
    [
        ({"acquire_mutex": "m"}, ["etl"]),
        ({"acquire_mutex": "m", "acquire_namespace": "warehouse"}, ["warehouse"]),
        ({"api": "true"}, ["etl"]),
        ({"api": "true", "acquire_namespace": "warehouse"}, ["etl", "warehouse"]),
        ({"wait_barrier": "b"}, []),
        ({"acquire_mutex": "m", "ttl": "soon"}, []),
    ],
    ids=["own namespace", "shared namespace", "API", "API and shared namespace", "acquires nothing", "invalid"],
)
async def test_the_pulse_begins_at_once_in_the_namespace_of_the_leases(world, annotations, namespaces):
    world.start(ControllerHeartbeat(world.cache, world.store))
    await world.wait()
    world.add_pod("p", **annotations)
    await world.wait()
    assert pulsing(world) == namespaces


async def test_the_pulse_goes_on_until_the_last_pod_has_ended(world):
    world.start(ControllerHeartbeat(world.cache, world.store))
    for name in ("a", "b"):
        world.add_pod(name, acquire_mutex="m")
    world.change_pod("a", {"spec": {"nodeName": "node-1"}})
    world.end_pod("a")
    await world.wait(20)
    assert age(world) <= INTERVAL_S
    world.remove_pod("b")
    await world.wait(INTERVAL_S)
    assert pulsing(world) == []
    flows = world.store.flows
    await world.wait(20)
    assert world.store.flows == flows


async def test_further_pods_cause_no_further_pulses(world):
    world.start(ControllerHeartbeat(world.cache, world.store))
    world.add_pod("a", acquire_mutex="m")
    await world.wait()
    flows = world.store.flows
    world.add_pod("b", acquire_mutex="m")
    await world.wait(INTERVAL_S / 2)
    assert world.store.flows == flows


async def test_the_pulse_of_an_earlier_replica_is_ended_where_no_pod_is_left(world):
    world.k.driver.run(pulse.note("etl"))
    world.start(ControllerHeartbeat(world.cache, world.store))
    await world.wait()
    assert pulsing(world) == []


async def test_each_of_many_namespaces_gets_one_pulse_although_one_refuses_it(world):
    part, names = (
        ControllerHeartbeat(world.cache, world.store),
        [f"team-{number:02}" for number in range(2 * MAX_CONCURRENT_PULSES + 1)],
    )
    world.cache.namespaces.items.clear()
    for name in names:
        world.add_pod(f"{name}:p", acquire_mutex="m")

    def refuse_first(_):
        if world.store.flows == 1:
            raise KonductorError("refused")

    world.store.before_flow = refuse_first
    world.start(part)
    await world.wait()
    assert (pulsing(world), world.store.flows) == (names[1:], len(names))


async def test_the_pulse_returns_after_an_outage(world):
    world.start(ControllerHeartbeat(world.cache, world.store))
    world.add_pod("p", acquire_mutex="m")
    world.store.is_down = True
    await world.wait(10)
    world.store.is_down = False
    await world.wait(INTERVAL_S)
    assert age(world) <= INTERVAL_S


async def test_leases_await_a_move_only_where_pods_hold_some(world):
    part = ControllerHeartbeat(world.cache, world.store)
    world.add_pod("p", acquire_mutex="m")
    for namespace in ("etl", "warehouse"):
        await part.await_move(namespace)
    assert pulsing(world) == ["etl"]
    assert world.redis.get(keys.pulse("etl")).endswith(f" {START * 1000 + SECRET_DELAY_MS}")


async def test_a_pulse_that_an_earlier_replica_has_left_in_a_labelled_namespace_is_stopped(world):
    world.add_namespace("labelled")
    world.k.driver.run(pulse.note("labelled"))
    world.start(ControllerHeartbeat(world.cache, world.store))
    await world.wait()
    assert pulsing(world) == []
