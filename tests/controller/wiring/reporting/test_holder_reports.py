"""What the controller tells `explain` about holders without a sidecar, and about pods that have released."""

from unittest.mock import Mock

import pytest

from konductor_core.controller.pods.reporting.obstacles.idle_work import IdleWorkReporter
from konductor_core.controller.pods.reporting.obstacles.stranded_pods import StrandedPodWatcher
from konductor_core.flows.reading.namespace_snapshots import read_wait_notes
from konductor_core.pods.annotations import ACQUIRER, RELEASER
from konductor_core.pods.grants import BoundLease, grant_annotations
from tests.controller.wiring.world import RUNS

pytestmark = pytest.mark.skipping_loop


async def test_a_holder_without_a_sidecar_is_reported_while_no_node_fits(world):
    news = []
    part = StrandedPodWatcher(world.cache, world.nodes, news.append)
    granted = {"metadata": {"annotations": grant_annotations([BoundLease(1, 1, ())])}}
    no_node = {"status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}}
    lock = {"acquire_mutex": "m", "acquire_namespace": "warehouse", "phase": "Pending"}
    world.add_pod("p", granted, no_node, sidecar="false", **lock)
    world.add_pod("ordinary", no_node, **lock)
    assert news == ["etl", "warehouse"]
    (own,), (guest,) = part.check("etl"), part.check("warehouse")
    assert (own.who, guest.who, own.node) == ("p", "@etl/p", "")
    assert "deleted after its schedule-timeout" in own.text
    world.change_pod("p", {"spec": {"nodeName": "n"}, "status": {"conditions": []}})
    assert part.check("etl") == []


async def test_helpers_keep_no_lock_of_a_pod_that_has_released(world):
    world.start(IdleWorkReporter(world.cache, Mock(), world.store))
    states = [{"name": "app", "state": {"terminated": {"exitCode": 0}}}, {"name": "helper", "state": RUNS}]
    for name, covered, init in (("holds", "app", [ACQUIRER]), ("released", "a", [ACQUIRER, "a", RELEASER])):
        spec = {
            "initContainers": [{"name": step} for step in init],
            "containers": [{"name": "app"}, {"name": "helper"}],
        }
        body = {"spec": spec, "status": {"containerStatuses": states}}
        world.add_pod(name, body, acquire_mutex="m", acquire_for=covered, main_container="app")
    await world.wait(5)
    assert [pod.name for pod in (await world.store.run(read_wait_notes("etl"))).idle.pods] == ["holds"]
