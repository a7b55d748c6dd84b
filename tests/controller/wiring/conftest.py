"""The rules by which the controller deletes a pod, ends a lease or lets a pod start: each part alone, no servers."""

import pytest

from tests.controller.wiring.world import World


@pytest.fixture
def world(monkeypatch, caplog, _no_pod):
    made = World(monkeypatch, caplog)
    with made.redis, made.k:
        yield made
