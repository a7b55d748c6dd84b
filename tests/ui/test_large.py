"""A namespace with thousands of objects: the page stays usable, and costs Redis next to nothing."""

from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from koncli.ui.feeds import REST
from koncli.ui.namespaces import FOLLOWED
from konductor_core import Konductor
from tests.ui.pages import commands
from tests.ui.serving import crowd, deadlock, serve

if TYPE_CHECKING:
    from playwright.sync_api import BrowserContext, Page

    from tests.cli.running import Cli
    from tests.support.servers import Server

pytestmark = pytest.mark.extended


def test_two_thousand_objects_can_be_searched_and_cost_redis_few_commands(
    cli: Cli, context: BrowserContext, page: Page, valkey_server: Server
) -> None:
    crowd(cli.k)
    served = serve(cli)
    page.goto(served.page("/etl"))
    expect(page.get_by_role("search")).to_contain_text("2000 of 2000")
    expect(page.locator(".cause").first).to_contain_text("Blocks waiter-")
    expect(page.locator("tbody tr:not(.cause *)")).to_have_count(100)
    page.get_by_label("Name or holder").fill("waiter-499")
    expect(page.locator("tbody tr th:not(.cause *)")).to_have_text(["mutex/m0990"])

    for path in ("/etl/mutex/m0000", "/etl/pipeline"):
        context.new_page().goto(served.page(path))
    with valkey_server.client() as client:
        began, before = commands(client)
        # Nothing happens, and that is what is counted. The commands come in rounds, so a rate needs several.
        page.wait_for_timeout(3 * REST * 1000)
        ended, after = commands(client)
    assert (after - before) / (ended - began) < 5


def test_the_users_own_namespace_is_followed_among_many(cli: Cli, page: Page, valkey_server: Server) -> None:
    for number in range(FOLLOWED):
        with Konductor(valkey_server.url, namespace=f"a{number}") as other:
            other.mutex("orders").define()
    deadlock(cli.k)
    page.goto(serve(cli).page("/"))
    expect(page.locator("section").first).to_contain_text("deadlock: merge-")
