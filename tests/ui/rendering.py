"""The pages of a real Redis, rendered in the test's own process and without a browser."""

import html
import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

from koncli.local.display.page import RunSource
from koncli.ui.feeds import Feeds
from koncli.ui.pages import Pages
from konductor_core.check.pipeline import Pipeline
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.ui.pages import Page
    from konductor_core import Konductor

__all__ = ["rows", "site", "text_of"]


@contextmanager
def site(k: Konductor) -> Iterator[Pages]:
    """Yield the pages of a client's server, once the objects of its namespace were read."""
    source = RunSource(k.settings, Pipeline(), dict, is_embedded=True)
    feeds = Feeds(source.connect, lambda _namespace: None)
    try:
        until(lambda: not feeds.get(k.namespace).is_partial, "all objects were read")
        yield Pages(source, feeds)
    finally:
        feeds.close()


def text_of(page: Page) -> str:
    """Return the words of a page."""
    return " ".join(html.unescape(re.sub(r"<[^>]+>", " ", page.html)).split())


def rows(page: Page) -> list[str]:
    """Return the objects in the table of an overview."""
    return re.findall(r'<tr id="o-([^"]+)"', page.html)
