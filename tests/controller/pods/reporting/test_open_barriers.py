"""An Event tells a new Job that an earlier run has left its barrier open."""

from tests.controller.emulation import pods
from tests.controller.pods.gated import annotated
from tests.controller.stage import Stage, eventually


async def test_a_new_job_gets_an_event_by_its_template_or_by_its_pod(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(1, keyed=True, timeout="1h")
        await stage.konductor.barrier("b", key="v1").arrive("earlier")
        for name, year, run in (("retried", 2000, "v1"), ("next", 2100, "v2"), ("again", 2100, "v1")):
            created = {"creationTimestamp": f"{year}-01-01T00:00:00Z"}
            await pods.job(
                stage, name, 1, created, template={"metadata": annotated({"arrive-barrier": "b", "run": run})}
            )
        holds = annotated({"acquire-mutex": "m", "hold-until": "barrier/b", "run": "v1"})
        owner = await pods.job(stage, "holds", 1, created)
        await pods.new(stage, "holds-1", "Pending", metadata={**holds, "ownerReferences": [owner]})
        await eventually(lambda: stage.api.events("again") and stage.api.events("holds"), "both Jobs have an Event")
        for (event,) in map(stage.api.events, ("again", "holds")):
            assert (event["reason"], event["type"]) == ("BarrierAlreadyOpen", "Warning")
            assert event["message"].endswith("koncli barrier reset b/v1 -n etl")
        assert not stage.api.events("retried") + stage.api.events("next")
