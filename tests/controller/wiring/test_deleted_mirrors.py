"""A deleted mirror that a lagging watch leaves in the cache neither brings an object back nor ends a new one."""

import pytest

from konductor_core.controller.watches.cluster_cache import Resource
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.kube_client import ApiUnavailable
from konductor_core.values.identity import Kind
from tests.controller.wiring.replica import SOON, Replica, _without_sockets, lose_data
from tests.controller.wiring.world import ref

__all__ = ["_without_sockets"]

pytestmark = [pytest.mark.skipping_loop, pytest.mark.parametrize("keyed", [False, True])]

KEPT, DELETED = "semaphore/kept", "semaphore/deleted"


async def mirrored(world, keyed):
    """Return a leader that has created the mirrors of two semaphores."""
    replica = await Replica(world).lead()
    for name in (KEPT, DELETED):
        world.handle(name).define(2, keyed=keyed)
        await replica.notice(name)
        assert world.cache.resource(ref(name)).status["epoch"]
    return replica


async def report_deletion(world):
    """The cache learns of a deletion in the API only from this, or from a read."""
    world.cache.resources.put(ref(DELETED), None)
    await world.wait(SOON)


def names(world):
    return [name for _, name in world.k.objects()]


def was_restored(world):
    return any(event.type == "restored" for event in world.handle(DELETED).events())


@pytest.mark.parametrize("deletion", ["is not reported yet", "is preceded by a late event", "has failed"])
async def test_a_deleted_object_is_not_restored_from_its_mirror(world, keyed, deletion):
    replica = await mirrored(world, keyed)
    body = world.api.objects[ref(DELETED)]
    if deletion == "has failed":
        world.api.refusals["delete Semaphore"] = ApiUnavailable("the API is away")
    world.handle(DELETED).delete()
    await replica.notice(DELETED)
    assert "delete Semaphore" in world.api.calls
    if deletion == "is preceded by a late event":
        await report_deletion(world)
        replica.controller.watch.apply(Resource.of(Kind.SEMAPHORE, body), "MODIFIED")
    await lose_data(world)
    assert names(world) == ["kept"]
    assert not was_restored(world)


@pytest.mark.parametrize("report", ["during the restore", "later"])
async def test_an_object_does_not_outlast_a_mirror_that_a_user_deletes_just_before_the_restore(world, keyed, report):
    def report_when_it_is_back(_flow):
        is_restoring = not world.k.driver.run(namespace_markers.is_marked("etl"))
        if report == "during the restore" and is_restoring and "deleted" in names(world):
            world.cache.resources.put(ref(DELETED), None)

    await mirrored(world, keyed)
    world.api.put(ref(DELETED), None)
    world.store.before_flow = report_when_it_is_back
    await lose_data(world)
    await report_deletion(world)
    assert names(world) == ["kept"]
    assert ref(DELETED) not in world.api.objects


@pytest.mark.parametrize("reply", ["arrives", "is lost"])
async def test_an_object_that_is_defined_again_is_not_deleted_with_its_former_mirror(world, keyed, reply):
    replica = await mirrored(world, keyed)
    if reply == "is lost":
        world.api.refusals["delete Semaphore"] = ApiUnavailable("the API is away")
        world.api.put(ref(DELETED), None)
    world.handle(DELETED).delete()
    await replica.notice(DELETED)
    epoch = world.handle(DELETED).define(3, keyed=keyed).epoch
    await replica.notice(DELETED)
    await world.wait(10)
    assert sorted(names(world)) == ["deleted", "kept"]
    assert world.api.objects[ref(DELETED)]["status"]["epoch"] == epoch


async def test_a_mirror_that_could_not_be_deleted_restores_the_object_that_was_defined_again(world, keyed):
    replica = await mirrored(world, keyed)
    world.api.refusals["delete Semaphore"] = ApiUnavailable("the API is away")
    world.handle(DELETED).delete()
    await replica.notice(DELETED)
    epoch = world.handle(DELETED).define(3, keyed=keyed).epoch
    await replica.notice(DELETED)
    await world.wait(10)
    await lose_data(world)
    assert world.handle(DELETED).status().epoch == epoch


async def test_a_namespace_has_its_marker_before_its_first_mirror(world, keyed):
    """A later first check of the marker could find all objects, and then set the marker just after their loss."""
    replica = await Replica(world).lead()
    await world.wait(SOON + 0.1)  # just after a check of the markers
    world.k.driver.run(namespace_markers.unmark(world.store.system, "etl"))
    world.handle(KEPT).define(2, keyed=keyed)
    await replica.notice(KEPT)
    assert ref(KEPT) in world.api.objects
    assert world.k.driver.run(namespace_markers.is_marked("etl"))
