"""The page follows what happens, and keeps what its user does there."""

import re
import signal
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from konductor_core.client import Konductor
from konductor_core.drivers.pipelines import MAX_PIPELINE_STEPS
from konductor_core.flows.opening.definitions import Definition, define_all
from konductor_core.models import MutexSpec
from konductor_core.values.identity import Kind, ObjectRef
from tests.support.proxy import Proxy
from tests.support.servers import free_port, until
from tests.ui import night
from tests.ui.serving import deadlock, queue, serve

if TYPE_CHECKING:
    from playwright.sync_api import BrowserContext, Page

    from tests.cli.running import Cli
    from tests.conftest import FreshServer
    from tests.support.servers import Server

pytestmark = pytest.mark.extended


def test_a_deadlock_is_shown_on_top_until_the_command_that_the_page_offers_resolves_it(
    cli: Cli, context: BrowserContext, page: Page
) -> None:
    deadlock(cli.k)
    queue(cli.k, "semaphore/absent", "loader")
    served = serve(cli)
    page.goto(served.page("/etl"))
    first = page.locator(".cause").first
    expect(first).to_contain_text("deadlock: merge-")

    first.locator(".more").click()
    expect(page.get_by_role("heading", name="Why it is stuck")).to_be_visible()
    page.get_by_text("More remedies").click()
    expect(page.locator(".risk").first).to_contain_text("may keep working beside the next holder")
    context.grant_permissions(["clipboard-read", "clipboard-write"], origin=served.origin)
    page.get_by_role("button", name="Copy").first.click()
    expect(page.get_by_role("status")).to_have_text("Copied")
    command = str(page.evaluate("navigator.clipboard.readText()"))
    assert cli.shell(command).code == 0, command

    expect(page.get_by_text("deadlock:")).to_have_count(0)
    page.get_by_role("link", name="etl", exact=True).click()
    expect(page.locator(".cause").first).to_contain_text("semaphore/absent")
    expect(page.get_by_text("deadlock:")).to_have_count(0)


def test_the_holder_of_a_lock_is_a_link_in_the_overview(cli: Cli, page: Page) -> None:
    cli.k.mutex("orders").define()
    cli.k.mutex("orders").lock(holder="worker")
    page.goto(serve(cli).page("/etl"))
    page.get_by_role("link", name="worker").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("worker")


def test_a_pod_that_a_barrier_misses_has_a_page_and_is_not_arrived_for(cli: Cli, page: Page) -> None:
    night.build(cli.k)
    page.goto(serve(cli).page("/etl/barrier/extract-complete"))
    expect(page.locator(".cause")).to_contain_text(f"{night.LATE} has not finished")
    expect(page.get_by_role("main")).not_to_contain_text("koncli barrier arrive")
    page.get_by_role("link", name=night.LATE).click()
    expect(page.get_by_role("main")).to_contain_text("it is missing at barrier/extract-complete")


def test_a_page_shows_durations_before_it_is_painted(cli: Cli, page: Page) -> None:
    cli.k.mutex("orders").define()
    cli.k.mutex("orders").lock(holder="worker")
    first = "document.querySelector('main time').textContent"
    page.add_init_script(f"addEventListener('DOMContentLoaded', () => {{ window.first = {first} }})")
    page.goto(serve(cli).page("/etl/mutex/orders"))
    assert re.fullmatch(r"\d+s", page.evaluate("first"))


def test_rows_keep_their_order_and_the_user_focus_and_selection_while_objects_change(cli: Cli, page: Page) -> None:
    for name in ("a", "b", "c", "d"):
        cli.k.semaphore(name).define(1)
    page.goto(serve(cli).page("/etl"))
    rows = page.locator("tbody tr[id] th")
    page.get_by_role("link", name="semaphore/c").focus()
    page.evaluate("getSelection().selectAllChildren(document.getElementById('o-semaphore/d'))")
    selected = page.evaluate("getSelection().toString()")
    assert "semaphore/d" in selected

    cli.k.semaphore("a").acquire(holder="worker")
    queue(cli.k, "semaphore/a", "waiter")
    cli.k.semaphore("b").delete()
    cli.k.mutex("m").define()
    expect(rows).to_have_text(["mutex/m", "semaphore/a", "semaphore/c", "semaphore/d"])
    expect(page.locator(".cause")).to_contain_text("worker")
    expect(page.get_by_role("link", name="semaphore/c")).to_be_focused()
    assert page.evaluate("getSelection().toString()") == selected


