"""The last release without shared namespaces, as a client of the host next to guests."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor, WouldBlock
from tests.releases.programs import koncli
from tests.support.servers import until
from tools.releases import SECOND

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.cli.running import Cli
    from tests.support.servers import Server

pytestmark = [pytest.mark.extended, pytest.mark.parametrize("release", [SECOND], indirect=True)]


@pytest.fixture
def old(past: str, server: Server, tmp_path: Path) -> Iterator[Cli]:
    with koncli(server.url, past, tmp_path) as made:
        yield made


def test_it_grants_to_a_waiting_guest_and_sees_no_uid(
    old: Cli, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    old.k.semaphore("x").define(1, max_per_namespace=1)
    assert old.start("semaphore", "acquire", "x", "--holder", "old").end().code == 0
    for name, value in (("POD_NAMESPACE", "team-a"), ("POD_NAME", "load"), ("POD_UID", "uid-of-load")):
        monkeypatch.setenv(name, value)
    with Konductor(server.url, namespace="etl") as guest, ThreadPoolExecutor() as pool:
        waiting = pool.submit(guest.semaphore("x").acquire, holder="load", timeout="1m")
        until(lambda: old.k.semaphore("x").status().waiting, "it waits")
        assert old.start("semaphore", "release", "x", "--holder", "old").end().code == 0
        assert waiting.result().holder == "@team-a/load"
    seen = old.start("semaphore", "status", "x", "-o", "json").end().out
    assert "@team-a/load" in seen
    assert "uid-of-load" not in seen
    assert [each.uid for each in old.k.semaphore("x").status().holders] == ["uid-of-load"]


@pytest.mark.parametrize("key", [None, "k"])
def test_the_cap_counts_the_leases_that_it_grants_and_releases(old: Cli, key: str | None) -> None:
    old.k.semaphore("x").define(9, max_per_namespace=1, keyed=bool(key))
    semaphore, named = old.k.semaphore("x", key=key), (f"x/{key}" if key else "x", "--holder", "old")
    for _ in range(2):
        assert old.start("semaphore", "acquire", *named).end().code == 0
        with pytest.raises(WouldBlock):
            semaphore.acquire(timeout=0)
        assert old.start("semaphore", "release", *named).end().code == 0
        semaphore.acquire(timeout=0).release()
