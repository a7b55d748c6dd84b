"""The containers of a pod that acquires in a shared namespace."""

import signal

import pytest

from konductor_core.flows.maintenance import guests, presence
from tests.sidecar.client import Api
from tests.sidecar.running import UID
from tests.support.servers import until

SHARED = ("--namespace", "warehouse")


@pytest.fixture
def shared(pod):
    """Return the semaphore `load` of the warehouse. The pod's own namespace has one of that name, too."""
    semaphore = pod.k.in_namespace("warehouse").semaphore("load")
    semaphore.define(2, ttl="30s")
    return semaphore


def holders(semaphore):
    return [(each.holder, each.namespace, each.pod, each.uid) for each in semaphore.status().holders]


@pytest.mark.parametrize("api", [(), ("--api", "--no-loopback")])
def test_a_pod_waits_at_home_and_holds_in_the_shared_namespace_until_it_ends(pod, shared, api):
    pod.k.barrier("b").define(1)
    pod.k.barrier("b").arrive("x")
    assert pod.run("acquire", "semaphore/load", *SHARED, "--after", "barrier/b", "forever").code == 0
    keeper = pod.keep(*SHARED, *api)
    assert holders(shared) == [("@etl/load-1", "etl", "load-1", UID)]
    assert pod.grant("load", "holder") == "@etl/load-1"
    assert holders(pod.k.semaphore("load")) == []
    until(lambda: pod.k.driver.run(presence.lives_for("warehouse", UID)), "the keeper shows itself there")
    assert keeper.end(signal.SIGTERM).code == 0
    assert holders(shared) == []
    assert not pod.k.driver.run(presence.lives_for("warehouse", UID))


def test_a_guest_that_is_deleted_by_force_leaves_its_lease_to_the_controller(pod, shared):
    pod.run("acquire", "semaphore/load", *SHARED)
    keeper = pod.keep(*SHARED)
    until(lambda: pod.k.driver.run(presence.lives_for("warehouse", UID)), "the keeper shows itself there")
    pod.k.driver.run(presence.note_gone("warehouse", UID))
    assert "deleted by force" in keeper.end(signal.SIGTERM).err
    assert len(holders(shared)) == 1


def test_the_api_acquires_in_the_shared_namespace_and_runs_onces_at_home(pod, shared):
    pod.k.once("o").define()
    pod.keep(*SHARED, "--api", "--no-loopback")
    api = Api(pod.volume)
    try:
        granted = api.post("/v1/semaphores/load/acquire", holder="task").document
        assert (granted["namespace"], granted["holder"]) == ("warehouse", "@etl/task")
        assert api.post("/v1/semaphores/load/acquire", holder="task").document["token"] == granted["token"]
        assert api.get("/v1/semaphores/load").document["inUse"] == 1
        assert api.post("/v1/onces/o/begin").document["namespace"] == "etl"
        assert len(api.get("/v1/held").document["held"]) == 2
        assert api.post("/v1/semaphores/load/release", holder="task").document["namespace"] == "warehouse"
    finally:
        api.close()
    assert holders(shared) == []


def test_a_pod_that_is_admitted_before_the_controller_knows_of_its_invitation_waits(pod, shared):
    pod.k.driver.run(guests.note_guests("warehouse", ["team-b"]))
    acquiring = pod.start("acquire", "semaphore/load", *SHARED)
    acquiring.said("namespace warehouse is not shared with etl yet")
    pod.k.driver.run(guests.note_guests("warehouse", ["team-b", "etl"]))
    assert acquiring.end().code == 0
    assert len(holders(shared)) == 1


def test_the_api_tells_a_guest_that_is_no_longer_invited_not_to_try_again(pod, shared):
    pod.keep(*SHARED, "--api", "--no-loopback")
    pod.k.driver.run(guests.note_guests("warehouse", ["team-b"]))
    api = Api(pod.volume)
    try:
        refused = api.post("/v1/semaphores/load/acquire", holder="task")
    finally:
        api.close()
    assert (refused.status, refused.code) == (403, "not-shared")
