"""An update of a page leaves the user's folds, focus and selection on the things that they were on."""

from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.ui.serving import queue, serve

if TYPE_CHECKING:
    from playwright.sync_api import Locator, Page

    from konductor_core import Konductor
    from tests.cli.running import Cli

pytestmark = pytest.mark.extended

SELECT = """(element, text) => {
    const texts = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
    while (texts.nextNode() && !texts.currentNode.data.includes(text));
    const start = texts.currentNode.data.indexOf(text);
    getSelection().setBaseAndExtent(texts.currentNode, start, texts.currentNode, start + text.length);
}"""


def selection(page: Page) -> str:
    return str(page.evaluate("getSelection().toString()"))


def block(k: Konductor, name: str) -> None:
    """Let a mutex be held and waited for, which is one cause."""
    k.mutex(name).define(ttl="1h")
    k.mutex(name).lock(holder=f"owner-of-{name}")
    queue(k, f"mutex/{name}", f"waiter-for-{name}")


def cause(page: Page, text: str) -> Locator:
    return page.locator(".cause").filter(has=page.locator(".text", has_text=text))


@pytest.mark.parametrize("path", ["/etl", "/"])
def test_the_open_folds_stay_with_their_cause_while_other_causes_come_and_go(cli: Cli, page: Page, path: str) -> None:
    block(cli.k, "orders")
    page.goto(serve(cli).page(path))
    orders = cause(page, "mutex/orders")
    orders.locator(".victims summary").click()
    orders.get_by_text("Remedies").click()
    button = orders.get_by_role("button", name="Copy").first
    button.focus()
    orders.locator("code").first.evaluate(SELECT, "orders")

    def check(cause_count: int) -> None:
        expect(page.locator(".cause")).to_have_count(cause_count)
        assert page.locator("details[open]").count() == orders.locator("details[open]").count() == 2
        expect(button).to_be_focused()
        assert selection(page) == "orders"

    queue(cli.k, "mutex/absent", "early")  # a missing object is a worse cause, and comes first
    check(2)
    expect(page.locator(".cause").first).to_contain_text("mutex/absent")
    cli.k.mutex("absent").define()
    check(1)


def test_an_open_fold_goes_with_its_cause(cli: Cli, page: Page) -> None:
    for name in ("first", "second"):
        block(cli.k, name)
    page.goto(serve(cli).page("/etl"))
    page.get_by_text("Remedies").first.click()
    gone = page.locator(".cause .more").first.inner_text().removeprefix("mutex/")
    cli.k.mutex(gone).delete()
    expect(cause(page, f"owner-of-{gone}")).to_have_count(0)
    assert page.locator("details[open]").count() == 0


def test_the_focus_stays_on_a_row_while_others_come_and_go(cli: Cli, page: Page) -> None:
    cli.k.barrier("b").define(9)
    cli.k.barrier("b").arrive("kept")
    cli.k.mutex("table").define(keyed=True)
    cli.k.mutex("table", key="kept").lock(holder="worker")
    served = serve(cli)
    changes = {
        "/etl/mutex/table": ("Keys", "kept", lambda: cli.k.mutex("table", key="new").lock(holder="worker")),
        "/etl/holder?name=worker": ("Holds", "table/kept", lambda: cli.k.mutex("table", key="a").lock(holder="worker")),
        "/etl/barrier/b": ("Arrivals", "kept", lambda: cli.k.barrier("b").arrive("a")),
    }
    for path, (heading, name, change) in changes.items():
        page.goto(served.page(path))
        section = page.get_by_role("region", name=heading)
        row_count = section.locator("tr").count()
        section.get_by_role("link", name=name).focus()
        change()
        expect(section.locator("tr")).to_have_count(row_count + 1)
        expect(section.get_by_role("link", name=name)).to_be_focused()


def test_the_focus_stays_on_a_box_of_the_graph(cli: Cli, page: Page) -> None:
    block(cli.k, "orders")
    page.goto(serve(cli).page("/etl/pipeline"))
    box = page.locator('svg.graph a[href="/etl/mutex/orders"]')
    box.focus()
    block(cli.k, "customers")
    expect(page.locator("svg.graph")).to_contain_text("waiter-for-customers")
    expect(box).to_be_focused()


def test_a_selection_stays_while_its_sentence_changes(cli: Cli, page: Page) -> None:
    db = cli.k.semaphore("db")
    db.define(1, ttl="1h")
    db.acquire(holder="worker")
    queue(cli.k, "semaphore/db", "waiter")
    page.goto(serve(cli).page("/etl/semaphore/db"))
    reason = page.locator(".lead")
    reason.evaluate(SELECT, "in use")
    db.define(3, ttl="1h")
    expect(reason).to_contain_text("of 3 in use")
    assert selection(page) == "in use"


def test_a_selection_stays_in_a_row_that_moves(cli: Cli, page: Page) -> None:
    table = cli.k.semaphore("table")
    table.define(9, keyed=True)
    for key, permits in (("busy", 2), ("quiet", 1)):
        cli.k.semaphore("table", key=key).acquire(permits, holder="worker")
    cli.k.semaphore("table", key="busy").acquire(holder="second")
    page.goto(serve(cli).page("/etl/semaphore/table"))
    keys = page.get_by_role("region", name="Keys").locator("tbody th")
    expect(keys).to_have_text(["busy", "quiet"])
    keys.last.evaluate(SELECT, "quiet")
    for holder in ("second", "third", "fourth"):
        cli.k.semaphore("table", key="quiet").acquire(holder=holder)
    expect(keys).to_have_text(["quiet", "busy"])
    assert selection(page) == "quiet"