def test_a_focused_waiter_keeps_the_focus_when_those_before_it_are_gone(cli: Cli, page: Page) -> None:
    cli.k.semaphore("s").define(1)
    cli.k.semaphore("s").acquire(holder="worker")
    first, *_ = queue(cli.k, "semaphore/s", "first", "second", "third")
    page.goto(serve(cli).page("/etl/semaphore/s"))
    waiter = page.locator("[id^=w-]").get_by_role("link", name="third")
    waiter.focus()
    cli.k.driver.call(first.cancel("cancelled"))  # a release could skip all three, which have no connection
    expect(page.locator("[id^=w-]").last).to_contain_text("it is number 2 of 2")
    expect(waiter).to_be_focused()


def test_the_filter_is_kept_in_the_address_and_while_objects_change(cli: Cli, page: Page) -> None:
    cli.k.semaphore("load").define(1, labels={"team": "data"})
    cli.k.mutex("load").define(labels={"team": "web"})
    cli.k.mutex("other").define(labels={"team": "data"})
    page.goto(serve(cli).page("/etl"))
    rows = page.locator("tbody tr th")
    page.get_by_label("Name or holder").fill("load")
    expect(rows).to_have_text(["mutex/load", "semaphore/load"])
    page.get_by_label("Kind").select_option("mutex")
    expect(rows).to_have_text(["mutex/load"])
    cli.k.mutex("load").lock(holder="worker")
    expect(page.locator("[id='o-mutex/load']")).to_contain_text("held by worker")
    expect(page.get_by_label("Name or holder")).to_have_value("load")
    assert urlsplit(page.url).query == "text=load&kind=mutex"

    page.get_by_role("link", name="etl", exact=True).click()
    expect(rows).to_have_count(3)
    expect(page.get_by_label("Name or holder")).to_have_value("")
    page.get_by_label("Label").fill("team in (data)")
    expect(rows).to_have_text(["mutex/other", "semaphore/load"])
    page.get_by_label("Label").fill("team=(")
    expect(page.get_by_role("search")).to_contain_text("team=(")


def test_a_link_that_is_followed_while_the_user_types_leads_to_its_page(cli: Cli, page: Page) -> None:
    cli.k.mutex("table").define(keyed=True)
    cli.k.mutex("table", key="orders").lock(holder="worker")
    page.goto(serve(cli).page("/etl"))
    type_and_click = """link => {
        document.querySelector('[name=text]').dispatchEvent(new Event('input', { bubbles: true }));
        link.click();
    }"""
    page.get_by_role("link", name="mutex/table/orders").evaluate(type_and_click)
    expect(page.get_by_role("heading", level=1)).to_have_text("mutex/table/orders")
    page.wait_for_timeout(300)  # the filter would be applied by now
    assert urlsplit(page.url).query == "key=orders"


def test_skipping_to_the_content_keeps_the_open_folds(cli: Cli, page: Page) -> None:
    deadlock(cli.k)
    page.goto(serve(cli).page("/etl/mutex/orders"))
    page.get_by_text("More remedies").click()
    page.get_by_role("link", name="Skip to the content").press("Enter")
    expect(page.get_by_role("main")).to_be_focused()

    queue(cli.k, "mutex/orders", "latecomer")
    expect(page.get_by_role("main")).to_contain_text("latecomer")  # so the page was rendered again
    expect(page.locator("details.rest")).to_have_attribute("open", "")


def test_back_and_forward_show_the_page_of_their_address(cli: Cli, page: Page) -> None:
    cli.k.mutex("m").define()
    page.goto(serve(cli).page("/etl"))
    heading = page.get_by_role("heading", level=1)
    page.get_by_role("link", name="Skip to the content").press("Enter")
    page.get_by_role("link", name="mutex/m").click()
    expect(heading).to_have_text("mutex/m")
    page.go_back()
    expect(heading).to_have_text("Namespace etl")
    page.go_forward()
    expect(heading).to_have_text("mutex/m")


def test_a_reloaded_page_keeps_its_scroll_position(cli: Cli, page: Page, faults: list[str]) -> None:
    for number in range(60):
        cli.k.mutex(f"m{number}").define()
    page.goto(serve(cli).page("/etl"))
    page.get_by_role("link", name="mutex/m59").scroll_into_view_if_needed()
    before = page.evaluate("scrollY")
    assert before > 0
    page.reload()
    page.wait_for_function("before => scrollY === before", arg=before)
    faults.clear()  # browsers report that a page without the secret was refused at first


