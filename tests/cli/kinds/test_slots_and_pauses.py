"""Slots, pauses and overrides as the commands show them."""

import pytest

from koncli.screen.board import Board


def test_a_command_learns_its_slots(cli):
    cli("semaphore", "create", "dbs", "--slots", "db-a, db-b,db-c")
    cli("semaphore", "create", "gpu", "--slots", "0")
    assert "acquired slot db-a of semaphore/dbs as first" in cli("semaphore", "acquire", "dbs", "--holder", "first").out
    script = 'echo "$KONDUCTOR_SLOT|$KONDUCTOR_SLOTS"'
    ran = cli("exec", "--semaphore", "dbs=2", "--semaphore", "gpu", "--", "sh", "-c", script)
    assert ran.out == "db-b db-c 0|semaphore/dbs=db-b,db-c semaphore/gpu=0\n"
    assert "first has held slot db-a of semaphore/dbs" in cli("explain", "semaphore/dbs").out
    cli("semaphore", "create", "dbs", "--slots", "db-b")
    assert "Draining: db-a" in " ".join(cli("semaphore", "status", "dbs").out.split())


@pytest.mark.parametrize(
    "options,error",
    [
        ("", "--permits"),
        ("--slots a,a", "listed twice"),
        ("--slots a,,b", "is no name"),
        (f"--slots {'a' * 129}", "at most 128 characters"),
        ("--slots a --permits 2", "exceeds the number of slots"),
        ("--slots a --window 1m", "cannot have a window"),
        ("--slots a --keyed", "cannot be keyed"),
        ("--permits 1 --override acme=2", "for keyed semaphores only"),
        ("--permits 1 --keyed --override acme", "is not KEY=PERMITS"),
        ("--permits 1 --keyed --override a=1 --override a=2", "twice"),
    ],
)
def test_what_has_no_meaning_is_refused(cli, options, error):
    refused = cli("semaphore", "create", "x", *options.split())
    assert (refused.code, cli.k.objects()) == (64, [])
    assert error in refused.err


def test_an_override_names_its_key_as_references_do(cli):
    cli("semaphore", "create", "x", "--permits", "1", "--keyed", "--override", "a%20b=3")
    assert cli("semaphore", "acquire", "x/a%20b", "--permits", "3").code == 0
    assert "a%20b=3" in cli("semaphore", "status", "x").out


def test_pauses_that_stay_in_force_are_named(cli):
    cli("lease", "create", "x", "--keyed")
    assert cli("lease", "pause", "x/a").err == ""
    assert "resume it first" in cli("lease", "pause", "x/a", "--for", "1m").err
    assert "stay paused: x/a" in cli("lease", "resume", "x").err


def test_create_prints_what_it_changes(cli):
    cli("semaphore", "create", "x", "--permits", "2", "--ttl", "30m", "--policy", "Backfill")
    updated = cli("semaphore", "create", "x", "--permits", "0")
    assert updated.out == "semaphore/x updated\n"
    assert updated.err.splitlines() == [
        "  permits: 2 -> 0",
        "  ttl: 30m -> 5m",
        "  policy: Backfill -> Strict",
        "koncli semaphore pause x stops grants for a while, and changes no setting",
    ]


def test_a_waiter_says_why_it_waits_and_starts_at_the_resume(cli):
    cli("mutex", "create", "table", "--keyed")
    assert "is paused until it is resumed (vacuum)" in cli("mutex", "pause", "table", "--reason", "vacuum").out
    waiting = cli.start("mutex", "lock", "table/orders", "--timeout", "1m")
    waiting.said("mutex/table/orders is paused until it is resumed (vacuum), position 1")
    cli.start("mutex", "lock", "table/items", "--timeout", "1m").said("position 1")
    explained = cli("explain", "mutex/table").out
    causes = [line for line in explained.splitlines() if line.startswith("Cause")]
    assert causes == ["Cause    mutex/table is paused until it is resumed (vacuum)"]
    assert "koncli mutex resume table -n" in explained
    assert "but all of mutex/table is paused" in cli("mutex", "resume", "table/orders").out
    assert cli("mutex", "resume", "table").out == "mutex/table resumed\n"
    assert waiting.end().code == 0


def test_the_repair_that_top_offers_keeps_the_overrides(cli):
    cli("semaphore", "create", "x", "--permits", "1", "--keyed", "--override", "off=0", "--override", "acme=5")
    cli.start("semaphore", "acquire", "x/off", "--timeout", "1m").said("position 1")
    board = Board(cli.k)
    board.follower.read_all()
    assert "--override off=N --override acme=5" in board.frame().causes[0].remedies[0].command


@pytest.mark.parametrize(
    "words,remedy",
    [
        ("semaphore create x --permits 1 --keyed --override a=1,b=2", "repeat --override"),
        ("pause semaphore/x", "koncli semaphore pause x"),
        ("unpause semaphore/x", "koncli semaphore resume x"),
        ("mutex unpause x", "did you mean 'resume'"),
        ("semaphore pause x --for 30", "write 30s"),
        ("semaphore pause semaphore/x", "leave out the kind"),
    ],
)
def test_a_mistake_is_answered_with_what_to_write(cli, words, remedy):
    assert remedy in cli(*words.split()).err


@pytest.mark.parametrize(
    "slots,warning",
    [
        ("3", "set --permits to 3"),
        ("[a,b]", "brackets"),
        ("'a','b'", "quotes"),
        ("0", ""),
        ("1,2", ""),
        ("[::1]:80", ""),
    ],
)
def test_slots_that_look_like_a_count_or_a_list_get_a_warning(cli, slots, warning):
    created = cli("semaphore", "create", "x", "--slots", slots)
    assert (created.code, warning in created.err, bool(created.err)) == (0, True, bool(warning))


@pytest.mark.parametrize("permits,cause", [("1", "first has held"), ("2", "semaphore/dbs: slot b is paused")])
def test_a_paused_slot_is_shown_with_the_command_that_resumes_it(cli, permits, cause):
    cli("semaphore", "create", "dbs", "--slots", "a,b")
    paused = cli("semaphore", "pause", "dbs", "--slot", "b", "--reason", "disk full")
    assert paused.out == "slot b of semaphore/dbs is paused until it is resumed (disk full)\n"
    assert "Slot b paused: until it is resumed" in " ".join(cli("semaphore", "status", "dbs").out.split())
    cli("semaphore", "acquire", "dbs", "--holder", "first")
    waiting = cli.start("semaphore", "acquire", "dbs", "--permits", permits, "--timeout", "1m")
    waiting.said("slot b is paused until it is resumed (disk full)")
    explained = cli("explain", "semaphore/dbs").out
    assert f"Cause    {cause}" in explained
    assert "koncli semaphore resume dbs --slot b -n" in explained
    assert "with --slot: b" in cli("semaphore", "resume", "dbs").err
    assert cli("semaphore", "resume", "dbs", "--slot", "b").out == "slot b of semaphore/dbs resumed\n"
    cli("semaphore", "release", "dbs", "--holder", "first")
    assert waiting.end().code == 0
