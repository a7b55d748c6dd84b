"""The list of entries as a file: one line for each subject, `subject: item item …`."""

from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["FILE", "ROOT", "Entry", "as_text"]

Entry = tuple[str, str]

ROOT: Final = Path(__file__).resolve().parents[2]
FILE: Final = "tests/releases/surface.txt"
_HEAD: Final = """\
# What users may rely on. `make generate` writes this list from the code; see tools/surface/.
# An entry that goes may break users' programs, so it needs an upgrade step in CHANGELOG.md.
"""


def as_text(entries: Iterable[Entry]) -> str:
    """Return the content of the file for these entries."""
    subjects = groupby(sorted(entries), itemgetter(0))
    return _HEAD + "".join(f"{subject}: {' '.join(item for _, item in found)}\n" for subject, found in subjects)
