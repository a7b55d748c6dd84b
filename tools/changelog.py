"""Read CHANGELOG.md. `python -m tools.changelog 1.2.3` prints the notes of a release, for its page."""

import re
import sys
from pathlib import Path
from typing import Final

__all__ = ["PAGE", "dated", "notes"]

PAGE: Final = Path(__file__).resolve().parent.parent / "CHANGELOG.md"
UNRELEASED: Final = "Unreleased"


def notes(text: str, version: str = UNRELEASED) -> str:
    """Return what a section says, without its heading. Raises `ValueError` if there is no such section."""
    found = re.search(rf"^## \[{re.escape(version)}\].*\n((?:(?!## ).*\n?)*)", text, re.MULTILINE)
    if found is None:
        raise ValueError(f"CHANGELOG.md has no section [{version}]")
    return found[1].strip()


def dated(text: str, version: str, day: str) -> str:
    """Return the changelog with the unreleased changes under a version and its day, like 2026-12-24."""
    heading = f"## [{UNRELEASED}]\n"
    return text.replace(heading, f"{heading}\n## [{version}] - {day}\n", 1)


if __name__ == "__main__":
    print(notes(PAGE.read_text(encoding="utf-8"), sys.argv[1]))
