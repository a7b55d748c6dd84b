"""Layout of tables for a screen: a narrow screen drops columns, a low one rows. Pure text."""

from __future__ import annotations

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

NARROWEST = 16
"""Least width of a name; narrower screens drop other columns first."""

CONTINUED = " \\"

HEADER, DIM, ALERT = "bold", "dim", "bold red"


@dataclass(frozen=True, slots=True)
class Span:
    """Text in one style; a style is a word or two that rich understands."""

    text: str
    style: str = ""


Line = tuple[Span, ...]


@dataclass(frozen=True, slots=True)
class Column:
    """One column. A narrow screen drops the highest `drop` first, and 0 never; a `flexible` column may be cut."""

    header: str
    drop: int = 0
    flexible: bool = False


@dataclass(frozen=True, slots=True)
class Section:
    """A table. `total` counts all rows, also those that are not listed; `rest` is the word for hidden ones.

    A table that `wraps` has a label and a text in each row. The text is never cut, because it may be a command.
    """

    columns: tuple[Column, ...]
    rows: Sequence[Sequence[Span]]
    total: int
    rest: str = "more"
    wraps: bool = False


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
    """Return the columns to show with their widths. `natural` are their full widths, `room` is the screen's."""
    wanted = dict(enumerate(natural))

    def total(least: int) -> int:
        sizes = (min(wish, least) if columns[i].flexible else wish for i, wish in wanted.items())
        return sum(sizes) + GAP * (len(wanted) - 1)

    while total(NARROWEST) > room:
        droppable = [i for i in wanted if columns[i].drop]
        if not droppable:
            break
        del wanted[max(droppable, key=lambda i: columns[i].drop)]
    flexible = [i for i in wanted if columns[i].flexible]
    while flexible and total(room) > room and max(wanted[i] for i in flexible) > 1:
        widest = max(flexible, key=lambda i: wanted[i])
        wanted[widest] -= 1
    return wanted


def share(needs: Sequence[int], room: int) -> list[int]:
    """Divide `room` rows fairly, so that one long table does not hide the others."""
    given = [0] * len(needs)
    while room > 0:
        open_ = [i for i, need in enumerate(needs) if given[i] < need]
        if not open_:
            break
        part = max(1, room // len(open_))
        for i in open_:
            more = min(part, needs[i] - given[i], room)
            given[i] += more
            room -= more
    return given


def _table(section: Section, room: int, rows: int) -> list[Line]:
    """Return the headers and at most `rows` lines; the last one counts the hidden rows."""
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
    lines = [line([Span(column.header, HEADER) for column in section.columns]), *(line(row) for row in shown)]
    if len(shown) < section.total and rows > 0:
        lines.append((Span(cut(f"… {section.total - len(shown)} {section.rest}", room), DIM),))
    return lines


def _wrapped(section: Section, room: int) -> Section:
    """Continue long texts in further rows."""
    labels = [section.columns[0].header, *(label.text for label, _ in section.rows)]
    columns = max(NARROWEST, room - max(map(width, labels)) - GAP - len(CONTINUED))
    rows = []
    for label, cell in section.rows:
        lines = _lines_of(cell.text, columns)
        rows += [(Span("") if number else label, Span(line, cell.style)) for number, line in enumerate(lines)]
    return replace(section, rows=rows, total=len(rows))


def _lines_of(text: str, columns: int) -> list[str]:
    """Wrap a text. The lines of a command end as a shell needs them."""
    lines = textwrap.wrap(text, columns, break_on_hyphens=False)
    if not text.startswith(("kubectl ", "koncli ")):
        return lines
    if max(map(len, text.split())) > columns:  # a shell would take the parts of that word for two arguments
        return textwrap.wrap("koncli explain prints this command; the screen is too narrow", columns)
    return [*(line + CONTINUED for line in lines[:-1]), lines[-1]]


def _needs(section: Section) -> int:
    return len(section.rows) + (len(section.rows) < section.total)


def page(head: Sequence[Line], sections: Sequence[Section], room: int, height: int | None) -> list[Line]:
    """Return the lines of the screen, at most `height`; None means all."""
    lines = [_cut_line(line, room) for line in head]
    kept = [_wrapped(section, room) if section.wraps and height is not None else section for section in sections]
    if height is None:
        parts = [_needs(section) for section in kept]
    else:
        while kept and len(lines) + 3 * len(kept) > height:  # a blank line, the headers and one row each
            kept.pop()
        parts = share([_needs(section) for section in kept], height - len(lines) - 2 * len(kept))
    for section, part in zip(kept, parts, strict=True):
        is_unbounded = section.wraps and height is None  # plain text has no edge
        lines += [(), *_table(section, sys.maxsize if is_unbounded else room, part)]
    return lines if height is None else lines[:height]


def _cut_line(line: Line, room: int) -> Line:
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
