"""The timeline of leases on an object's page."""

from typing import TYPE_CHECKING

from tests.ui.serving import expect, serve

if TYPE_CHECKING:
    from playwright.sync_api import Page

    from tests.cli.running import Cli


def test_each_slot_has_a_lane_that_follows_its_leases(cli: Cli, page: Page) -> None:
    cli.ok("semaphore", "create", "dbs", "--slots", "a,b")
    for holder in ("first", "second"):
        cli.k.semaphore("dbs").acquire(holder=holder)
    page.goto(serve(cli).page("/etl/semaphore/dbs"))
    expect(page.locator(".lanes tbody th")).to_have_text(["a", "b"])
    cli.k.semaphore("dbs").force_release("second")
    expect(page.locator(".lanes tbody tr").last.locator("rect.failed")).to_have_count(1)
    page.get_by_role("link", name="last 1h").click()
    expect(page.get_by_role("link", name="last 1h")).to_have_attribute("aria-current", "true")
    expect(page.locator("table.leases")).to_contain_text("force-released")


def test_a_key_that_is_gone_keeps_its_lane(cli: Cli, page: Page) -> None:
    cli.k.mutex("table").define(keyed=True)
    for key in ("customers", "orders"):
        cli.k.mutex("table", key=key).lock(holder="load")
    cli.k.mutex("table", key="orders").delete()
    page.goto(serve(cli).page("/etl/mutex/table"))
    expect(page.locator(".lanes tbody th")).to_have_text(["customers", "orders"])
    expect(page.locator("table.leases tbody tr").last).to_contain_text("still held")
