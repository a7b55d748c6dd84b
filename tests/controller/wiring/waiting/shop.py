"""The Job `migrate` and the pods that wait for it, under a whole replica."""

from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.values.identity import ObjectRef
from tests.controller.emulation.workloads import rolled_out
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica
from tests.controller.wiring.waiting.revisions import SOON, create, now
from tests.controller.wiring.world import merged

GATED = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}]}}
DB = ObjectRef("Deployment", "etl", "db")


def set_job(world, state, name="migrate", *, uid="", labels=None, patch=None, **annotations):
    """Create or change a Job, or delete it with None. No time passes."""
    key = ObjectRef("Job", "etl", name)
    status = {"active": 1, "ready": 1}
    if state != "Running":
        end = {"type": state, "status": "True", "lastTransitionTime": now(world)}
        status = {"conditions": [end], "succeeded": int(state == "Complete")}
    named = {f"konductor.io/{word.replace('_', '-')}": text for word, text in annotations.items()}
    body = {
        "metadata": {"labels": labels},
        "spec": {"template": {"metadata": {"annotations": named}}},
        "status": status,
    }
    create(world, key, state and merged(merged(body, patch or {}), {"metadata": {"uid": uid or f"uid-{name}"}}))


async def job(world, *states, **more):
    """Take a Job through states, so quickly that only a watch sees all but the last."""
    for state in states:
        set_job(world, state, **more)
    await world.wait(SOON)


async def restart_controller(world, meanwhile=lambda: None):
    await world.stop()
    for table in (world.cache.pods, world.cache.workloads, world.cache.namespaces, world.cache.resources):
        table.event_handlers.clear()
    meanwhile()
    await Replica(world).lead()


async def database(world, *, is_ready):
    create(world, DB, {"status": rolled_out(int(is_ready), 1)})
    await world.wait(SOON)


async def starts(world, name="p", *patches, **annotations):
    world.add_pod(name, GATED, *patches, **{"phase": "Pending", "wait_for": "job/migrate", **annotations})
    await world.wait(SOON)
    return not is_gated(world, name)
