"""Every page can be read and used by everybody: with a keyboard, a screen reader, on a phone, in light and dark."""

from itertools import product
from typing import TYPE_CHECKING, Any, Final, Literal

import pytest
from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import expect

from tests.ui import night
from tests.ui.serving import deadlock, serve

if TYPE_CHECKING:
    from playwright.sync_api import BrowserContext, Locator, Page

    from tests.cli.running import Cli

pytestmark = pytest.mark.extended

SCHEMES: Final[tuple[Literal["light", "dark"], ...]] = ("light", "dark")
WIDTHS: Final = (1280, 800, 360)
LOOKS: Final = ("color-contrast", "link-in-text-block", "scrollable-region-focusable", "target-size")
"""Rules about what a width or a colour scheme can change."""


def violations(page: Page, *rules: str) -> list[Any]:
    """Return what the accessibility checker finds on the page as it is, by all rules or by these."""
    options = {"resultTypes": ["violations"], **({"runOnly": rules} if rules else {})}
    found = page.evaluate("async options => (await axe.run(options)).violations", options)
    return [(each["id"], each["impact"], [node["html"] for node in each["nodes"]][:3]) for each in found]


@pytest.mark.parametrize("group", [0, 1])  # two tests, as what waits that night waits for a minute
def test_the_accessibility_checker_finds_nothing_on_any_page(
    cli: Cli, page: Page, faults: list[str], group: int
) -> None:
    night.build(cli.k)
    served = serve(cli)
    for path in list(night.PAGES.values())[group::2]:
        page.goto(served.page(path))
        page.evaluate(AXE_SCRIPT)
        for number, (scheme, width) in enumerate(product(SCHEMES, WIDTHS)):
            page.emulate_media(color_scheme=scheme)
            page.set_viewport_size({"width": width, "height": 900})
            assert violations(page, *(LOOKS if number else ())) == [], (path, scheme, width)
            assert page.evaluate("document.documentElement.scrollWidth") <= width, path
    faults.clear()  # browsers report the status of the page that explains an error


def test_the_keyboard_leads_from_a_deadlock_to_the_command_that_resolves_it(
    cli: Cli, context: BrowserContext, page: Page
) -> None:
    deadlock(cli.k)
    served = serve(cli)
    context.grant_permissions(["clipboard-read", "clipboard-write"], origin=served.origin)
    page.goto(served.page("/etl"))

    def tab_to(target: Locator) -> None:
        expect(target).to_be_visible()
        for _ in range(30):
            page.keyboard.press("Tab")
            if target.evaluate("element => element === document.activeElement"):
                return
        pytest.fail("the tabulator does not reach it")

    tab_to(page.get_by_role("link", name="Skip to the content"))
    page.keyboard.press("Enter")
    tab_to(page.locator(".cause .more").first)
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", level=1)).to_contain_text("mutex/")
    expect(page.get_by_role("main")).to_be_focused()
    tab_to(page.get_by_text("More remedies"))
    page.keyboard.press("Enter")
    tab_to(page.get_by_role("button", name="Copy").first)
    page.keyboard.press("Enter")
    expect(page.locator("#notice")).to_have_text("Copied")
    assert "force-release" in page.evaluate("navigator.clipboard.readText()")
