"""The results as Markdown, for the terminal and for docs/performance.md.

A benchmark updates three kinds of places on the page, which are marked with its name:

    <!-- NAME --> to <!-- end -->             its machine, and those rows of its table that stand there
    | ... <!-- NAME --> | what | ... |        one row of its table, among the main figures
    | ... | <!-- NAME: machine --> ... |      the machine of those main figures

"Load" is the machine's load average. A benchmark on a cluster notes it just after the images were built and the cluster
was started.
"""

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


def _without_targets(text: str) -> str:
    """Remove the columns of target and verdict, if the text has a `table`."""
    if _HEAD[0] not in text:
        return text
    return "\n".join(row.rsplit("|", 3)[0] + "|" if row.startswith("|") else row for row in text.splitlines())


def _table_rows(text: str) -> list[str]:
    return [row for row in text.splitlines() if row.startswith("|")]


def _label(row: str, label_columns: tuple[int, ...]) -> tuple[str, ...]:
    cells = row.split("|")[1:]
    return tuple(cells[column] for column in label_columns)


def _with_main_figures(content: str, name: str, text: str) -> str:
    """Update the rows and the machine that have the comment of this name. The machine is the text's first line."""
    measured = {row.split("|")[1]: row for row in _table_rows(text)}
    marked_row = rf"(?<=<!-- {re.escape(name)} --> )\|(?P<what>[^|]*)\|.*"
    content = re.sub(marked_row, lambda row: measured.get(row["what"], row[0]), content)
    machine = text.partition("\n")[0]
    marked_machine = rf"(?<=<!-- {re.escape(name)}: machine --> )[^|]*"
    return re.sub(marked_machine, lambda _: f"{machine} ", content)


def _with_chosen_rows(text: str, former: str, label_columns: tuple[int, ...]) -> str:
    """Return the text without those rows of its table that the former text lacks."""
    chosen_labels = {_label(row, label_columns) for row in _table_rows(former)}
    body = _table_rows(text)[len(_HEAD) :]
    omitted_rows = {row for row in body if _label(row, label_columns) not in chosen_labels}
    return "\n".join(row for row in text.splitlines() if row not in omitted_rows)


def insert(name: str, text: str, page: Path = PAGE, *, label_columns: tuple[int, ...] = (0,)) -> None:
    """Update the places of a page that are marked with this name, if it has any.

    Of a table, the page gets the rows that it has already, and neither targets nor verdicts. So comparisons with an
    earlier release stay in the terminal. `label_columns` are the columns that tell the rows apart, counted from 0.
    """
    text = _without_targets(text)
    content = _with_main_figures(page.read_text(encoding="utf-8"), name, text)
    before, begin, rest = content.partition(f"<!-- {name} -->\n")
    former, end, after = rest.partition("<!-- end -->")
    if end:
        content = f"{before}{begin}\n{_with_chosen_rows(text, former, label_columns)}\n\n{end}{after}"
    page.write_text(content, encoding="utf-8")
