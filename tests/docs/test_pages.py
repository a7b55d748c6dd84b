"""Every command and every Python example on a page works as the page shows it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.docs.blocks import PAGES, blocks
from tests.support import needs

if TYPE_CHECKING:
    from tests.docs.conftest import Runner

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("page", PAGES)
def test_what_a_page_shows_is_what_happens(page: str, pages: Runner) -> None:
    needs.programs_of("\n".join(block.text for block in blocks(page) if block.language == "console"))
    pages.run(page)
