"""Lays out the tables of `koncli top` for a screen. A narrow screen drops columns, and a low one rows. Does no I/O.

Widths are counted in the terminal's character cells. `room` is the width, or number of rows, that is available.
"""

import sys
import textwrap
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from koncli.output.formats import pad, width
from konductor_core.errors import one_line

if TYPE_CHECKING:
    from collections.abc import Sequence

GAP = 2
"""Spaces between columns."""

MIN_FLEXIBLE_WIDTH = 16
"""A flexible column is cut below this width only after all droppable columns are gone."""

SHELL_CONTINUATION = " \\"

HEADER, DIM, ALERT = "bold", "dim", "bold red"


@dataclass(frozen=True, slots=True)
class Span:
    """A piece of text in one style of rich, such as "bold red"."""

    text: str
    style: str = ""


Line = tuple[Span, ...]
BLANK_LINE: Line = ()


@dataclass(frozen=True, slots=True)
class Column:
    """One column of a table, and what a narrow screen may do to it."""

    header: str
    drop: int = 0
    """The column with the highest number is dropped first. 0 means never."""
    flexible: bool = False
    """True if the column's texts may be cut."""


@dataclass(frozen=True, slots=True)
class Section:
    """One table of the screen."""

    columns: tuple[Column, ...]
    rows: Sequence[Sequence[Span]]
    total: int
    """The number of all rows, including those that were not read and so are not in `rows`."""
    rest: str = "more"
    """The word in the line that counts the hidden rows, as in "… 12 more"."""
    wraps: bool = False
    """True if each row has a label and a text that continues in further lines. A cut command could not be copied."""


def cut(text: str, columns: int) -> str:
    """Return the text in at most this number of columns, cut with an ellipsis.

    Control characters become visible text: other clients may have written names that Konductor refuses.
    """
    if not text.isprintable():
        text = one_line(text)
    if width(text) <= columns:
        return text
    while text and width(text) > columns - 1:
        text = text[:-1]
    return text + "…" if columns > 0 else ""


def fit(columns: Sequence[Column], natural: Sequence[int], room: int) -> dict[int, int]:
    """Return the width of each column that is shown, by its index. `natural` are the widths without cuts."""
    widths = dict(enumerate(natural))

    def total(max_flexible_width: int) -> int:
        """Return the table's width if no flexible column is wider than `max_flexible_width`."""
        sizes = (min(wish, max_flexible_width) if columns[i].flexible else wish for i, wish in widths.items())
        return sum(sizes) + GAP * (len(widths) - 1)

    # Drop columns until the table would fit with its flexible columns cut.
    while total(MIN_FLEXIBLE_WIDTH) > room:
        droppable = [i for i in widths if columns[i].drop]
        if not droppable:
            break
        del widths[max(droppable, key=lambda i: columns[i].drop)]
    # Then cut the widest flexible column, cell by cell.
    flexible = [i for i in widths if columns[i].flexible]
    while flexible and total(room) > room and max(widths[i] for i in flexible) > 1:
        widest = max(flexible, key=lambda i: widths[i])
        widths[widest] -= 1
    return widths


