"""What users and their pods do during the sweep. A story waits for events, so that no fault changes its course."""

import asyncio

from konductor_core.values.durations import PARKED_TTL, SECOND
from tests.controller.wiring.waiting.revisions import OF_RELEASE_2, OF_RELEASE_3, WEB, create, owned_by, revision
from tests.controller.wiring.waiting.shop import set_job
from tests.controller.wiring.world import FORCE_DELETED

BARE = {"sidecar": "false"}
_LOST = "deleted LeaseLost"
_JOB_UID, _OTHER_JOB_UID = "aaaaaaaa-0000", "bbbbbbbb-0000"
HOLD_TTL_SECONDS = 300
"""A third of it may have passed when an outage begins, and the rest outlasts the outage and the backoff after it."""
SILENT_TTL_SECONDS = 600
"""Its last third outlasts an outage, in which this world's Redis stays reachable for other clients."""


async def long_queue(cluster):
    """Unscheduled pods wait for longer than Redis keeps the place of a request without heartbeats."""
    await cluster.apply("mutex/m")
    cluster.world.hold(f"mutex/m{cluster.key}", "rival", pod="", uid="")
    for name in "abc":
        cluster.add_pod(name, acquire_mutex="m", acquire_timeout="2s", after=["rival"], **BARE)
    cluster.add_pod("d", acquire_mutex="m", wait_mode="schedule", after=["rival"])
    await asyncio.sleep(PARKED_TTL / SECOND + 60)
    cluster.world.waiters(f"mutex/m{cluster.key}")  # any read of the status drops such requests
    cluster.finish("rival")
    cluster.world.handle(f"mutex/m{cluster.key}").force_release("rival")


async def stages(cluster):
    """A Job, then a barrier, a wait group and a gate, each of which holds the next pods back."""
    await cluster.apply("barrier/b", expected=2)
    await cluster.apply("waitgroup/w")
    await cluster.apply("gate/g", conditions=[{"type": "WaitGroup", "name": "w", "state": "Done"}])
    cluster.world.handle(f"waitgroup/w{cluster.key}").add()
    run = {"run": cluster.key.removeprefix("/")} if cluster.key else {}
    set_job(cluster.world, "Running", **run)
    for name in "xy":
        cluster.add_pod(name, wait_for="job/migrate", arrive_barrier="b", after=["migrate"], **BARE)
    cluster.add_pod("load", wait_barrier="b", done_waitgroup="w", after="xy", **BARE)
    cluster.add_pod("report", wait_gate="g", after=["load"], **BARE)
    cluster.add_pod("audit", wait_for="gate/g", after=["load"])
    await asyncio.sleep(3)
    cluster.finish("migrate")
    set_job(cluster.world, "Complete", **run)


async def release_of_an_app(cluster):
    """Replicas wait for a migration and start in turn. A later pod starts although the Job is gone."""
    await cluster.apply("mutex/m")
    run = {"run": cluster.key.removeprefix("/")} if cluster.key else {}
    patches = revision(cluster.world, "Deployment", 1), {"spec": {"restartPolicy": "Always"}}
    app = {"wait_for": "job/migrate", "acquire_mutex": "m", "early_release": "ready", "on_lost": "delete-pod"}
    life = {"life": "gets ready", "after": ["migrate"], "ends": "ready"}
    set_job(cluster.world, "Running", **run)
    for name in "ab":
        cluster.add_pod(name, *patches, **app, **life)
    await asyncio.sleep(3)
    cluster.finish("migrate")
    set_job(cluster.world, "Complete", **run)
    await cluster.reached("ready", "a", "b")
    set_job(cluster.world, None)
    cluster.add_pod("c", *patches, **app, **life)


