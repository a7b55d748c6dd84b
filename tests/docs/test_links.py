"""Links between the pages lead somewhere."""

import re
from typing import TYPE_CHECKING

from tests.docs.blocks import PAGES, ROOT
from tests.docs.headings import FENCED, anchors

if TYPE_CHECKING:
    from pathlib import Path

_LINK = re.compile(r"\[[^\]]*\]\(([^)\s]+)\)")


def leads_somewhere(page: Path, link: str) -> bool:
    path, _, anchor = link.partition("#")
    target = (page.parent / path).resolve() if path else page
    return target.exists() and (not anchor or anchor in anchors(target))


def test_every_relative_link_leads_to_a_file_and_heading_that_exist() -> None:
    broken = []
    for page in (*PAGES, "docs/cli.md", "CHANGELOG.md"):
        links = _LINK.findall(FENCED.sub("", (ROOT / page).read_text(encoding="utf-8")))
        broken += [f"{page}: {link}" for link in links if "://" not in link and not leads_somewhere(ROOT / page, link)]
    assert broken == []


def test_the_readme_leads_to_every_page() -> None:
    linked = set(_LINK.findall((ROOT / "README.md").read_text(encoding="utf-8")))
    assert {f"docs/{page.name}" for page in (ROOT / "docs").glob("*.md")} <= linked
