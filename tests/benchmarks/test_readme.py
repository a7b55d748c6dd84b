"""The README repeats figures of docs/performance.md, which `--docs` updates without touching the README."""

import re

from benchmarks import report
from tests.docs.blocks import ROOT

FIGURE = re.compile(r"\d[\d,.]* (?:[mµ]?s|[KM]?i?B|%|/s)(?!\w)")
"""A number with its unit, such as `1,451 µs`."""


def table_figures(text: str) -> set[str]:
    """Return the figures in the tables of a text."""
    return {figure for row in text.splitlines() if row.startswith("|") for figure in FIGURE.findall(row)}


def test_each_figure_of_the_readme_is_on_the_page_with_the_same_digits() -> None:
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    section = readme.partition("\n## Performance\n")[2].partition("\n## ")[0]
    repeated = table_figures(section)
    measured = table_figures(report.PAGE.read_text(encoding="utf-8"))
    assert repeated
    assert repeated - measured == set()
