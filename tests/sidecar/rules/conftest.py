"""The rules by which the sidecar lets an app start and ends its leases: in the test's process, without servers."""

import pytest

from tests.sidecar.rules.sandbox import Sandbox


@pytest.fixture
def sandbox(monkeypatch, tmp_path, capsys):
    made = Sandbox(monkeypatch, tmp_path, capsys)
    with made.redis, made.k:
        yield made
