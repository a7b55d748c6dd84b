"""Names from users are text on every page, and lead to the page that they name."""

import json
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qs, urlencode, urlsplit

import pytest
from playwright.sync_api import expect

from konductor_core.storage import keys
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.ui.serving import deadlock, listen, queue, serve

if TYPE_CHECKING:
    import redis
    from playwright.sync_api import Page

    from konductor_core import Konductor
    from tests.cli.running import Cli
    from tests.support.servers import Server

pytestmark = pytest.mark.extended

IMAGE: Final = "<img src=x onerror=alert(1)>"
NAMES: Final = (
    IMAGE,
    "</script><script>alert(1)</script>",
    "\"' onmouseover=alert(1) x='\"",
    "javascript:alert(1)",
    "{{ 7 * 7 }}{% raw %}",
    "a b, c (d); e",
    "..",
    "mutex/..",
    "mutex/orders",
    "web/mutex/orders",
    "/etl",
    "?secret=x&name=y#content",
    "%2e%2e%2f%00",
    "&lt;b&gt;&amp;",
    "🦆" * 63,
    "\x00\x07\x1b]0;title\x07\u202eevil\r\nSet-Cookie: a=b",
)
"""The last one is possible for those who write to Redis by hand."""

FOREIGN: Final = "main :is(img, script, iframe, object, embed, style, b), [onerror], [onmouseover], [href^=javascript]"
"""Elements that only a name could bring."""


def snapshot(k: Konductor, client: redis.Redis) -> None:
    """Put the names everywhere where users can."""
    deadlock(k, "mutex/orders", IMAGE)
    k.semaphore("held").define(len(NAMES), ttl="1h")
    client.hset(ObjectKeys(k.namespace, Kind.SEMAPHORE, "held").meta, "labels", json.dumps({"team": IMAGE}))
    assert k.semaphore("held").status().labels == {"team": IMAGE}
    queue(k, "semaphore/held", *NAMES)
    queue(k, "semaphore/held", *(f"{name}2" for name in NAMES))
    k.barrier("joined").define(99)
    k.waitgroup("members").define()
    k.semaphore("keyed").define(1, keyed=True)
    for name in NAMES[:-1]:
        k.barrier("joined").arrive(name)
        k.waitgroup("members").add(name)
        k.semaphore("keyed", key=name).acquire(holder=name, ttl="1h", timeout=0)
    listen(k, "joined", *NAMES)
    listen(k, "absent", *NAMES)
    k.once("done").define()
    k.once("done").begin(holder=IMAGE).fail(IMAGE)
    k.once("done").begin(holder=IMAGE).complete(IMAGE)
    client.xadd(f"{ObjectKeys(k.namespace, Kind.ONCE, 'done').events}", {"type": IMAGE, "who": IMAGE, IMAGE: IMAGE})


def test_names_are_text_and_each_link_leads_to_its_page(cli: Cli, page: Page, valkey_server: Server) -> None:
    with valkey_server.client() as client:
        snapshot(cli.k, client)
    served = serve(cli)
    objects = (
        "semaphore/held",
        "semaphore/keyed",
        "barrier/joined",
        "barrier/absent",
        "waitgroup/members",
        "once/done",
    )
    found = set()
    for path in (
        "/",
        "/etl",
        "/etl/pipeline",
        f"/etl?{urlencode({'text': IMAGE})}",
        *(f"/etl/{each}" for each in objects),
    ):
        page.goto(served.page(path))
        expect(page.locator("main")).to_contain_text(IMAGE)
        expect(page.locator(FOREIGN)).to_have_count(0)
        found |= set(page.eval_on_selector_all("main a", "links => links.map(a => a.getAttribute('href'))"))

    # A holder has one address for each object whose page links to it. One of them stands for the others.
    of_holders = {each for each in found if each.startswith("/etl/holder?")}
    named = {parse_qs(urlsplit(each).query)["name"][0]: each for each in sorted(of_holders)}
    assert named.keys() >= {*NAMES}
    for each in (*(found - of_holders), *named.values()):
        assert page.request.get(served.page(each)).ok, each
    for name in (IMAGE, "mutex/orders", ".."):
        page.goto(served.page("/etl/semaphore/held"))
        page.get_by_role("rowheader", name=name, exact=True).get_by_role("link").click()
        expect(page.get_by_role("heading", level=1)).to_have_text(name)
        expect(page.locator("#held")).to_be_visible()
        expect(page.locator(FOREIGN)).to_have_count(0)


def test_content_that_konductor_did_not_write_hides_no_other_object(
    cli: Cli, page: Page, valkey_server: Server
) -> None:
    for name in ("fine", "spoilt"):
        cli.k.semaphore(name).define(1)
    cli.k.barrier("joined").define(2)
    cli.k.mutex("table").define(keyed=True)
    cli.k.mutex("table", key="orders").lock(holder="worker")
    with valkey_server.client() as client:
        client.hset(ObjectKeys("etl", Kind.SEMAPHORE, "spoilt").meta, "permits", IMAGE)
        client.zadd("konductor:{etl}:awaited", {IMAGE: 9e15})
        client.hset(f"{ObjectKeys('etl', Kind.MUTEX, 'table', 'orders').meta}:lease:worker", "since", IMAGE)
        client.zadd(f"{ObjectKeys('etl', Kind.BARRIER, 'joined').meta}:waiters", {IMAGE: 9e15})
        client.sadd(keys.index("etl"), f"semaphore/{IMAGE}")
        client.copy(ObjectKeys("etl", Kind.SEMAPHORE, "fine").meta, ObjectKeys("etl", Kind.SEMAPHORE, IMAGE).meta)
    served = serve(cli)
    page.goto(served.page("/etl"))
    expect(page.get_by_role("link", name="semaphore/fine")).to_be_visible()
    for name in ("mutex/table", "semaphore/spoilt"):
        expect(page.get_by_text(f"{name} has content in Redis that Konductor did not write")).to_be_visible()
    expect(page.locator("tbody tr")).to_have_count(2)  # no object can have the name that is in the index
    expect(page.locator(FOREIGN)).to_have_count(0)
    page.goto(served.page("/etl/barrier/joined"))
    expect(page.locator("main")).to_contain_text("and 1 more")  # a waiter without a name
