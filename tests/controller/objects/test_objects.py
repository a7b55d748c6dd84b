"""Redis and the statuses follow custom resources that are created, changed and deleted."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.errors import WouldBlock
from konductor_core.values.identity import Kind
from tests.controller.stage import Stage, eventually, paced

if TYPE_CHECKING:
    from konductor_core.controller.controller import Controller
    from konductor_core.models import BarrierStatus
    from tests.support.servers import Server

B, S = Kind.BARRIER, Kind.SEMAPHORE


async def barrier(stage: Stage, name: str = "b") -> BarrierStatus | None:
    objects = await stage.konductor.objects()
    return await stage.konductor.barrier(name).status() if (B, name) in objects else None


async def test_a_resource_creates_an_object_that_it_owns_with_its_labels(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        uid = await stage.api.apply(B, "b", {"expected": 5, "timeout": "2h"}, labels={"pipeline": "etl"})
        await stage.shown("b", phase="Waiting", progress="0/5", observedGeneration=1)
        made = await stage.konductor.barrier("b").status()
        assert (made.owner, made.labels, made.spec.timeout_ms) == (f"cr/{uid}", {"pipeline": "etl"}, 7_200_000)


async def test_changes_in_redis_show_in_the_status(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 2})
        await stage.shown("s", S, phase="Ready", available=2)
        async with stage.konductor.semaphore("s").acquire(2, holder="loader"):
            await stage.shown("s", S, phase="Full", available=0, inUse=2)
            assert [each["holder"] for each in stage.api.status(S, "s")["holders"]] == ["loader"]
            assert stage.api.condition(S, "s", "Available")["status"] == "False"
        await stage.shown("s", S, phase="Ready", holders=[])


async def test_a_changed_spec_is_applied_and_keeps_the_state(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        await stage.konductor.barrier("b").arrive("x")
        await stage.api.apply(B, "b", {"expected": 3})
        await stage.shown("b", progress="1/3", observedGeneration=2)
        assert {each["observedGeneration"] for each in stage.api.status(B, "b")["conditions"]} == {2}


async def test_conditions_keep_the_time_of_their_last_transition(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        ready, opened = (stage.api.condition(B, "b", name) for name in ("Ready", "Open"))
        for arrival in ("x", "y"):
            await stage.konductor.barrier("b").arrive(arrival)
        await stage.shown("b", phase="Open")
        assert stage.api.condition(B, "b", "Ready")["lastTransitionTime"] == ready["lastTransitionTime"]
        assert stage.api.condition(B, "b", "Open")["lastTransitionTime"] > opened["lastTransitionTime"]
        assert stage.api.condition(B, "b", "Open")["status"] == "True"


async def test_a_passed_deadline_shows_as_failed_by_itself(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2, "timeout": "700ms"})
        await stage.shown("b", phase="Failed")
        assert stage.api.condition(B, "b", "Failed")["status"] == "True"


async def test_an_expired_lease_leaves_the_status(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 1})
        await stage.shown("s", S, available=1)
        await stage.konductor.semaphore("s").acquire(holder="dead", ttl="1h")
        await stage.shown("s", S, inUse=1)
        await stage.konductor.semaphore("s").renew("dead", ttl="700ms")
        await stage.shown("s", S, inUse=0, holders=[])


async def test_an_object_is_deleted_with_its_resource(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        await stage.api.remove(B, "b")
        await eventually(lambda: _gone(stage), "the object is gone")
        assert stage.api.found(B, "b") is None


async def _gone(stage: Stage) -> bool:
    return not await stage.konductor.objects()


async def test_a_new_uid_starts_a_new_epoch(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 1})
        await stage.shown("b", arrived=0)
        await stage.konductor.barrier("b").arrive("x")
        await stage.shown("b", phase="Open")
        epoch = stage.api.status(B, "b")["epoch"]
        await stage.api.remove(B, "b")
        await stage.api.apply(B, "b", {"expected": 1})
        await stage.shown("b", phase="Waiting", arrived=0)
        assert stage.api.status(B, "b")["epoch"] > epoch


async def test_a_new_uid_starts_a_new_epoch_even_if_no_controller_ran(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await stage.api.apply(B, "b", {"expected": 1})
            await stage.shown("b", arrived=0)
        await stage.konductor.barrier("b").arrive("x")
        await stage.api.remove(B, "b")
        uid = await stage.api.apply(B, "b", {"expected": 1})
        async with stage.controller():
            await stage.shown("b", phase="Waiting", arrived=0)
        assert (await stage.konductor.barrier("b").status()).owner == f"cr/{uid}"


async def test_an_object_is_deleted_with_its_resource_even_if_no_controller_ran(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await stage.api.apply(B, "b", {"expected": 1})
            await stage.shown("b", arrived=0)
        await stage.api.remove(B, "b")
        async with stage.controller():
            await eventually(lambda: _gone(stage), "the object is gone")


async def test_a_restart_changes_nothing_and_writes_nothing(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await stage.api.apply(B, "b", {"expected": 2})
            await stage.shown("b", arrived=0)
            await stage.konductor.barrier("b").arrive("x")
            await stage.shown("b", arrived=1)
        before, writes = await stage.konductor.barrier("b").status(), stage.api.changes()
        async with stage.controller() as controller:
            await eventually(lambda: controller.sweep.done_at and not controller.queue.backlog(), "all were checked")
        after = await stage.konductor.barrier("b").status()
        assert (after.epoch, after.arrived, stage.api.changes()) == (before.epoch, 1, writes)


async def test_a_spec_that_only_the_controller_refuses_does_not_change_the_state(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", arrived=0)
        await stage.konductor.barrier("b").arrive("x")
        await stage.api.apply(B, "b", {"expected": 2, "quorum": 7})
        await stage.shown("b", observedGeneration=2, progress="1/2")
        ready = stage.api.condition(B, "b", "Ready")
        assert (ready["status"], ready["reason"]) == ("False", "InvalidSpec")
        assert "quorum 7 is more than expected 2" in ready["message"]
        await stage.api.apply(B, "b", {"expected": 2, "quorum": 1})
        await stage.shown("b", phase="Open")
        assert stage.api.condition(B, "b", "Ready")["status"] == "True"


async def test_a_late_reply_to_a_status_patch_does_not_hide_a_newer_spec(any_server, monkeypatch):
    async def answer_late(key, *arguments, **options):
        reply = await patch(key, *arguments, **options)
        if reply["spec"]["expected"] == 1:
            await stage.api.apply(B, "b", {"expected": 2})
            await eventually(lambda: controller.cache.resource(key).generation == 2, "the watch shows the new spec")
        return reply

    async with Stage(any_server.url) as stage, stage.controller() as controller:
        patch = controller.api.patch
        monkeypatch.setattr(controller.api, "patch", answer_late)
        await stage.api.apply(B, "b", {"expected": 1})
        await stage.shown("b", observedGeneration=2, progress="0/2")


async def test_an_invalid_spec_creates_no_object(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2, "timeout": "soon"})
        await eventually(lambda: stage.api.condition(B, "b", "Ready"), "it says why it isn't ready")
        ready = stage.api.condition(B, "b", "Ready")
        assert (ready["status"], ready["reason"], ready["observedGeneration"]) == ("False", "InvalidSpec", 1)
        assert "timeout" in ready["message"]
        assert await barrier(stage) is None


async def test_a_status_that_a_user_has_edited_is_corrected(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        await stage.api.spoil(B, "b", {"progress": "9/9"})
        await stage.shown("b", progress="0/2")


async def test_a_burst_of_changes_is_patched_at_the_pace_of_the_work_queue(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, "b", {"expected": 3_000})
        await stage.shown("b", arrived=0)
        with paced(stage, controller, "b"):
            for number in range(500):
                await stage.konductor.barrier("b").arrive(f"arrival-{number}")
            await stage.shown("b", arrived=500)


async def test_renewals_and_refused_requests_cause_no_patches(any_server: Server) -> None:
    async with Stage(any_server.url, resync_ms=300) as stage, stage.controller() as controller:
        await stage.api.apply(S, "s", {"permits": 1})
        await stage.shown("s", S, inUse=0)
        lease = await stage.konductor.semaphore("s").acquire(holder="loader", ttl="1m")
        await stage.shown("s", S, inUse=1)
        patches = stage.api.patches("s")
        await lease.renew()
        with pytest.raises(WouldBlock):
            await stage.konductor.semaphore("s").acquire(holder="other", timeout=0)
        await _swept(controller)
        await eventually(lambda: not controller.queue.backlog(), "the queue is empty")
        assert stage.api.patches("s") == patches


async def test_a_complete_check_writes_nothing(any_server: Server) -> None:
    async with Stage(any_server.url, resync_ms=200) as stage, stage.controller() as controller:
        for number in range(20):
            await stage.api.apply(B, f"b-{number}", {"expected": 2})
        for number in range(20):
            await stage.shown(f"b-{number}", arrived=0)
        writes = stage.api.changes()
        for _ in range(4):
            await _swept(controller)
        assert stage.api.changes() == writes


async def _swept(controller: Controller) -> None:
    before = controller.sweep.done_at
    await eventually(lambda: controller.sweep.done_at != before, "all were checked")
