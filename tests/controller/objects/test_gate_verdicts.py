"""A restore gives a gate only a verdict on its own conditions, from its own cluster."""

import pytest

from konductor_core.controller.objects.gate_verdicts import restorable_status, verdict_scope
from konductor_core.controller.watches.cluster_cache import Resource
from konductor_core.models import Condition, GateSpec
from tests.controller.emulation import workloads
from tests.controller.objects.gates import G, gate, on, says
from tests.controller.stage import Stage, wipe


def scope(condition, cluster):
    return verdict_scope(GateSpec((Condition.parse(condition),)), "etl", cluster)


def restorable(status, *, keyed=False):
    resource = Resource.of(G, {"metadata": {"name": "g", "namespace": "etl", "generation": 2}, "status": status})
    return restorable_status(resource, GateSpec((Condition("Job", "v2"),), keyed=keyed), "here", 1_000)


@pytest.mark.parametrize(
    "recorded, phase, phase_of_key",
    [
        (scope("etl/job/v2=Complete", "here") | {"observedGeneration": 1}, "Open", "Open"),
        (scope("job/v1", "here") | {"observedGeneration": 2}, "Waiting", "Open"),
        (scope("job/v2", "elsewhere"), "Waiting", "Waiting"),
        ({"observedGeneration": 2}, "Open", "Open"),
        ({"observedGeneration": 1}, "Waiting", "Open"),
    ],
)
def test_a_verdict_is_restored_only_for_its_conditions_and_its_cluster(recorded, phase, phase_of_key):
    opened = {"phase": "Open", "verdict": "Open"}
    assert restorable(opened | recorded)["phase"] == phase
    assert restorable(opened | recorded | {"override": "Open"})["phase"] == "Open"
    (key,) = restorable({"keys": [opened]} | recorded, keyed=True)["keys"]
    assert (key["phase"], "isOutdated" in key) == (phase_of_key, phase != phase_of_key)


async def test_changed_conditions_are_judged_anew_also_across_a_loss_of_data(any_server):
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await workloads.job(stage, "v1", "Complete")
            await gate(stage, "keyed", on("Job/v1"), keyed=True)
            await stage.konductor.gate("keyed", key="v1").wait(timeout="1m")
            for name in ("before", "during"):
                await gate(stage, name, on("Job/v1"), timeout="1h")
                await stage.shown(name, G, phase="Open", installation=stage.installation)
            await gate(stage, "before", on("Job/v2"), timeout="1h")
            await says(stage, "before", "does not exist")
            await stage.shown("keyed", G, phase="Open")
            deadline_ms = (await stage.konductor.gate("before").status()).deadline_ms
        wipe(any_server)
        await gate(stage, "during", on("Job/v2"), timeout="1h")
        await gate(stage, "keyed", on("Job/v2"), on("Job/v3"), keyed=True)
        async with stage.controller():
            await says(stage, "during", "does not exist")
            await stage.shown("keyed", G, phase="Open", progress="1/1", isOutdated=True)
            assert (await stage.konductor.gate("before").status()).deadline_ms == deadline_ms
            assert (await stage.konductor.gate("during").status()).deadline_ms > deadline_ms