async def pods_that_must_stop(cluster):
    """A lost lease, `maxHold` and `onConflict: Replace` each stop a running holder."""
    await cluster.apply("mutex/lost")
    await cluster.apply("mutex/long", maxHold="5s")
    await cluster.apply("mutex/new", onConflict="Replace")
    holder = {"wait_mode": "init", "life": "runs on"}
    cluster.add_pod("lost", acquire_mutex="lost", on_lost="delete-pod", ends=_LOST, **holder)
    cluster.add_pod("long", acquire_mutex="long", ends="deleted MaxHoldExceeded", **holder)
    # This pod acquires by itself. If a fault delayed its start past `maxHold`, it would rightly be deleted instead.
    cluster.add_pod("job", owned_by("Job", "job"), acquire_mutex="long", ends="stopped MaxHoldExceeded", **holder)
    cluster.add_pod("old", acquire_mutex="new", ends="deleted Superseded", **holder)
    await cluster.until(lambda: cluster.status("mutex/lost").get("holders"))
    cluster.world.handle(f"mutex/lost{cluster.key}").force_release("lost")
    cluster.add_pod("new", acquire_mutex="new", after=["old"], **BARE)


async def pods_that_cannot_start(cluster):
    """Holders get no node or no image, and `onConflict: Skip` rejects a pod."""
    await cluster.apply("semaphore/s", permits=3)
    await cluster.apply("mutex/m")
    await cluster.apply("mutex/skip", onConflict="Skip")
    cluster.world.hold(f"mutex/skip{cluster.key}", "rival", pod="", uid="")
    cluster.add_pod("skipped", acquire_mutex="skip", ends="Superseded", **BARE)
    no_node = {"life": "gets no node", "schedule_timeout": "5s"}
    for name in ("parked-1", "parked-2", "parked-3"):
        cluster.add_pod(name, acquire_semaphore="s", wait_mode="schedule", ends="unscheduled", **no_node)
    cluster.add_pod("bound", acquire_mutex="m", ends="deleted", **no_node, **BARE)
    await cluster.until(lambda: cluster.status("mutex/m").get("holders"))
    no_image = {"life": "gets no image", "start_timeout": "5s", "ends": "deleted"}
    cluster.add_pod("stuck", acquire_mutex="m", wait_mode="schedule", **no_image)
    await cluster.reached("stuck", "stuck")
    cluster.add_pod("next", acquire_mutex="m", **BARE)
    cluster.add_pod("last", acquire_semaphore="s", permits="3", **BARE)
    await cluster.reached("Superseded", "skipped")
    cluster.world.handle(f"mutex/skip{cluster.key}").force_release("rival")


async def holds(cluster):
    """A pipeline and a Job keep their locks between two pods, for longer than the TTL."""
    await cluster.apply("barrier/b", expected=1, timeout="2h")
    for name in ("mutex/of-run", "mutex/of-job"):
        await cluster.apply(name)
    hold = {"wait_mode": "schedule", "ttl": f"{HOLD_TTL_SECONDS}s"}
    of_run = {"acquire_mutex": "of-run", "hold_until": f"barrier/b{cluster.key}", **hold}
    of_job = {"acquire_mutex": "of-job", "hold_until": "job", **hold}
    set_job(cluster.world, "Running", "load", uid=_JOB_UID)
    owner = owned_by("Job", "load")
    owner["metadata"]["ownerReferences"][0]["uid"] = _JOB_UID
    cluster.add_pod("build", **of_run)
    cluster.add_pod("load-1", owner, **of_job)
    await cluster.reached("Succeeded", "build", "load-1")
    cluster.add_pod("after-run", acquire_mutex="of-run", after=["test"], **BARE)
    cluster.add_pod("after-job", acquire_mutex="of-job", after=["load"], **BARE)
    await asyncio.sleep(HOLD_TTL_SECONDS + 20)
    cluster.add_pod("test", arrive_barrier="b", **of_run)
    cluster.add_pod("load-2", owner, **of_job)
    await cluster.reached("Succeeded", "load-2")
    cluster.finish("load")
    set_job(cluster.world, "Complete", "load", uid=_JOB_UID)


