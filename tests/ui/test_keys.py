"""The pages count and find all keys of an object, although they read and list only some."""

import re

import pytest

from konductor_core import Konductor
from konductor_core.flows.reading.namespace_snapshots import KEYS_READ
from konductor_core.values.identity import Kind
from tests.cli.kinds.keyed import handle, keyed, numbered, use
from tests.support.servers import until
from tests.ui.rendering import rows, site, text_of
from tests.ui.serving import expect, listen, serve


def test_an_object_with_many_keys_has_their_number_and_says_that_its_list_is_cut(cli, page):
    count = KEYS_READ + 30
    keyed(cli, Kind.MUTEX, *numbered(count))
    served = serve(cli)
    page.goto(served.page("/etl/mutex/x"))
    keys = page.get_by_role("region", name="Keys")
    expect(keys).to_contain_text("k229")
    expect(keys.locator(".note")).to_have_text(f"and {count - keys.locator('tbody tr').count()} more")
    page.goto(served.page("/etl"))
    expect(page.locator("main")).to_contain_text(f"{count} keys in use")


@pytest.mark.parametrize("kind", Kind)
def test_the_filter_and_the_address_find_each_key_also_an_idle_one(cli, kind):
    keyed(cli, kind, "Monday", *numbered(KEYS_READ + 30))
    with site(cli.k) as pages:
        for key in ("Monday", "k000", "k115", "k229"):
            name = f"{kind.key}/x/{key}"
            for text in (key, key[1:], name.upper()):
                assert rows(pages.render("/etl", {"text": text})) == [name]
            shown = pages.render(f"/etl/{kind.key}/x", {"key": key})
            assert (shown.status, "does not exist" in shown.html) == (200, False)


def test_the_name_of_an_object_does_not_list_its_idle_keys(cli):
    keyed(cli, Kind.MUTEX, "busy", "idle")[1].release()
    with site(cli.k) as pages:
        assert rows(pages.render("/etl", {"text": "mutex/x"})) == ["mutex/x", "mutex/x/busy"]


def test_the_holder_of_a_key_that_was_not_read_is_found(cli):
    keyed(cli, Kind.MUTEX)
    handle(cli, Kind.MUTEX, "a").lock(holder="solo")
    for key in numbered(KEYS_READ):
        use(cli, Kind.MUTEX, key)
    with site(cli.k) as pages:
        assert "mutex/x/a" not in rows(pages.render("/etl", {}))
        found = pages.render("/etl", {"text": "solo"})
        assert (rows(found), "not read" in found.html) == (["mutex/x/a"], False)
        assert "solo has held mutex/x/a" in text_of(pages.render("/etl/holder", {"name": "solo"}))


def test_the_overview_counts_the_keys_that_it_has_not_read_and_can_show_them(cli, monkeypatch):
    monkeypatch.setattr("konductor_core.flows.reading.namespace_snapshots.KEYS_READ", 3)
    keyed(cli, Kind.MUTEX, *numbered(5))
    with site(cli.k) as pages:
        overview = text_of(pages.render("/etl", {}))
        assert all(text in overview for text in ("6 of 6", "and 2 more", "has not read 2 of the 6"))
        assert len(rows(pages.render("/etl", {"all": "1"}))) == 6
        assert "6 objects, none with waiters among the 4 that were read" in text_of(pages.render("/", {}))


def test_an_object_beyond_the_limit_is_found_with_its_keys(cli, monkeypatch):
    monkeypatch.setattr("koncli.ui.feeds.OBJECTS", 1)
    cli.k.barrier("first").define(1)
    keyed(cli, Kind.MUTEX, "orders")
    with site(cli.k) as pages:
        assert rows(pages.render("/etl", {})) == ["barrier/first"]
        assert rows(pages.render("/etl", {"text": "mutex/x"})) == ["mutex/x", "mutex/x/orders"]
        assert "2 of 3" in text_of(pages.render("/etl", {"text": "mutex/x"}))
        assert "Keyed 1 key in use" in text_of(pages.render("/etl/mutex/x", {}))
        assert "orders Locked held by h" in text_of(pages.render("/etl/mutex/x", {}))
        assert "1 object was not read" in text_of(pages.render("/etl/holder", {"name": "h"}))


def test_while_redis_is_away_nothing_is_said_not_to_exist(fresh_server):
    server = fresh_server()
    with Konductor(server.url, namespace="etl") as k:
        k.mutex("x").define(keyed=True)
        for key in ("seen", "unseen"):
            k.mutex("x", key=key).lock(holder="h").release()
        with site(k) as pages:
            assert "does not exist" in pages.render("/etl/mutex/x", {"key": "never"}).html
            assert pages.render("/etl/mutex/x", {"key": "seen"}).status == 200
            server.kill()
            # The first of these pages may be rendered before the feed has noticed the outage.
            unknown = [("/etl/mutex/x", {"key": "unseen"}), ("/etl/mutex/other", {}), ("/etl/holder", {"name": "new"})]
            for path, query in unknown:
                shown = pages.render(path, query)
                assert (shown.status, "No connection to Redis" in shown.html) == (503, True), path
                until(lambda: "No connection" in pages.render("/etl", {}).html, "the feed has noticed the outage")
            last_known = text_of(pages.render("/etl/mutex/x", {"key": "seen"}))
            assert "This is the last known state. mutex/x/seen Unlocked" in last_known
            assert "there is no page" in pages.render("/etl/a/b/c", {}).html


@pytest.mark.parametrize("busy_count", [2, KEYS_READ + 3])
@pytest.mark.parametrize("kind", Kind)
def test_the_keys_in_use_are_those_that_koncli_counts(cli, kind, busy_count):
    keyed(cli, kind)
    for key in numbered(busy_count):
        if kind in {Kind.BARRIER, Kind.GATE, Kind.WAITGROUP}:
            listen(cli.k, f"x/{key}", "waiter", kind=kind)
        else:
            use(cli, kind, key)
    # Both keys are idle, and are read all the same: one because it has failed, and one because the filter finds it.
    if kind in {Kind.BARRIER, Kind.WAITGROUP}:
        handle(cli, kind, "failed").fail("broken")
    lease = use(cli, kind, "x-idle")
    if not kind.opens:
        lease.release()
    in_use = re.findall(r"keys, (\d+) in use", cli(kind.key, "status", "x").out)[0]
    assert int(in_use) >= busy_count
    with site(cli.k) as pages:
        for path, query in (("/etl", {}), ("/etl", {"text": "x"}), (f"/etl/{kind.key}/x", {})):
            assert f"Keyed {in_use} keys in use" in text_of(pages.render(path, query)), (path, query)
