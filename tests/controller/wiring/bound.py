"""Pods without a sidecar, and a replica that looks after them."""

from konductor_core.pods.annotations import SCHEDULING_GATE
from tests.controller.wiring.gated import ON_NODE, is_gated
from tests.controller.wiring.replica import SOON, M, Replica
from tests.controller.wiring.world import RUNS

S = "semaphore/s"
GATED = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}], "containers": [{"name": "app"}]}}
RUNNING = {**ON_NODE, "status": {"phase": "Running", "containerStatuses": [{"name": "app", "state": RUNS}]}}
EXITED = {"status": {"phase": "Failed", "containerStatuses": [{"name": "app", "state": {"terminated": {}}}]}}
READY = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
UNREADY = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}


async def leading(world, name=M, **spec):
    replica = await Replica(world).lead()
    await replica.apply(name, **spec)
    return replica


async def settle(replica, name=M):
    """Deliver the messages of Redis."""
    await replica.notice(name)
    await replica.hear()


def events(world):
    return {body["reason"]: str(body) for key, body in world.api.objects.items() if key.kind == "Event"}


async def add_replicas(world, *names, **more):
    """Add pods with `early-release: ready`, and start those that get the lock."""
    locks = {} if any(word in more for word in ("acquire_semaphore", "acquire_lease")) else {"acquire_mutex": "m"}
    for name in names:
        annotations = {"early_release": "ready", "on_lost": "delete-pod", **locks, **more}
        world.add_pod(name, GATED, {"spec": {"restartPolicy": "Always"}}, phase="Pending", **annotations)
        await world.wait(SOON)
        if not is_gated(world, name):
            world.change_pod(name, RUNNING)


async def change(world, replica, name, *patches, lock=M):
    for patch in patches:
        world.change_pod(name, patch)
    await world.wait(SOON)
    await settle(replica, lock)
