"""Fixtures of the tests in a real browser.

cli       koncli on the Valkey of the wheel, as in tests/cli
local     runs of `koncli local`, as in tests/local
context   a browser session of its own, whose pages must cause no error and no request to another machine
page      a page of it
faults    the errors so far: a test removes those that it expects
"""

import os
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import pytest

from tests.cli.conftest import cli
from tests.local.conftest import local, mark
from tests.support import needs

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import Browser, BrowserContext, Page

__all__ = ["cli", "local", "mark"]

PATIENCE_MS = 30_000
"""Milliseconds after which something that should appear within a second counts as never: the machine may be busy."""


@pytest.fixture(scope="package")
def chromium() -> Iterator[Browser]:
    """Yield one browser for these tests. It ends with them: asyncio does not run in the thread that drives it."""
    from playwright.sync_api import expect, sync_playwright

    program = needs.program("chromium")
    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(
            executable_path=program, args=["--no-sandbox"] if os.getuid() == 0 else [], timeout=PATIENCE_MS
        )


@pytest.fixture
def faults() -> Iterator[list[str]]:
    found: list[str] = []
    yield found
    assert not found


@pytest.fixture
def context(chromium: Browser, faults: list[str]) -> Iterator[BrowserContext]:
    def requested(address: str) -> None:
        if urlsplit(address).hostname != "127.0.0.1":
            faults.append(f"request to {address}")

    made = chromium.new_context(viewport={"width": 1280, "height": 900})
    made.set_default_timeout(PATIENCE_MS)
    made.on("console", lambda said: faults.append(said.text) if said.type in {"error", "warning"} else None)
    made.on("weberror", lambda error: faults.append(str(error.error)))
    made.on("request", lambda request: requested(request.url))
    yield made
    made.close()


@pytest.fixture
def page(context: BrowserContext) -> Page:
    return context.new_page()
