"""koncli with keys and runs: `name/key` wherever an object is named, and `--run`."""

import time
from typing import TYPE_CHECKING

import pytest

from konductor_core.flows.protocol.steps import Command
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from tests.cli.running import Cli


@pytest.fixture
def nights(cli: Cli) -> Cli:
    """A keyed barrier that has opened on tuesday only."""
    cli.k.barrier("b").define(2, keyed=True)
    for key, arrival in (("monday", "x"), ("tuesday", "x"), ("tuesday", "y")):
        cli.k.barrier("b", key=key).arrive(arrival)
    return cli


def test_a_run_is_the_key_of_what_opens_and_another_key_can_be_named(nights: Cli) -> None:
    opened = "barrier/b/tuesday is open: 2/2 arrived\n"
    assert nights.ok("barrier", "wait", "b", "--run", "tuesday").out == opened
    assert nights.ok("barrier", "wait", "b/tuesday", KONDUCTOR_RUN="monday").out == opened
    late = nights("barrier", "wait", "b", "--timeout", "50ms", KONDUCTOR_RUN="monday")
    assert late.code == 3
    assert "barrier/b/monday: 1/2 arrived" in late.err
    assert nights.ok("barrier", "arrive", "b", "y", "--run", "monday", "-o", "json").json["key"] == "monday"


def test_a_keyed_object_without_a_key_is_refused_with_both_ways_out(nights: Cli) -> None:
    refused = nights("barrier", "wait", "b", "--timeout", "0")
    assert refused.code == 64
    assert "barrier/b is keyed, and no key was named" in refused.err
    assert "barrier/b/KEY, or a run with --run" in refused.err


def test_a_run_is_no_key_of_locks_and_of_objects_without_keys(nights: Cli) -> None:
    nights.k.mutex("m").define(keyed=True)
    nights.k.barrier("plain").define(1)
    assert "hint: name one, like mutex/m/KEY" in nights("mutex", "lock", "m", "--run", "monday").err
    assert nights.ok("barrier", "arrive", "plain", "x", "--run", "monday").out.startswith("x arrived at barrier/plain:")


def test_keys_are_listed_shown_and_deleted(nights: Cli) -> None:
    assert [line.split()[0] for line in nights.ok("get", "barrier/b", "--keys").out.splitlines()] == [
        "NAME",
        "b/tuesday",
        "b/monday",
    ]
    assert nights.ok("get", "barriers").out.splitlines()[1].split()[:2] == ["b/tuesday", "2/2"]
    assert nights.ok("get", "barrier/b", "-o", "json").json["spec"]["keyed"] is True
    assert nights.ok("status", "barrier", "b/monday", "-o", "json").json["arrived"] == 1
    assert nights.ok("delete", "barrier/b/monday").out == "barrier/b/monday deleted\n"
    assert {each["key"] for each in nights.ok("barrier", "get", "--keys", "-o", "json").json} == {"tuesday"}
    assert nights.k.barrier("b").status().spec.keyed


def test_the_status_of_a_keyed_object_lists_its_keys_and_its_reset_ends_them(nights: Cli) -> None:
    page = nights.ok("barrier", "status", "b").out
    assert "\n2 keys, 0 in use\n" in page
    assert "b/monday" in page
    assert nights.ok("barrier", "reset", "b/monday").out == "barrier/b/monday reset\n"
    assert nights.ok("barrier", "reset", "b").out == "barrier/b reset, with all of its keys\n"
    assert nights.k.barrier("b").keys().total == 0


def test_a_manifest_deletes_the_whole_object_whatever_the_run(nights: Cli) -> None:
    manifest = nights.ok("get", "barrier/b", "-o", "json").out
    assert nights.ok("delete", "-f", "-", stdin=manifest, KONDUCTOR_RUN="monday").out == "barrier/b deleted\n"
    assert nights.k.objects(Kind.BARRIER) == []


def test_a_key_may_contain_anything_and_is_shown_so_that_it_can_be_typed_again(cli: Cli) -> None:
    cli.k.mutex("build").define(keyed=True)
    shown = "mutex/build/feature/a%2Cb%20%25"
    locked = cli.ok("mutex", "lock", "build/feature/a%2Cb%20%25")
    assert locked.out.startswith(f"locked {shown} as host-1")
    assert cli.k.mutex("build", key="feature/a,b %").status().phase == "Locked"
    assert cli.ok("explain", shown).out.startswith(f"{shown}: it is locked")
    assert shown in cli.ok("top", "--once").out
    tokens = "echo $KONDUCTOR_LEASE_MUTEX"
    assert cli.ok("exec", "--mutex", "build/b", "--", "sh", "-c", tokens).out == "build/b\n"
    cli.ok("mutex", "force-release", "build/feature/a%2Cb%20%25", "host-1")
    assert f"  {shown}  force-released" in cli.ok("events", "mutex/build").out


def test_keys_complete_after_the_slash(nights: Cli) -> None:
    typed = {"COMP_WORDS": "koncli barrier wait b/t", "COMP_CWORD": "3", "_KONCLI_COMPLETE": "bash_complete"}
    assert nights(**typed).out.split() == ["plain,b/tuesday"]


def test_an_object_is_created_without_a_key(cli: Cli) -> None:
    refused = cli("mutex", "create", "table/orders")
    assert refused.code == 64
    assert "has a key: create table with --keyed" in refused.err
    cli.ok("mutex", "create", "table", "--keyed", "--key-ttl", "2h")
    assert cli.k.mutex("table").status().spec.to_dict()["keyTTL"] == "2h"


def test_a_wait_at_a_barrier_that_opened_yesterday_says_so(cli: Cli) -> None:
    cli.k.barrier("old").define(1)
    cli.k.barrier("old").arrive("x")
    meta = ObjectKeys("etl", Kind.BARRIER, "old").meta
    yesterday = int(time.time() * 1000) - 22 * 3_600_000  # noqa: TID251 - a moment of the server's clock
    cli.k.driver.run(_set(meta, yesterday))
    done = cli.ok("barrier", "wait", "old")
    assert done.out == "barrier/old is open since 22h: 1/1 arrived\n"
    assert "hint: it opened 22h ago" in done.err


def _set(meta: str, moment: int):  # type: ignore[no-untyped-def]
    yield Command(("HSET", meta, "opened", moment))


def test_exec_releases_each_of_its_keys(cli: Cli) -> None:
    cli.k.mutex("table").define(keyed=True, ttl="1h")
    done = cli.ok("exec", "--mutex", "table/a", "--mutex", "table/b", "--", "true")
    keys = cli.k.mutex("table").keys()
    assert (keys.total, keys.busy, done.err) == (2, 0, "")
