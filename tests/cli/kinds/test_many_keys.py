"""An object with many keys: commands count them rightly, and say where their lists are cut."""

import pytest

from koncli.screen import board
from koncli.verbs import objects, pauses
from konductor_core.flows.reading.namespace_snapshots import KEYS_READ
from konductor_core.values.identity import Kind
from tests.cli.kinds.keyed import handle, keyed, numbered

HELD = [Kind.SEMAPHORE, Kind.LEASE, Kind.MUTEX, Kind.RWMUTEX, Kind.ONCE]


@pytest.mark.parametrize("kind", HELD)
def test_top_counts_and_lists_the_holders_of_all_keys(cli, kind):
    keyed(cli, kind, *numbered(45))
    lines = cli.ok("top").out.splitlines()
    assert "45 objects, 45 holders, 0 waiters" in lines[0]
    assert len([line for line in lines if line.startswith("h ")]) == 45
    as_json = cli.ok("top", "-o", "json")
    assert (len(as_json.json["objects"]), as_json.err) == (45, "")


def test_top_counts_the_idle_keys_that_it_does_not_list(cli):
    keyed(cli, Kind.BARRIER, *numbered(board.LATEST_KEYS + 5))
    lines = cli.ok("top").out.splitlines()
    assert f"  {board.LATEST_KEYS + 5} objects, 0 holders" in lines[0]
    listed = len([line for line in lines if line.startswith("barrier/x/")])
    assert f"… {board.LATEST_KEYS + 5 - listed} more" in lines
    for form in ("json", "yaml", "name"):
        assert f"barrier/x: {board.LATEST_KEYS + 5 - listed} of" in cli.ok("top", "-o", form).err


def test_top_says_when_it_has_not_read_all_keys_in_use(cli):
    keyed(cli, Kind.MUTEX, *numbered(KEYS_READ + 50))
    first, second, *_ = cli.ok("top").out.splitlines()
    assert f"{KEYS_READ + 50} objects, at least " in first
    assert second.startswith(f"mutex/x has {KEYS_READ + 50} keys in use")


def test_the_status_page_lists_all_of_a_few_keys_and_counts_the_rest_of_many(cli):
    keyed(cli, Kind.MUTEX, *numbered(15))
    page = cli.ok("status", "mutex/x").out
    assert (page.count("\nx/k"), "more keys" in page) == (15, False)
    keyed(cli, Kind.LEASE, *numbered(50))
    page = cli.ok("status", "lease/x").out
    listed = page.count("\nx/k")
    assert page.endswith(f"\n… and {50 - listed} more keys\n")


def test_a_cut_list_of_keys_says_so_in_every_format(cli):
    count = objects.MAX_KEYS_LISTED + 10
    keyed(cli, Kind.BARRIER, *numbered(count))
    listed = len(cli.ok("get", "barrier/x", "--keys", "-o", "name").out.split())
    assert listed >= objects.MAX_KEYS_LISTED
    assert cli.ok("get", "barrier/x", "--keys").out.endswith(f"… and {count - listed} more keys\n")
    for form in ("json", "yaml", "name"):
        note = cli.ok("get", "barrier/x", "--keys", "-o", form).err
        assert note == f"barrier/x: {count - listed} of {count} keys are not listed\n"


def test_resume_names_the_paused_keys_or_says_that_it_has_not_read_all(cli):
    keyed(cli, Kind.MUTEX)
    for key in numbered(pauses.MAX_KEYS_READ):
        handle(cli, Kind.MUTEX, key).pause("1h")
    assert cli.ok("mutex", "resume", "x").err.count("x/k") == pauses.MAX_KEYS_READ
    handle(cli, Kind.MUTEX, "more").pause("1h")
    assert (
        f"only {pauses.MAX_KEYS_READ} of {pauses.MAX_KEYS_READ + 1} keys in use" in cli.ok("mutex", "resume", "x").err
    )
