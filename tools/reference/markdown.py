"""Parts of generated pages."""

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

__all__ = ["code", "page", "table"]


def page(title: str, source: str, blocks: Iterable[str]) -> str:
    """Return a page with a note on its source."""
    head = f"<!-- Made by `make generate` from {source}. Do not edit. -->"
    return "\n\n".join([head, f"# {title}", *filter(None, blocks)]) + "\n"


def table(headers: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table, or nothing without rows."""
    lines = [f"| {' | '.join(map(_cell, row))} |" for row in rows]
    return "\n".join([f"| {' | '.join(headers)} |", "|" + "---|" * len(headers), *lines]) if lines else ""


def code(text: object) -> str:
    """Return a value in backquotes, or nothing for an empty text."""
    return f"`{text}`" if text != "" else ""


def _cell(text: str) -> str:
    """Return text on one line. Outside backquotes, `<name>` would be taken for HTML."""
    parts = re.split(r"(`[^`]*`)", " ".join(text.split()))
    return "".join(part if part.startswith("`") else part.replace("<", "&lt;") for part in parts).replace("|", r"\|")
