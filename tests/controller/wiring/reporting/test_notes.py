"""A note is written at each change, repeated while it has entries, and written once more when the last has gone."""

import pytest

from konductor_core.controller.pods.reporting.notes import REPUBLISH_INTERVAL_S, NotePublisher
from konductor_core.errors import Unavailable

pytestmark = pytest.mark.skipping_loop


async def test_each_namespace_is_written_until_its_note_is_empty(world):
    async def write(namespace, entries):
        written.append((namespace, dict(entries)))

    written, notes = [], world.start(NotePublisher(write, spacing=0.1, longest=0.1))
    for namespace, name in (("etl", "a"), ("etl", "b"), ("web", "a")):
        notes.put(namespace, name, 1)
    await world.wait(1)
    notes.put("etl", "a", 1)
    notes.put("web", "a", None)
    notes.put("unknown", "a", None)
    await world.wait(2 * REPUBLISH_INTERVAL_S)
    etl = ("etl", {"a": 1, "b": 1})
    assert written == [etl, ("web", {"a": 1}), ("web", {}), etl, etl]


async def test_a_change_during_a_write_or_an_outage_is_not_lost(world):
    async def write(namespace, entries):
        if world.now < 2:
            raise Unavailable("Redis is away")
        written.append(dict(entries))
        notes.put(namespace, "a", None)

    written, notes = [], world.start(NotePublisher(write, spacing=0.1, longest=0.1))
    notes.put("etl", "a", 1)
    await world.wait(2 * REPUBLISH_INTERVAL_S)
    assert written == [{"a": 1}, {}]