async def data_loss(cluster):
    """Redis loses a lease, a queue, and an arrival that no status has."""
    await cluster.apply("barrier/b", expected=3)
    await cluster.apply("mutex/m")
    await cluster.apply("gate/g", conditions=[{"type": "Barrier", "name": "b", "state": "Open"}])
    cluster.add_pod("holder", acquire_mutex="m", on_lost="delete-pod", life="runs on", **BARE)
    await cluster.reached("running", "holder")
    cluster.add_pod("next", acquire_mutex="m", after=["holder"], **BARE)
    cluster.add_pod("z", wait_for="gate/g", after="wxy")
    cluster.add_pod("w", arrive_barrier="b", life="runs on", **BARE)
    await cluster.reached("running", "w")
    cluster.add_pod("x", arrive_barrier="b", **BARE)
    await cluster.until(lambda: cluster.status("barrier/b").get("arrived"))
    # The barrier has just been reconciled, so the backoff of its work queue keeps the next arrival out of the status.
    cluster.complete("w")
    await asyncio.sleep(0.1)
    cluster.lose_data()
    await asyncio.sleep(5)
    cluster.add_pod("y", arrive_barrier="b", **BARE)
    await cluster.reached("Succeeded", "y")
    cluster.complete("holder")


async def gates_on_jobs(cluster):
    """One gate opens when its Job completes, and stays open without the Job. Another fails with its Job."""
    run = {"run": cluster.key.removeprefix("/")} if cluster.key else {}
    for name, uid in (("migrate", _JOB_UID), ("backup", _OTHER_JOB_UID)):
        await cluster.apply(f"gate/{name}", conditions=[{"type": "Job", "name": name, "state": "Complete"}])
        set_job(cluster.world, "Running", name, uid=uid, **run)
    cluster.add_pod("app", wait_gate="migrate", after=["migrate"], **BARE)
    cluster.add_pod("doomed", wait_gate="backup", after=["never"], ends="WaitFailed", **BARE)
    await asyncio.sleep(3)
    cluster.finish("migrate")
    set_job(cluster.world, "Complete", "migrate", uid=_JOB_UID, **run)
    set_job(cluster.world, "Failed", "backup", uid=_OTHER_JOB_UID, **run)
    await cluster.reached("Succeeded", "app")
    set_job(cluster.world, None, "migrate")
    cluster.add_pod("later", wait_gate="migrate", **BARE)


async def quiet_objects(cluster):
    """Nobody waits for a gate, or for an overdue holder's lock, so no further change makes the controller try again."""
    run = {"run": cluster.key.removeprefix("/")} if cluster.key else {}
    await cluster.apply("mutex/m", maxHold="5s")
    await cluster.apply("gate/g", conditions=[{"type": "Job", "name": "migrate", "state": "Complete"}])
    cluster.world.handle(f"gate/g{cluster.key}").auto()  # creates the key
    set_job(cluster.world, "Running", **run)
    cluster.add_pod("long", acquire_mutex="m", wait_mode="init", life="runs on", ends="deleted MaxHoldExceeded")
    await cluster.reached("deleted MaxHoldExceeded", "long")
    set_job(cluster.world, "Complete", **run)
    await cluster.until(lambda: cluster.status("gate/g").get("phase") == "Open")


async def hold_with_data_loss(cluster):
    """Redis loses its data between two pods of a pipeline. Its lock stays taken for longer than the TTL."""
    await cluster.apply("barrier/b", expected=1, timeout="2h")
    await cluster.apply("mutex/m")
    hold = {"acquire_mutex": "m", "hold_until": f"barrier/b{cluster.key}", "ttl": f"{HOLD_TTL_SECONDS}s"}
    cluster.add_pod("build", wait_mode="schedule", **hold)
    await cluster.reached("Succeeded", "build")
    cluster.add_pod("rival", acquire_mutex="m", after=["test"], **BARE)
    await cluster.until(lambda: cluster.status("mutex/m").get("waiting") and cluster.status("barrier/b").get("epoch"))
    cluster.lose_data()
    await asyncio.sleep(HOLD_TTL_SECONDS + 20)
    cluster.add_pod("test", wait_mode="schedule", arrive_barrier="b", **hold)


async def late_definitions(cluster):
    """Pods come before their objects, which a client then defines without resources. The barrier times out."""
    cluster.add_pod("first", acquire_mutex="m", on_lost="delete-pod", life="runs on", ends=_LOST, **BARE)
    cluster.add_pod("doomed", wait_barrier="b", after=["never"], ends="WaitFailed", **BARE)
    await asyncio.sleep(3)
    cluster.define("mutex/m")
    cluster.define("barrier/b", expected=2, timeout="3s")
    cluster.world.handle(f"barrier/b{cluster.key}").arrive("only")
    await cluster.reached("running", "first")
    cluster.world.handle(f"mutex/m{cluster.key}").force_release("first")
    await cluster.reached(_LOST, "first")
    cluster.add_pod("second", acquire_mutex="m", **BARE)