def share(needs: Sequence[int], room: int) -> list[int]:
    """Return how many of the `room` rows each table gets, so that one long table does not hide the others.

    Each table gets an equal part, and what a short table leaves is divided again: needs of 2, 50 and 50 get 2, 9 and 9
    of 20 rows.
    """
    given = [0] * len(needs)
    while room > 0:
        unsatisfied = [i for i, need in enumerate(needs) if given[i] < need]
        if not unsatisfied:
            break
        part = max(1, room // len(unsatisfied))
        for i in unsatisfied:
            more = min(part, needs[i] - given[i], room)
            given[i] += more
            room -= more
    return given


def _table(section: Section, room: int, rows: int) -> list[Line]:
    """Return the line of headers, and at most `rows` further lines. If rows are hidden, the last line counts them."""
    natural = [
        max(width(column.header), *(width(row[i].text) for row in section.rows), 0)
        for i, column in enumerate(section.columns)
    ]
    sizes = fit(section.columns, natural, room)
    last = max(sizes)

    def line(cells: Sequence[Span]) -> Line:
        spans: list[Span] = []
        for i, size in sizes.items():
            text = cut(cells[i].text, size)
            spans.append(Span(text if i == last else pad(text, size + GAP), cells[i].style))
        return _cut_line(tuple(spans), room)  # for a screen narrower than the fixed columns

    fits = section.total <= rows and len(section.rows) == section.total
    shown = section.rows if fits else section.rows[: max(0, rows - 1)]
    headers = [Span(column.header, HEADER) for column in section.columns]
    lines = [line(headers), *(line(row) for row in shown)]
    if len(shown) < section.total and rows > 0:
        lines.append((Span(cut(f"… {section.total - len(shown)} {section.rest}", room), DIM),))
    return lines


def _wrapped(section: Section, room: int) -> Section:
    """Return the section with each long text continued in further rows, which have no label."""
    labels = [section.columns[0].header, *(label.text for label, _ in section.rows)]
    label_width = max(width(label) for label in labels)
    text_width = max(MIN_FLEXIBLE_WIDTH, room - label_width - GAP - len(SHELL_CONTINUATION))
    rows = []
    for label, cell in section.rows:
        lines = _lines_of(cell.text, text_width)
        rows += [(Span("") if number else label, Span(line, cell.style)) for number, line in enumerate(lines)]
    return replace(section, rows=rows, total=len(rows))


def _lines_of(text: str, columns: int) -> list[str]:
    """Wrap a text. The lines of a command end in a backslash, so that the command can be pasted into a shell."""
    lines = textwrap.wrap(text, columns, break_on_hyphens=False)
    if not text.startswith(("kubectl ", "koncli ")):
        return lines
    if max(map(len, text.split())) > columns:  # a shell would take the parts of that word for two arguments
        return textwrap.wrap("koncli explain prints this command; the screen is too narrow", columns)
    return [*(line + SHELL_CONTINUATION for line in lines[:-1]), lines[-1]]


def _lines_needed(section: Section) -> int:
    """Return the lines that a section would fill below its headers, with the line that counts unread rows."""
    has_unread_rows = len(section.rows) < section.total
    return len(section.rows) + (1 if has_unread_rows else 0)


def page(head: Sequence[Line], sections: Sequence[Section], room: int, height: int | None) -> list[Line]:
    """Return the screen's lines: the `head`, and then the sections, of which a low screen drops the last.

    `height` is None for output that is not a screen, which gets all rows.
    """
    lines = [_cut_line(line, room) for line in head]
    if height is None:
        for section in sections:
            section_room = sys.maxsize if section.wraps else room  # printed output must not cut a command
            lines += [BLANK_LINE, *_table(section, section_room, _lines_needed(section))]
        return lines

    kept = [_wrapped(section, room) if section.wraps else section for section in sections]
    # Drop the last tables until each has room for three lines: a blank one, its headers, and one row.
    while kept and len(lines) + 3 * len(kept) > height:
        kept.pop()
    free_rows = height - len(lines) - 2 * len(kept)
    row_counts = share([_lines_needed(section) for section in kept], free_rows)
    for section, row_count in zip(kept, row_counts, strict=True):
        lines += [BLANK_LINE, *_table(section, room, row_count)]
    return lines[:height]


def _cut_line(line: Line, room: int) -> Line:
    """Return the line cut to the width `room`."""
    spans: list[Span] = []
    for span in line:
        text = cut(span.text, room)
        room -= width(text)
        if text:
            spans.append(Span(text, span.style))
    return tuple(spans)


def plain(lines: Sequence[Line]) -> str:
    """Return the lines as text without styles."""
    return "\n".join("".join(span.text for span in line).rstrip() for line in lines)
