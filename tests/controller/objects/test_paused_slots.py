"""Paused slots of a custom resource."""

from konductor_core.values.identity import Kind
from tests.controller.stage import Stage, eventually

S = Kind.SEMAPHORE


async def test_the_status_follows_paused_slots_and_restores_them(fresh_server):
    server = fresh_server()
    async with Stage(server.url) as stage:
        dbs = stage.konductor.semaphore("dbs")
        async with stage.controller():
            await stage.api.apply(S, "dbs", {"slots": ["a", "b"]})
            await stage.shown("dbs", S, available=2)
            pauses = [(await dbs.pause(reason=f"disk {slot} is full", slot=slot)).pause for slot in "ab"]
            await stage.api.apply(S, "dbs", {"slots": ["a", "b", "c"]})
            await stage.shown("dbs", S, permits=3, available=1, pausedSlots=[pause.to_dict() for pause in pauses])
        server.client().flushall()
        async with stage.controller():
            await eventually(
                lambda: any(event["reason"] == "Restored" for event in stage.api.events("dbs")), "restored"
            )
            assert (await dbs.status()).paused_slots == tuple(pauses)
            await dbs.resume(slot=["a", "b"])
            await stage.shown("dbs", S, available=3)
            assert "pausedSlots" not in stage.api.status(S, "dbs")