async def passed_waits(cluster):
    """A barrier is reset while the pods that have passed it queue for a lock. They do not wait for it again."""
    await cluster.apply("barrier/b", expected=1)
    await cluster.apply("mutex/m")
    barrier, mutex = (cluster.world.handle(name + cluster.key) for name in ("barrier/b", "mutex/m"))
    cluster.world.hold(f"mutex/m{cluster.key}", "rival", pod="", uid="")
    barrier.arrive("only")
    cluster.add_pod("bare", wait_barrier="b", acquire_mutex="m", after=["rival"], **BARE)
    cluster.add_pod("parked", wait_barrier="b", acquire_mutex="m", wait_mode="schedule", after=["rival"])
    await cluster.until(lambda: cluster.status("mutex/m").get("waiting") == 2)
    barrier.reset()
    cluster.finish("rival")
    mutex.force_release("rival")


async def deletions(cluster):
    """A resource, a mirror and a mirror's object are deleted. Nothing is left of them, and nothing comes back."""
    await cluster.apply("barrier/applied", expected=1)
    for name in ("barrier/mirror", "barrier/object"):
        cluster.define(name, expected=1)
    await cluster.until(lambda: cluster.status("barrier/mirror") and cluster.status("barrier/object"))
    cluster.delete_resource("barrier/applied")
    cluster.delete_resource("barrier/mirror")
    cluster.delete_object("barrier/object")


async def silent_holder(cluster):
    """A holder never renews, and works for longer than its TTL. The next pod starts only after it."""
    await cluster.apply("mutex/m", ttl=f"{SILENT_TTL_SECONDS}s")
    cluster.add_pod("silent", acquire_mutex="m", wait_mode="init", life="is cut off")
    await cluster.reached("running", "silent")
    cluster.add_pod("next", acquire_mutex="m", after=["silent"], **BARE)
    await asyncio.sleep(SILENT_TTL_SECONDS + 20)
    cluster.complete("silent")


async def lost_node(cluster):
    """Holders on a lost node are force-deleted, and a finalizer keeps their objects. The next pods get the locks."""
    for name, annotations in (("bound", BARE), ("renewed", {"wait_mode": "init"})):
        await cluster.apply(f"mutex/{name}")
        cluster.add_pod(name, acquire_mutex=name, life="runs on", ends="vanished", **annotations)
        await cluster.reached("running", name)
        cluster.add_pod(f"after-{name}", acquire_mutex=name, after=[name], **BARE)
        cluster.world.change_pod(name, FORCE_DELETED)


async def dropped_lock(cluster):
    """A StatefulSet's pod waits for a lock that the next release has dropped, and makes room for that release."""
    await cluster.apply("mutex/m")
    cluster.world.hold(f"mutex/m{cluster.key}", "rival", pod="", uid="")
    create(cluster.world, WEB, OF_RELEASE_2)
    of_release = revision(cluster.world, "StatefulSet", 2)
    cluster.add_pod("web-0", of_release, acquire_mutex="m", after=["never"], ends="deleted", **BARE)
    await asyncio.sleep(30)
    create(cluster.world, WEB, OF_RELEASE_3)
    await cluster.reached("deleted", "web-0")
    # If no replica leads at the deletion, the pod's request for a key stays queued. It must not delay the next pod.
    cluster.add_pod("next", acquire_mutex="m", after=["rival"], **BARE)
    cluster.finish("rival")
    cluster.world.handle(f"mutex/m{cluster.key}").force_release("rival")


STORIES = [
    long_queue,
    stages,
    release_of_an_app,
    pods_that_must_stop,
    pods_that_cannot_start,
    holds,
    data_loss,
    late_definitions,
    gates_on_jobs,
    quiet_objects,
    hold_with_data_loss,
    passed_waits,
    deletions,
    silent_holder,
    lost_node,
    dropped_lock,
]
