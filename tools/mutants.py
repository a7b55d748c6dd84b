"""`make mutants`: test a seeded sample of the mutants of `[tool.mutmut]` in pyproject.toml, and show the survivors."""

import argparse
import random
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
LEAST_SHARE: Final = 0.8
"""The share of the mutants that the tests must kill. About one in eight is harmless, so no test can kill it."""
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


def generate() -> None:
    """Make the mutants, and let mutmut find the tests of each function."""
    # mutmut has no command for only that. For a name that matches nothing, `run` does both, and then fails.
    # Any other failure comes back in the run that tests the mutants.
    subprocess.run([MUTMUT, "run", "no.such.mutant"], cwd=COPY, capture_output=True, check=False)  # noqa: S603


def results() -> dict[str, str]:
    """Return the outcome of each mutant by its name, such as "survived" or "not checked"."""
    return dict(re.findall(r"(?m)^ +(\S+): (.+)$", mutmut("results", "--all=true")))


def draw(names: list[str], size: int, seed: int) -> list[str]:
    """Return `size` of the names, or all if there are no more. The same names and seed give the same sample."""
    return sorted(random.Random(seed).sample(sorted(names), min(size, len(names))))


def kills_by_folder(outcomes: dict[str, str]) -> dict[str, list[bool]]:
    """Return for each folder whether each of its mutants was killed."""
    folders: defaultdict[str, list[bool]] = defaultdict(list)
    for name, outcome in outcomes.items():
        package = name.rsplit(".", 2)[0]  # a name ends in the module and the function
        folders[package.replace(".", "/")].append(outcome in KILLED)
    return folders


def judged_groups(outcomes: dict[str, str], *, is_sample: bool) -> dict[str, list[bool]]:
    """Return the groups of mutants in each of which the tests must kill `LEAST_SHARE`."""
    if is_sample:  # it may have only three mutants of a folder, so one survivor would fail that folder
        return {"the sample": [outcome in KILLED for outcome in outcomes.values()]}
    return kills_by_folder(outcomes)


def main() -> int:
    """Test the chosen mutants; return 1 if too many survive."""
    parser = argparse.ArgumentParser(prog="python -m tools.mutants", description=__doc__)
    parser.add_argument("pattern", help="the names of the mutants to draw from, such as 'koncli.rerun.*'")
    parser.add_argument("--sample", type=int, required=True, help="test at most this many")
    parser.add_argument("--seed", type=int, required=True)
    given = parser.parse_args()

    copy_sources()
    generate()
    matching = [name for name in results() if fnmatchcase(name, given.pattern)]
    chosen = draw(matching, given.sample, given.seed)
    if not chosen:
        mutmut("run", given.pattern)  # fails, and says why
        return 1
    print(f"testing {len(chosen)} of {len(matching)} mutants", flush=True)
    is_sample = len(chosen) < len(matching)
    mutmut("run", *(chosen if is_sample else [given.pattern]))

    all_outcomes = results()
    outcomes = {name: all_outcomes[name] for name in chosen}
    for name, outcome in outcomes.items():
        if outcome not in KILLED:
            print(mutmut("show", name))
    judged = judged_groups(outcomes, is_sample=is_sample)
    for group, kills in (kills_by_folder(outcomes) | judged).items():
        print(f"{group}: {sum(kills)} of {len(kills)} mutants killed, {sum(kills) / len(kills):.1%}")
    failed = [group for group, kills in judged.items() if sum(kills) < LEAST_SHARE * len(kills)]
    for group in failed:
        print(f"the tests must kill {LEAST_SHARE:.0%} in {group}: add tests for the mutants above", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
