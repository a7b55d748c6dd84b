"""The pod of a deleted Job works on while it stops, and must not count for the run that replaces it."""

import pytest

from konductor_core import Denied
from konductor_core.pods.annotations import POOL, WORK
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import JOB_INDEX
from tests.controller.wiring.chains.night import Night
from tests.controller.wiring.waiting.revisions import create, now, owned_by

pytestmark = pytest.mark.skipping_loop

KINDS = pytest.mark.parametrize("kind", ["barrier", "waitgroup"])
JOB = ObjectRef("Job", "etl", "extract")
SHAPES = {
    "single": ({}, {}),
    "indexed": ({"completions": 2, "completionMode": "Indexed"}, {JOB_INDEX: "1"}),
    "pool": ({"completions": 2}, {POOL: "true"}),
}


class Extract:
    """The Job `extract` under a whole replica. Each of its attempts has one pod, which has the attempt's name."""

    def __init__(self, world, monkeypatch, kind="barrier", shape="single", key="", **annotations):
        self._world, self._monkeypatch, self._kind = world, monkeypatch, kind
        self._job_spec, self._pod_annotations = SHAPES[shape]
        self._name = f"{kind}/x/{key}" if key else f"{kind}/x"
        self._key = key
        self._annotations = {f"konductor.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
        self._annotations["konductor.io/arrive-barrier" if kind == "barrier" else "konductor.io/done-waitgroup"] = "x"
        if key:
            self._annotations["konductor.io/run"] = key
        self.latch = world.handle(self._name)

    async def start_controller(self):
        await Night(self._world, self._monkeypatch).install()

    async def begin(self, **spec):
        await self.start_controller()
        self.define(**spec)
        await self._world.wait(2)
        await self.create("old")

    def define(self, **spec):
        if self._kind == "barrier":
            spec.setdefault("expected", 9)
        self._world.handle(f"{self._kind}/x").define(keyed=bool(self._key), **spec)
        self.add_tasks()

    def add_tasks(self):
        if self._kind == "waitgroup":
            self.latch.add(count=9)

    async def create(self, attempt):
        template = {"metadata": {"annotations": self._annotations}, "spec": {}}
        body = {"metadata": {"uid": f"job-{attempt}"}, "spec": {**self._job_spec, "template": template}}
        create(self._world, JOB, body)
        owner = owned_by("Job", JOB.name)
        owner["metadata"]["ownerReferences"][0]["uid"] = f"job-{attempt}"
        annotations = {**self._annotations, **self._pod_annotations, WORK: JOB.name}
        self._world.add_pod(attempt, owner, {"metadata": {"annotations": annotations}}, uid=f"pod-{attempt}")
        await self._world.wait(2)

    async def delete(self, attempt, *, is_collected=True):
        """Delete the Job. The garbage collector then begins to delete its pod, unless it lags."""
        self._world.api.put(JOB, None)
        if is_collected:
            self._world.change_pod(attempt, {"metadata": {"deletionTimestamp": now(self._world)}})
        await self._world.wait(2)

    async def end(self, attempt):
        end = {"terminated": {"exitCode": 0, "finishedAt": now(self._world)}}
        status = {"phase": "Succeeded", "containerStatuses": [{"name": "main", "state": end}]}
        self._world.change_pod(attempt, {"status": status})
        await self._world.wait(15)

    def handle_in(self, attempt):
        """Return the library's handle in the pod of an attempt."""
        with self._monkeypatch.context() as patch:
            patch.setenv("KONDUCTOR_POD_UID", f"pod-{attempt}")
            handle = self._world.handle(self._name)
            handle._caller = handle._caller.of(self._world.k.settings, None)
        return handle

    def counts(self, attempt):
        """Report a task from the pod of an attempt, and return whether it has counted."""
        handle = self.handle_in(attempt)
        report = handle.arrive if self._kind == "barrier" else handle.done
        try:
            return report(f"task-of-{attempt}", exist_timeout=0).counted
        except Denied as error:
            message = str(error)
        assert "its Job was deleted" in message
        return False


@KINDS
@pytest.mark.parametrize("shape, key", [("single", ""), ("indexed", "monday"), ("pool", "")])
async def test_only_the_pod_of_the_newest_job_counts(world, monkeypatch, kind, shape, key):
    extract = Extract(world, monkeypatch, kind, shape, key)
    await extract.begin()
    await extract.delete("old", is_collected=False)
    await extract.create("new")
    assert [extract.counts(attempt) for attempt in ("old", "new", "not-seen-yet")] == [False, True, True]


@KINDS
async def test_it_does_not_count_at_a_recreated_object_before_the_controller_has_seen_that(world, monkeypatch, kind):
    extract = Extract(world, monkeypatch, kind)
    await extract.begin()
    extract.latch.delete()
    await extract.delete("old")
    extract.define()
    assert not extract.counts("old")


@KINDS
@pytest.mark.parametrize("key", ["", "monday"])
async def test_it_does_not_count_after_a_reset(world, monkeypatch, kind, key):
    extract = Extract(world, monkeypatch, kind, key=key)
    await extract.begin()
    assert extract.counts("other")
    await extract.delete("old")
    extract.latch.reset()
    extract.add_tasks()
    if key:  # only the controller tells the reset of a key from its creation
        await world.wait(2)
    assert not extract.counts("old")


@KINDS
@pytest.mark.parametrize("key", ["", "monday"])
async def test_it_still_counts_for_its_own_run(world, monkeypatch, kind, key):
    extract = Extract(world, monkeypatch, kind, key=key)
    await extract.begin()
    await extract.delete("old")
    assert extract.counts("old")


async def test_a_controller_that_never_saw_the_deleted_job_excludes_its_pod(world, monkeypatch):
    extract = Extract(world, monkeypatch)
    extract.define()
    await extract.create("old")
    await extract.delete("old")
    await extract.create("new")
    await extract.start_controller()
    assert [extract.counts(attempt) for attempt in ("old", "new")] == [False, True]


async def test_it_does_not_count_in_a_later_cycle(world, monkeypatch):
    extract = Extract(world, monkeypatch)
    await extract.begin(expected=1, cyclic=True)
    await extract.delete("old")
    await extract.create("new")
    assert [extract.counts(attempt) for attempt in ("new", "old")] == [True, False]


async def test_it_adds_no_tasks_that_nobody_would_do(world, monkeypatch):
    extract = Extract(world, monkeypatch, "waitgroup")
    await extract.begin()
    await extract.delete("old")
    await extract.create("new")
    with pytest.raises(Denied, match="its Job was deleted"):
        extract.handle_in("old").add(count=2)


async def test_the_controller_does_not_arrive_for_it(world, monkeypatch):
    extract = Extract(world, monkeypatch, arrive_on="completion")
    await extract.begin()
    await extract.delete("old")
    extract.latch.reset()
    await extract.end("old")
    assert extract.latch.status().arrived == 0
    (event,) = (event for event in world.events() if event["reason"] == "NotCounted")
    assert (event["type"], "its Job was deleted" in event["message"]) == ("Normal", True)


async def test_it_is_excluded_again_after_data_loss(world, monkeypatch):
    extract = Extract(world, monkeypatch)
    await extract.begin()
    await extract.delete("old")
    await extract.create("new")
    world.redis.flushall()
    await world.wait(90)
    extract.define()
    assert [extract.counts(attempt) for attempt in ("old", "new")] == [False, True]
