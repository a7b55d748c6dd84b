"""The results as Markdown, for the terminal and for docs/performance.md."""

from __future__ import annotations

import os
import platform
import re
from importlib import metadata
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tests.support.servers import version

if TYPE_CHECKING:
    from benchmarks.figures import Line
    from benchmarks.harness import Options

__all__ = ["heading", "insert", "load", "table"]

PACKAGES: Final = ("redis", "hiredis", "python-redis-lock", "redis-semaphore-eval")
PAGE: Final = Path(__file__).parent.parent / "docs/performance.md"
_HEAD: Final = ("| what | median | 10 to 90 % | target | |", "|---|---:|---|---|---|")


def _processor() -> str:
    try:
        rows = Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
        return next(row.split(":", 1)[1].strip() for row in rows if row.startswith("model name"))
    except OSError, StopIteration:
        return platform.machine()


def load() -> str:
    """Return the machine and how busy it is with other work, as a benchmark says it next to its figures."""
    return f"{os.cpu_count()} cores, {_processor()}, load {os.getloadavg()[0]:.1f} when the run began."


def heading(options: Options) -> str:
    """Return the Markdown before the results: what they depend on."""
    lines = (
        f"{os.cpu_count()} cores, {_processor()}, load {os.getloadavg()[0]:.1f} when the run began",
        f"{options.server} {version(options.server)} over {'loopback TCP' if options.tcp else 'a unix socket'}",
        f"Python {platform.python_version()}, " + ", ".join(f"{name} {metadata.version(name)}" for name in PACKAGES),
        f"{'quick' if options.quick else 'full'} run{', under SCHED_RR' if options.realtime else ''}",
    )
    return "\n".join(f"- {line}" for line in lines)


def _number(value: float) -> str:
    if isinstance(value, int) or value == 0 or abs(value) >= 100:  # an int is a count
        return f"{value:,.0f}"
    return f"{value:.2f}" if abs(value) >= 1 else f"{value:.3f}"


def table(lines: list[Line]) -> str:
    """Return the results of one benchmark as a Markdown table."""
    rows = [*_HEAD]
    for each in lines:
        spread = f"{_number(each.spread[0])} to {_number(each.spread[1])}" if each.spread else ""
        unit = f" {each.unit}" if each.unit else ""
        rows.append(f"| {each.what} | {_number(each.value)}{unit} | {spread} | {each.target or ''} | {each.verdict} |")
    return "\n".join(rows)


def _without_target(row: str) -> str:
    return row.rsplit("|", 3)[0] + "|"


def _with_main_figures(content: str, name: str, text: str) -> str:
    """Update the rows of a page whose first cell ends with the comment of this name."""
    measured = {row.split("|")[1]: _without_target(row) for row in text.splitlines() if row.startswith("|")}
    marked_row = rf"(?<=<!-- {re.escape(name)} --> )\|(?P<what>[^|]*)\|.*"
    return re.sub(marked_row, lambda row: measured.get(row["what"], row[0]), content)


def insert(name: str, text: str, page: Path = PAGE) -> None:
    """Replace the part of a page between the comments of this name, if it has them.

    Of a `table`, the page gets the rows that it has already, and neither targets nor verdicts. So comparisons
    with an earlier release stay in the terminal. A row may also stand among the page's main figures.
    """
    content = _with_main_figures(page.read_text(encoding="utf-8"), name, text)
    before, begin, rest = content.partition(f"<!-- {name} -->\n")
    former, end, after = rest.partition("<!-- end -->")
    if _HEAD[0] in text:
        chosen = {row.split("|")[1] for row in former.splitlines() if row.startswith("|")}
        if chosen:
            chosen |= {row.split("|")[1] for row in _HEAD}
        kept = [row for row in text.splitlines() if not row.startswith("|") or row.split("|")[1] in chosen]
        text = "\n".join(_without_target(row) if row.startswith("|") else row for row in kept).strip()
    if end:
        page.write_text(f"{before}{begin}\n{text}\n\n{end}{after}", encoding="utf-8")
