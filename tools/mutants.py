"""`make mutants`: run mutmut as `[tool.mutmut]` in pyproject.toml says, show the survivors, and judge each folder."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from collections import defaultdict
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[1]
COPY: Final = ROOT / "build" / "mutants"
"""Where mutmut runs. It derives the name of a module from its path, so each package lies at the top there."""
PACKAGES: Final = ("koncli", "konductor_core", "sidecar/konductor_sidecar", "webhook/konductor_webhook")
COPIED: Final = (*PACKAGES, "lua", "deploy", "docs", "examples", "tests", "tools")
MUTMUT: Final = Path(sys.executable).with_name("mutmut")
LEAST_SHARE: Final = 0.9
"""The share of a folder's mutants that the tests must kill."""
KILLED: Final = frozenset({"killed", "timeout"})


def mutmut(*arguments: str) -> str:
    """Return what mutmut prints, or exit with it if it fails."""
    done = subprocess.run([MUTMUT, *arguments], cwd=COPY, capture_output=True, text=True, check=False)  # noqa: S603
    if done.returncode:
        sys.exit(f"{done.stdout[-5_000:]}{done.stderr}mutmut {arguments[0]} has failed")
    return done.stdout


def copy_sources() -> None:
    """Make `COPY` anew."""
    shutil.rmtree(COPY, ignore_errors=True)  # earlier results do not know the present tests
    for folder in COPIED:
        shutil.copytree(ROOT / folder, COPY / Path(folder).name, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", COPY)


def main(pattern: str = "*") -> int:
    """Test the mutants whose names match; return 1 if too many survive."""
    copy_sources()
    print("testing mutants; all of them can take hours", flush=True)
    mutmut("run", pattern)
    outcomes: defaultdict[str, list[bool]] = defaultdict(list)
    for name, outcome in re.findall(r"(?m)^ +(\S+): (.+)$", mutmut("results", "--all=true")):
        if fnmatchcase(name, pattern):
            outcomes[name.rsplit(".", 2)[0].replace(".", "/")].append(outcome in KILLED)
            if outcome not in KILLED:
                print(mutmut("show", name))
    for folder, kills in outcomes.items():
        print(f"{folder}: {sum(kills)} of {len(kills)} mutants killed, {sum(kills) / len(kills):.1%}")
    if not outcomes or any(sum(kills) < LEAST_SHARE * len(kills) for kills in outcomes.values()):
        print(f"the tests must kill {LEAST_SHARE:.0%} in each folder: add tests for the mutants above", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
