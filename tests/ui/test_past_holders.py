"""The page of a holder has its past, however many keys and objects were used after it."""

import html
import re
from urllib.parse import parse_qsl, urlsplit

import pytest

from koncli.ui.histories import MAX_KEYS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.cli.kinds.keyed import handle, keyed, numbered
from tests.ui.rendering import site, text_of


def followed(pages, path, query, name):
    """Return the text of the page to which the first link with a name leads."""
    link = re.search(rf'<a href="([^"]+)">{name}</a>', pages.render(path, query).html)
    address = urlsplit(html.unescape(link[1]))
    return text_of(pages.render(address.path, dict(parse_qsl(address.query))))


def test_a_holder_has_each_lease_that_koncli_history_lists(cli):
    keys = numbered(MAX_KEYS + 10)
    for lease in keyed(cli, Kind.MUTEX, *keys):
        lease.release()
    with site(cli.k) as pages:
        text = text_of(pages.render("/etl/holder", {"name": "h"}))
    assert sorted(re.findall(r"held mutex/x/(\w+) for", text)) == keys


@pytest.mark.parametrize("kind", [Kind.BARRIER, Kind.WAITGROUP])
def test_the_link_on_the_page_of_an_old_key_leads_to_the_past(cli, kind):
    keyed(cli, kind)
    for name in ("first", *numbered(MAX_KEYS + 1)):
        key = handle(cli, kind, f"eu/{name}")
        if kind is Kind.BARRIER:
            key.arrive(name)
        else:
            key.add(name)
            key.done(name)
    with site(cli.k) as pages:
        text = followed(pages, f"/etl/{kind.key}/x", {"key": "eu/first"}, "first")
        assert re.search(rf"What it did .* {kind.key}/x/eu/first", text)
        assert "Only recent events were searched" in text_of(pages.render("/etl/holder", {"name": "first"}))


def test_the_link_on_the_page_of_an_object_beyond_the_limit_leads_to_the_past(cli, monkeypatch):
    monkeypatch.setattr("koncli.ui.histories.MAX_HISTORIES", 1)
    for name in "ab":
        cli.k.mutex(name).define()
        cli.k.mutex(name).lock(holder=f"user-{name}").release()
    with site(cli.k) as pages:
        assert "held mutex/b for" in followed(pages, "/etl/mutex/b", {}, "user-b")
        assert pages.render("/etl/holder", {"name": "user-b", "at": "no/such thing"}).status == 404


def test_the_lease_of_a_key_that_has_expired_is_not_shown_as_held(cli, valkey_server):
    keyed(cli, Kind.MUTEX, "kept")
    with valkey_server.client() as client:
        grant = {"type": "granted", "holder": "h", "token": 1, "key": "expired"}
        client.xadd(ObjectKeys("etl", Kind.MUTEX, "x").history, grant)
    with site(cli.k) as pages:
        text = text_of(pages.render("/etl/holder", {"name": "h"}))
    assert "has held mutex/x/kept" in text
    assert re.search(r"\d held mutex/x/expired ?; the end is not recorded", text)