def test_tabs_that_were_opened_in_the_background_leave_connections_for_others(
    cli: Cli, context: BrowserContext, page: Page, faults: list[str]
) -> None:
    """Browsers have six connections to a server, for all tabs together."""
    cli.k.mutex("orders").define()
    served = serve(cli)
    page.goto(served.page("/etl"))
    for _ in range(8):
        tab = context.new_page()
        tab.add_init_script("Object.defineProperty(document, 'hidden', { get: () => true })")  # here all are visible
        tab.goto(f"{served.origin}/etl/mutex/orders")
        expect(tab).to_have_title("mutex/orders · etl")
    faults.clear()  # browsers report that a page without the secret was refused at first


def test_the_page_says_when_redis_is_away_and_goes_on_when_it_is_back(
    cli: Cli, page: Page, fresh_server: FreshServer
) -> None:
    server = fresh_server()
    served = serve(cli, KONDUCTOR_REDIS_URL=server.url)
    assert cli("semaphore", "create", "load", "--permits=2", KONDUCTOR_REDIS_URL=server.url).code == 0
    with server.client() as client:
        client.save()  # if it were made anew, its page could be opened before the feed knows it
    for path, shown in (("/etl", "0 of 2 in use"), ("/etl/semaphore/load", "0 of 2 in use"), ("/", "1 object")):
        page.goto(served.page(path))
        expect(page.get_by_text(shown).first).to_be_visible()
        server.kill()
        expect(page.get_by_role("alert")).to_contain_text("No connection to Redis since")
        expect(page.get_by_text(shown).first).to_be_visible()
        server.start()
        expect(page.get_by_role("alert")).to_have_count(0)
        expect(page.get_by_text(shown).first).to_be_visible()


def test_nothing_is_called_absent_before_all_objects_were_read(
    cli: Cli, page: Page, faults: list[str], valkey_server: Server
) -> None:
    with Konductor(valkey_server.url, namespace="web") as web:
        # Each pipeline is a round trip, and the one with m99 comes after 70 others.
        names = [*(f"a{number}" for number in range(70 * MAX_PIPELINE_STEPS)), "m99"]
        definitions = [Definition(ObjectRef(Kind.MUTEX, "web", name), MutexSpec()) for name in names]
        web.driver.run(define_all(definitions, "cli"))
        web.mutex("m99").lock(holder="worker")
    with Proxy(valkey_server) as proxy:
        served = serve(cli, KONDUCTOR_REDIS_URL=proxy.url)
        proxy.delay(0.5)
        page.goto(served.page("/web"))
        expect(page.get_by_text("Reading the objects")).to_be_visible()
        expect(page.get_by_text("Nothing so far.")).to_be_visible()
        page.goto(served.page("/web/mutex/m99"))
        expect(page.get_by_role("rowheader", name="worker")).to_be_visible()
        page.goto(served.page("/web/holder?name=worker"))
        expect(page.get_by_role("main")).to_contain_text("not found yet")
        proxy.heal()
        expect(page.get_by_role("rowheader", name="mutex/m99")).to_be_visible()
    faults.clear()  # browsers report the status of the page that was not found yet


def test_an_open_page_says_when_koncli_has_ended_and_follows_the_next_one(
    cli: Cli, context: BrowserContext, page: Page, faults: list[str]
) -> None:
    port = free_port()
    first = serve(cli, port=port)
    page.goto(first.page("/etl"))
    expect(page.get_by_text("Nothing waits.")).to_be_visible()
    assert first.process.end(signal.SIGINT).code == 0
    expect(page.locator("#notice")).to_contain_text("koncli ui does not answer")

    second = serve(cli, port=port)
    expect(page.locator("#notice")).to_contain_text("open its address again")
    context.new_page().goto(second.address)
    expect(page.locator("#notice")).to_be_empty()
    cli.k.mutex("orders").define()
    expect(page.get_by_role("link", name="mutex/orders")).to_be_visible()
    faults.clear()  # browsers report the connections that failed


def test_an_open_page_says_that_it_is_old_while_koncli_is_suspended(cli: Cli, page: Page) -> None:
    served = serve(cli)
    page.clock.install()
    page.goto(served.page("/etl"))
    cli.k.mutex("orders").define()
    expect(page.get_by_role("link", name="mutex/orders")).to_be_visible()

    def is_old_later() -> bool:
        page.clock.fast_forward(20_000)
        return "koncli ui does not answer" in page.locator("#notice").inner_text()

    served.process.process.send_signal(signal.SIGSTOP)
    try:
        until(is_old_later, "the page says so")  # an event may have been on its way
    finally:
        served.process.process.send_signal(signal.SIGCONT)
    cli.k.mutex("orders").delete()
    expect(page.locator("#notice")).to_be_empty()
