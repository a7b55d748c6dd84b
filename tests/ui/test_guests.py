"""The pages of a shared namespace."""

from __future__ import annotations

from typing import TYPE_CHECKING

from koncli.ui.links import holder_url, url
from tests.ui.serving import expect, queue, serve

if TYPE_CHECKING:
    from playwright.sync_api import Page

    from tests.cli.running import Cli


def test_a_guests_name_is_never_an_object() -> None:
    assert url("etl", "@team-a/gate/0123456789") == holder_url("etl", "@team-a/gate/0123456789")


def test_an_object_shows_its_namespaces_and_each_guest_has_a_page_and_a_timeline(cli: Cli, page: Page) -> None:
    cli.k.semaphore("db").define(4, max_per_namespace=1)
    queue(cli.k, "semaphore/db", "@team-a/load", "@team-b/load", pod="load")
    queue(cli.k, "semaphore/db", "@team-a/next", pod="next")
    served = serve(cli)
    page.goto(served.page("/etl/semaphore/db"))
    rows = page.get_by_role("region", name="Namespaces").locator("tbody tr")
    expect(rows.locator("th, td")).to_have_text(["team-a", "1 of 1", "1", "team-b", "1 of 1", "0"])
    expect(page.get_by_role("region", name="Details")).to_contain_text("1 per namespace")
    page.goto(served.page("/etl/pipeline"))
    page.locator(f'a[href="{holder_url("etl", "@team-b/load")}"]').last.click()
    expect(page.locator("h1")).to_have_text("@team-b/load")
    expect(page.locator("main")).not_to_contain_text("@team-a/load")
