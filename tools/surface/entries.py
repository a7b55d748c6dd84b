"""The list of entries as a file: one line for each subject, `subject: item item …`."""

from __future__ import annotations

from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["FILE", "ROOT", "Entry", "as_text", "listed"]

Entry = tuple[str, str]

ROOT: Final = Path(__file__).resolve().parents[2]
FILE: Final = "tests/releases/surface.txt"
_HEAD: Final = """\
# What users may rely on. `make generate` adds to this list, and test_surface.py fails if an entry has gone.
# Remove an entry by hand only if no release has had it. See tools/surface/.
"""


def listed() -> set[Entry]:
    """Return the entries of the file."""
    lines = [line for line in (ROOT / FILE).read_text(encoding="utf-8").splitlines() if not line.startswith("#")]
    return {(subject, item) for subject, _, items in (line.partition(": ") for line in lines) for item in items.split()}


def as_text(entries: Iterable[Entry]) -> str:
    """Return the content of the file for these entries."""
    subjects = groupby(sorted(entries), itemgetter(0))
    return _HEAD + "".join(f"{subject}: {' '.join(item for _, item in found)}\n" for subject, found in subjects)
