"""`watch` and `status --wait-for-update` of a keyed object report each key that changes, and no other."""

import json

import pytest

from koncli.verbs import changes
from koncli.verbs.changes import ChangeTracker
from konductor_core.values.identity import Kind
from tests.cli.kinds.keyed import handle, keyed, numbered, use
from tests.support.servers import until


def tracking(cli, kind):
    """Return a function that reads the object `x` again, and returns the phase of each key that has changed."""
    whole = handle(cli, kind)
    used_ms = whole.status().now_ms
    until(lambda: whole.status().now_ms > used_ms, "the first read is later than the last use")
    tracker = ChangeTracker(whole.resolve())
    cli.k.driver.run(tracker.read())
    return lambda: {ref.key: status.phase if status else "absent" for ref, status in cli.k.driver.run(tracker.read())}


@pytest.fixture
def _few_keys(monkeypatch):
    monkeypatch.setattr(changes, "KEYS_WATCHED", 2)


@pytest.mark.parametrize("kind", Kind)
def test_a_new_key_and_a_deleted_key_are_changes(cli, kind):
    keyed(cli, kind, *numbered(25))
    changed = tracking(cli, kind)
    assert changed() == {}
    use(cli, kind, "new")
    assert changed().keys() == {"new"}
    handle(cli, kind, "k000").delete()
    assert changed() == {"k000": "absent"}
    assert changed() == {}


@pytest.mark.usefixtures("_few_keys")
@pytest.mark.parametrize("kind", Kind)
def test_a_key_that_only_enters_or_leaves_a_cut_list_is_no_change(cli, kind):
    keyed(cli, kind, *numbered(8))
    changed = tracking(cli, kind)
    handle(cli, kind, "k007").delete()
    assert changed() == {"k007": "absent"}
    for key in ("x", "y", "z"):
        use(cli, kind, key)
        assert changed().keys() == {key}


@pytest.mark.usefixtures("_few_keys")
def test_an_old_key_is_reported_when_it_is_locked_and_when_its_release_takes_it_off_the_list(cli):
    for lease in keyed(cli, Kind.MUTEX, *numbered(8)):
        lease.release()
    changed = tracking(cli, Kind.MUTEX)
    lease = use(cli, Kind.MUTEX, "k000")
    assert changed() == {"k000": "Locked"}
    lease.release()
    assert changed() == {"k000": "Unlocked"}


def test_the_deletion_of_the_object_is_reported_before_that_of_its_keys(cli):
    keyed(cli, Kind.BARRIER, "monday")
    changed = tracking(cli, Kind.BARRIER)
    handle(cli, Kind.BARRIER).delete()
    assert list(changed().items()) == [("", "absent"), ("monday", "absent")]


def test_watch_prints_the_release_of_the_oldest_key_and_the_deletion_of_another(cli):
    oldest, *_ = keyed(cli, Kind.MUTEX, *numbered(25))
    table, stream = cli.start("mutex", "watch", "x"), cli.start("mutex", "watch", "-o", "json")
    table.said("x/k000")
    stream.said("k000")
    oldest.release()
    assert table.said("Unlocked").startswith("x/k000 ")
    handle(cli, Kind.MUTEX, "k013").delete()
    assert table.said("absent").startswith("x/k013 ")
    assert json.loads(stream.said("absent"))["key"] == "k013"
    assert table.lines == []


def test_watch_says_that_it_cannot_follow_all_keys(cli):
    keyed(cli, Kind.BARRIER, *numbered(changes.KEYS_WATCHED + 10))
    cli.start("barrier", "watch", "x").said(f"barrier/x has {changes.KEYS_WATCHED + 10} keys")


def test_the_deletion_of_a_key_is_an_update_of_the_object(cli):
    keys = numbered(150)
    keyed(cli, Kind.MUTEX, *keys, "newest")
    waiting = cli.start("mutex", "status", "x", "--wait-for-update", "-o", "json")
    while not waiting.over(0.2):  # again, as long as it does not listen yet
        handle(cli, Kind.MUTEX, keys.pop()).delete()
    assert waiting.end().json["key"] == "newest"
