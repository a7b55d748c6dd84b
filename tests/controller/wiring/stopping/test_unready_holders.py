"""A pod with `early-release: ready` that does not become ready."""

import pytest

from tests.controller.wiring.bound import (
    READY,
    RUNNING,
    UNREADY,
    add_replicas,
    change,
    events,
    leading,
    settle,
)
from tests.controller.wiring.replica import M, _without_sockets  # noqa: F401 - a fixture
from tests.controller.wiring.world import RUNS, ref

pytestmark = pytest.mark.skipping_loop

CRASH = {"terminated": {"exitCode": 3, "reason": "Error", "startedAt": "2027-01-15T08:00:00Z"}}
STATES = {
    "pulling": {"state": {"waiting": {"reason": "ContainerCreating"}}},
    "initializing": {"state": {"waiting": {"reason": "PodInitializing"}}},
    "no-image": {"state": {"waiting": {"reason": "ImagePullBackOff"}}},
    "first-run": {"state": RUNS},
    "ready": {"state": RUNS, "ready": True},
    "crashed": {"state": CRASH},
    "completed": {"state": {"terminated": {"exitCode": 0, "reason": "Completed"}}},
    "backing-off": {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": CRASH, "restartCount": 1},
    "second-run": {"state": RUNS, "lastState": CRASH, "restartCount": 1},
    "recovered": {"state": RUNS, "lastState": CRASH, "restartCount": 1, "ready": True},
}


def in_states(apps, sidecar="", init="", policy="Always"):
    statuses = [{"name": f"app-{number}", **STATES[state]} for number, state in enumerate(apps.split())]
    spec = {"restartPolicy": policy, "initContainers": []}
    status = {"containerStatuses": statuses, "initContainerStatuses": []}
    if sidecar:
        spec["initContainers"].append({"name": "proxy", "restartPolicy": "Always"})
        status["initContainerStatuses"].append({"name": "proxy", **STATES[sidecar]})
    if init:
        spec["initContainers"].append({"name": "migrate"})
        status["initContainerStatuses"].append({"name": "migrate", **STATES[init]})
    return {"spec": spec, "status": status}


@pytest.mark.parametrize(
    "patch, is_deleted",
    [
        (in_states("first-run"), False),
        (in_states("crashed"), True),
        (in_states("backing-off"), True),
        (in_states("second-run"), False),
        (in_states("completed"), True),
        (in_states("completed ready", policy="OnFailure"), False),
        (in_states("ready backing-off"), True),
        (in_states("backing-off first-run"), False),
        (in_states("recovered pulling"), False),
        (in_states("backing-off second-run"), False),
        (in_states("first-run no-image"), False),
        (in_states("ready no-image"), True),
        (in_states("second-run", sidecar="backing-off"), False),
        (in_states("backing-off", sidecar="first-run"), True),
        (in_states("ready", sidecar="second-run"), True),
        (in_states("initializing", init="second-run"), False),
        (in_states("initializing", init="backing-off"), True),
        (in_states("initializing", sidecar="backing-off", init="first-run"), False),
        (in_states("initializing", sidecar="backing-off", init="second-run"), False),
        (in_states("initializing", sidecar="backing-off", init="completed"), True),
        (in_states("ready", sidecar="backing-off"), True),
        (in_states("first-run", sidecar="recovered"), False),
    ],
)
async def test_crashes_count_towards_the_start_timeout_and_a_run_is_progress(world, patch, is_deleted):
    await leading(world)
    await add_replicas(world, "a", "b")
    world.change_pod("a", patch)
    await world.wait(55)
    assert world.deleted() == []
    await world.wait(10)
    assert (world.deleted(), world.holders(M)) == (["uid-a"] * is_deleted, ["a"])


@pytest.mark.parametrize(
    "states",
    [
        [in_states(state) for state in ("crashed", "second-run", "backing-off")],
        [in_states(state) for state in ("first-run", "second-run", "backing-off")],
        [in_states("initializing", init=state) for state in ("crashed", "second-run", "backing-off")],
    ],
    ids=["app", "unseen crash", "init container"],
)
async def test_a_run_postpones_the_deletion_and_does_not_reset_the_clock(world, states):
    await leading(world)
    await add_replicas(world, "a", "b")
    for state, seconds in zip(states[:2], (5, 300), strict=True):
        world.change_pod("a", state)
        await world.wait(seconds)
    assert (world.deleted(), events(world).get("StartTimedOut")) == ([], None)
    world.change_pod("a", states[2])
    await world.wait(5)
    assert world.deleted() == ["uid-a"]


async def test_a_container_that_crashes_during_the_migration_of_another_has_the_whole_timeout_afterwards(world):
    await leading(world)
    await add_replicas(world, "a", "b")
    for states, seconds in (("first-run backing-off", 300), ("ready backing-off", 55)):
        world.change_pod("a", in_states(states))
        await world.wait(seconds)
    assert world.deleted() == []
    await world.wait(10)
    assert world.deleted() == ["uid-a"]


async def test_a_run_that_the_watch_has_yet_to_show_is_not_cut_off(world):
    await leading(world)
    await add_replicas(world, "a", "b")
    world.change_pod("a", in_states("backing-off"))
    await world.wait(55)
    world.change_pod("a", in_states("second-run"), watched=False)
    await world.wait(30)
    assert (world.deleted(), events(world).get("StartTimedOut")) == ([], None)


async def test_a_run_does_not_protect_a_pod_that_keeps_its_lock_beyond_its_readiness(world):
    await leading(world)
    await add_replicas(world, "a", "b", early_release="false", sidecar="false")
    world.change_pod("a", in_states("first-run no-image"))
    await world.wait(65)
    assert world.deleted() == ["uid-a"]


async def test_containers_that_crash_in_turn_share_one_timeout(world):
    await leading(world)
    await add_replicas(world, "a", "b")
    for states in ["crashed ready", "recovered backing-off"] * 2:
        world.change_pod("a", in_states(states))
        await world.wait(17)
    assert (world.deleted(), "app-1 exited with code 3" in events(world)["StartTimedOut"]) == (["uid-a"], True)


async def test_a_crashing_pod_stays_until_another_needs_its_lock(world):
    await leading(world)
    await add_replicas(world, "a")
    world.change_pod("a", in_states("backing-off"))
    await world.wait(120)
    assert world.deleted() == []
    await add_replicas(world, "b")
    await world.wait(5)
    assert world.deleted() == ["uid-a"]


async def test_crashes_after_the_first_readiness_stop_nothing(world):
    replica = await leading(world)
    await add_replicas(world, "a", "b", "c")
    await change(world, replica, "a", in_states("crashed"), in_states("recovered"), READY)
    await change(world, replica, "a", UNREADY, in_states("backing-off"))
    await world.wait(120)
    assert world.deleted() == []


@pytest.mark.parametrize("kind, spec", [("mutex", {}), ("lease", {}), ("semaphore", {"permits": 1})])
@pytest.mark.parametrize("end, minutes", [("ready", 0), ("Succeeded", 0), ("Failed", 4), ("vanished", 4)])
async def test_a_lock_that_only_passes_between_broken_pods_is_stalled(world, kind, spec, end, minutes):
    lock = f"{kind}/m"
    replica = await leading(world, lock, **spec)
    replica.controller.stalls._clock = lambda: world.now
    await add_replicas(world, *"abcd", **{f"acquire_{kind}": "m"})
    await settle(replica, lock)
    for name in "ab":
        world.change_pod(name, RUNNING)
        await world.wait(90)
        if end == "vanished":
            world.remove_pod(name)
        else:
            world.change_pod(name, READY if end == "ready" else {"status": {"phase": end}})
        await settle(replica, lock)
        await world.wait(31)
        await settle(replica, lock)
    assert (world.holders(lock), replica.controller.stalls.stalled()[ref(lock)] // 60) == (["c"], minutes)


@pytest.mark.parametrize(
    "host, state, words",
    [
        ("etl", "first-run", ["and is not ready yet", "it releases when its pod is ready", "give mutex/m a maxHold"]),
        ("etl", "first-run", ["maxHold stops every holder that takes longer"]),
        ("warehouse", "first-run", ["and is not ready yet", "describe pod a"]),
        ("etl", "second-run", ["and is not ready yet", "it releases when its pod is ready"]),
        ("etl", "first-run no-image", ["container app-1: ImagePullBackOff", "a migration that runs in the pod"]),
        ("etl", "backing-off", ["a cannot start: container app-0 exited with code 3", "logs pod/a"]),
    ],
)
async def test_explain_names_the_holder_that_is_not_ready(world, host, state, words):
    await leading(world, f"{host}:{M}")
    await add_replicas(world, "a", "b", acquire_namespace=host)
    world.change_pod("a", in_states(state))
    await world.wait(10)
    told = str(world.k.in_namespace(host).explain(M).to_dict())
    assert [word for word in words if word not in told] == [], told


@pytest.mark.parametrize(
    "kind, step", [("Job", "replace its Job"), ("ReplicaSet", "apply it"), ("StatefulSet", "then delete the pod")]
)
async def test_explain_says_how_a_corrected_template_reaches_the_pod(world, kind, step):
    await leading(world)
    await add_replicas(world, "a", "b")
    owner = {"kind": kind, "name": "web", "uid": "uid-web", "controller": True}
    world.change_pod("a", {"metadata": {"ownerReferences": [owner]}, **in_states("backing-off")})
    await world.wait(10)
    assert f"correct its template and {step}" in str(world.k.explain(M).to_dict())
