"""Reads the tables of the pages, and the texts with which tests compare them."""

import re

from tests.docs.blocks import ROOT

REDIS = (ROOT / "docs/redis.md").read_text(encoding="utf-8")
LUA = "\n".join(path.read_text(encoding="utf-8") for path in sorted((ROOT / "lua").rglob("*.lua")))


def rows(text: str, heading: str) -> list[list[str]]:
    """Return the cells of every table row of a section, without headers."""
    section = text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    found = [re.split(r"(?<!\\) \| ", line.strip("| ")) for line in section.splitlines() if line.startswith("| `")]
    assert found, f"no table below {heading}"
    return found


def words(cell: str) -> list[str]:
    """Return what stands in backquotes."""
    return re.findall(r"`([^`]+)`", cell)
