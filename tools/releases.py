"""The releases that tests and benchmarks run beside the present code. `python -m tools.releases` prints the latest."""

import subprocess
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parent.parent

# The releases without a tag, each with what its stored format has added. Stored data has no version number: a format is
# recognized by its fields, and one object may have parts of several. FIRST wrote format 1, and so on.
FIRST: Final = "1be131b"
SECOND: Final = "76ed8dc"  # keys and windows
THIRD: Final = "83b5bbe"  # participants and guests
FOURTH: Final = "d57fbae"  # 0.2.0: members, holds, slots and pauses
FIFTH: Final = "1a0a83f"  # 0.3.0: installations, hold records and history
SIXTH: Final = "c0dd69f"  # 0.4.0: WaitRecords and bound leases
SEVENTH: Final = "ac4b9be"  # 0.5.0: partial WaitRecords, and selectors in them
EIGHTH: Final = "dbce9f9"  # 0.6.0: outcomes and proofs
NINTH: Final = "3cdd092"  # 0.7.0: the mark of a lease that was renewed by its holder's name
TENTH: Final = "f7c94cb0"  # 0.8.0: more facts about each pod, for `koncli explain` and the web UI
ELEVENTH: Final = "46ebdbc0"  # 0.9.0: the Job or pod of each arrival, lasting keys, and the process of a lease
TWELFTH: Final = "3f1c1dca"  # 0.10.0: `o:bound`, and the session and the ancestors of a script


def releases() -> list[str]:
    """Return the commit or the tag of every release, the oldest first."""
    untagged = [FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH, TWELFTH]
    return [*untagged, *_tags()]


def previous() -> str:
    """Return the latest release: the only one whose programs must work beside the present code."""
    return releases()[-1]


def since(release: str) -> list[str]:
    """Return a release and all later ones."""
    known = releases()
    return known[known.index(release) :]


def _tags() -> list[str]:
    """Return the tags of earlier releases. A tag of HEAD is the present code."""
    if not (ROOT / ".git").exists():  # a source distribution has no history
        return []
    command = ["git", "tag", "--merged", "HEAD", "--no-contains", "HEAD", "--sort=version:refname", "v*"]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout.split()  # noqa: S603


if __name__ == "__main__":
    print(previous())
