"""Links between the pages lead somewhere."""

from __future__ import annotations

import re

import pytest

from tests.docs.blocks import PAGES, ROOT
from tests.docs.headings import FENCED, anchors

_LINK = re.compile(r"\[[^\]]*\]\(([^)\s]+)\)")


@pytest.mark.parametrize("page", [*PAGES, "docs/cli.md", "CHANGELOG.md"])
def test_every_relative_link_leads_to_a_file_and_heading_that_exist(page: str) -> None:
    here = ROOT / page
    for link in _LINK.findall(FENCED.sub("", here.read_text(encoding="utf-8"))):
        if "://" in link:
            continue
        path, _, anchor = link.partition("#")
        target = (here.parent / path).resolve() if path else here
        assert target.exists(), f"{page}: {link}"
        assert not anchor or anchor in anchors(target), f"{page}: {link}"


def test_the_readme_leads_to_every_page() -> None:
    linked = set(_LINK.findall((ROOT / "README.md").read_text(encoding="utf-8")))
    assert {f"docs/{page.name}" for page in (ROOT / "docs").glob("*.md")} <= linked
