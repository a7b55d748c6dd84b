"""A gated pod whose request is refused stands in no queue. `explain` and the alerts still show it."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from konductor_core.controller.pods.waiting.parked_requests import REFUSED
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.acquisition import parked
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts
from konductor_core.kube_client import Invalid
from konductor_core.values.durations import WAITER_TTL
from konductor_core.values.members import JobStamp
from tests.controller.wiring.bound import GATED
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.reporting.wait_metric import states
from tests.controller.wiring.waiting.revisions import owned_by

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

NOTED = 5
"""Seconds in which the controller writes its notes."""
OBJECTS = {
    "semaphore/s": {"permits": 3},
    "semaphore/capped": {"permits": 3, "maxPerNamespace": 1},
    "mutex/m": {},
    "mutex/keyed": {"keyed": True},
    "lease/keyed": {"keyed": True},
    "barrier/b": {"expected": 1},
    "barrier/keyed": {"expected": 1, "keyed": True},
    "waitgroup/keyed": {"keyed": True},
    "gate/keyed": {"keyed": True},
    "once/keyed": {"keyed": True},
}
REFUSALS = {
    "too many permits": ({"acquire_semaphore": "s=4"}, "semaphore/s", "4 can never be granted"),
    "above the cap": ({"acquire_semaphore": "capped=2"}, "semaphore/capped", "for each namespace"),
    "a mutex without its key": ({"acquire_mutex": "keyed"}, "mutex/keyed", "no key was named"),
    "a lease without its key": ({"acquire_lease": "keyed"}, "lease/keyed", "no key was named"),
    "a key too many": ({"acquire_mutex": "m/orders"}, "mutex/m/orders", "is not keyed"),
    "a barrier without a run": ({"wait_barrier": "keyed"}, "barrier/keyed", "no key was named"),
    "a wait group without a run": ({"wait_waitgroup": "keyed"}, "waitgroup/keyed", "no key was named"),
    "a gate without a run": ({"wait_gate": "keyed"}, "gate/keyed", "no key was named"),
    "a Once without a run": ({"wait_once": "keyed"}, "once/keyed", "no key was named"),
    "a barrier without keys": ({"wait_barrier": "b/monday"}, "barrier/b/monday", "is not keyed"),
}
MODES = [{"sidecar": "false"}, {"wait_mode": "schedule"}]


async def leading(world):
    replica = await Replica(world).lead()
    for name, spec in OBJECTS.items():
        await replica.apply(name, **spec)
    return replica


async def add(world, name="train-1", *patches, job="train", **annotations):
    world.add_pod(name, GATED, owned_by("Job", job), *patches, phase="Pending", **annotations)
    await world.wait(NOTED)


def snapshot(world, namespace="etl"):
    """Return what `explain` reads. The replica leads without an election, which would look like no controller."""
    return replace(world.k.driver.run(read_with_hosts(namespace)), missing_controller="")


@pytest.mark.parametrize("annotations, target, reason", REFUSALS.values(), ids=REFUSALS)
@pytest.mark.parametrize("mode", MODES, ids=str)
async def test_a_refusal_is_one_cause_and_one_alert_until_its_pods_are_gone(world, mode, annotations, target, reason):
    replica = await leading(world)
    for name in ("train-1", "train-2"):
        await add(world, name, **annotations, **mode)
    await world.wait(2 * WAITER_TTL / 1000)  # longer than a note lasts
    (cause,) = overview(snapshot(world)).causes
    assert (cause.type, cause.needs_action, cause.object, cause.stages) == ("refused", True, target, "train (2 pods)")
    assert cause.text.startswith("Pod train-1 stays gated: it cannot ")
    assert reason in cause.text
    for subject in ("job/train", "train-1", target, "/".join(target.split("/")[:2])):
        found = explain(snapshot(world), subject)
        assert (found.waiting, [other.text for other in found.causes]) == (True, [cause.text]), subject
        assert "nothing waits" not in str(found.chain)
    assert states(replica) == {target.partition("/")[2]: "failed"}

    for name in ("train-1", "train-2"):
        world.remove_pod(name)
    await world.wait(NOTED)
    assert (overview(snapshot(world)).causes, states(replica)) == ((), {})


async def test_a_queued_pod_is_refused_when_the_limit_is_lowered_and_queues_again_when_it_is_raised(world):
    replica = await leading(world)
    world.hold("semaphore/s", "rival", pod="", uid="", ttl_ms=3_600_000)
    await add(world, acquire_semaphore="s=3", sidecar="false")
    for permits, cause_type, alerts in ((2, "refused", {"s": "failed"}), (3, "held", {})):
        await replica.apply("semaphore/s", permits=permits)
        await replica.hear()
        await world.wait(REFUSED + NOTED)
        assert ([cause.type for cause in overview(snapshot(world)).causes], states(replica)) == ([cause_type], alerts)


async def test_a_refused_wait_ends_when_its_object_is_replaced_by_one_that_fits(world):
    replica = await leading(world)
    await add(world, wait_barrier="keyed", sidecar="false")
    assert [event["reason"] for event in world.events() if "cannot wait" in event["message"]] == ["WaitBlocked"]
    world.add_resource("barrier/keyed", {"expected": 1}, uid="uid-another")
    await replica.notice("barrier/keyed")
    await world.wait(REFUSED)
    assert ([cause.type for cause in overview(snapshot(world)).causes], states(replica)) == (["unknown"], {})


async def test_a_refused_job_is_the_cause_of_the_waits_behind_it(world):
    await leading(world)
    await add(world, acquire_semaphore="s=4", arrive_barrier="b", sidecar="false")
    await add(world, "report-1", job="report", wait_barrier="b", sidecar="false")
    (cause,) = explain(snapshot(world), "job/report").causes
    assert (cause.type, cause.stages) == ("refused", "train → report")


@pytest.mark.parametrize("is_invited", [True, False])
async def test_a_guest_is_shown_in_the_shared_namespace_only_if_it_is_invited(world, is_invited):
    replica = await leading(world)
    world.handle("warehouse:semaphore/s").define(1)
    if not is_invited:
        world.add_namespace("warehouse")
    await add(world, acquire_semaphore="s=2", acquire_namespace="warehouse", sidecar="false")
    (cause,) = explain(snapshot(world), "job/train").causes
    assert ("2 can never be granted" if is_invited else "is not shared with etl") in cause.text
    assert (cause.stages, states(replica)) == ("train", {"warehouse/s": "failed"})
    in_host = overview(snapshot(world, "warehouse")).causes
    assert [other.text for other in in_host] == [f"in namespace etl: {cause.text}"] * is_invited
    if is_invited:
        assert explain(snapshot(world, "warehouse"), "etl/train-1").causes == in_host


async def test_a_pod_whose_gate_cannot_be_removed_is_the_cause_of_the_waits_for_its_lock(world):
    replica = await leading(world)
    world.api.refusals["patch Pod"] = Invalid("pods need a team label", 422)
    await add(world, acquire_mutex="m", sidecar="false")
    await add(world, "next-1", job="next", acquire_mutex="m", sidecar="false")
    (cause,) = overview(snapshot(world)).causes
    assert cause.text.endswith("the API server refuses to remove its scheduling gate")
    assert (cause.stages, states(replica)) == ("train → next", {"train-1": "failed"})


async def test_a_pod_with_malformed_annotations_is_shown_until_they_are_corrected(world):
    replica = await leading(world)
    await add(world, acquire_semaphore="s=many", sidecar="false")
    (cause,) = overview(snapshot(world)).causes
    assert ("has invalid annotations" in cause.text, states(replica)) == (True, {"train-1": "failed"})
    world.change_pod("train-1", {"metadata": {"annotations": {"konductor.io/acquire-semaphore": "s"}}})
    await world.wait(NOTED)
    assert (is_gated(world, "train-1"), overview(snapshot(world)).causes, states(replica)) == (False, (), {})


async def test_a_superseded_pod_that_cannot_fail_is_shown_without_an_alert_and_asks_once_a_minute(world, monkeypatch):
    replica = await Replica(world).lead()
    await replica.apply("mutex/m", onConflict="Skip")
    world.hold("mutex/m", "rival", pod="", uid="", ttl_ms=3_600_000, job=JobStamp("rival", 1_000))
    await add(world, "train-1", {"spec": {"restartPolicy": "Always"}}, acquire_mutex="m", sidecar="false")
    (cause,) = overview(snapshot(world)).causes
    assert ("is superseded at mutex/m by rival" in cause.text, states(replica)) == (True, {})
    monkeypatch.setattr(parked, "ask", ask := Mock(wraps=parked.ask))
    await world.wait(2 * REFUSED)
    assert ask.call_count == 2


@pytest.mark.parametrize("note", ["{", "[1]", '[{"who": "p"}]', '{"a": 1}'])
async def test_a_malformed_note_counts_as_none(world, note):
    world.redis.set("konductor:{etl}:denied", note)
    assert snapshot(world).notes.obstacles == ()
