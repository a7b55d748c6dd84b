"""`make coverage`: which branches `make test` covers, and which the whole suite does.

Tests give their programs an environment of their own, so no variable can start the measurement there. A `.pth` file in
the virtual environment does that while this runs. A process that is killed with SIGKILL leaves no data.
"""

import json
import shutil
import subprocess
import sys
import sysconfig
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

import coverage

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

ROOT: Final = Path(__file__).resolve().parents[1]
RESULTS: Final = ROOT / "build/coverage"
SOURCES: Final = ("konductor_core", "koncli", "sidecar", "webhook")
LEAST_SHARE: Final = 0.73
"""The share of the whole suite's branches that `make test` must cover."""


@contextmanager
def measuring(folder: Path) -> Iterator[None]:
    """Measure every Python process of this virtual environment, each into a file in `folder`."""
    folder.mkdir(parents=True)
    settings = folder.with_suffix(".toml")
    settings.write_text(
        "[tool.coverage.run]\n"
        'branch = true\nparallel = true\npatch = ["_exit", "fork"]\n'
        f"data_file = {json.dumps(str(folder / 'process'))}\n"
        f"include = {json.dumps([f'{ROOT / source}/*' for source in SOURCES])}\n",
        encoding="utf-8",
    )
    hook = Path(sysconfig.get_path("purelib"), "a0_konductor_coverage.pth")  # is read before the one of coverage
    hook.write_text(f"import os; os.environ['COVERAGE_PROCESS_START'] = {str(settings)!r}\n", encoding="utf-8")
    try:
        yield
    finally:
        hook.unlink()


def report(name: str, folders: Sequence[Path]) -> int:
    """Write what the processes in these folders have covered to `<name>.json`; return the number of branches."""
    measured = coverage.Coverage(data_file=RESULTS / name / "process", data_suffix=False)
    measured.combine([str(folder) for folder in folders], keep=True)
    document = RESULTS / f"{name}.json"
    measured.json_report(outfile=str(document))
    totals = json.loads(document.read_text(encoding="utf-8"))["totals"]
    print(
        f"make {name}: {totals['covered_branches']:,} of {totals['num_branches']:,} branches, "
        f"{totals['covered_lines']:,} of {totals['num_statements']:,} statements ({document.relative_to(ROOT)})"
    )
    return int(totals["covered_branches"])


def main(pytest: Sequence[str]) -> int:
    """Run the command `pytest` for each tier. Return 1 if a test has failed, or `make test` covers too little."""
    shutil.rmtree(RESULTS, ignore_errors=True)
    quick, extended = RESULTS / "quick", RESULTS / "extended"
    has_failed = False
    for folder in (quick, extended):
        with measuring(folder):
            has_failed |= subprocess.run([*pytest, "--tier", folder.name], check=False).returncode != 0  # noqa: S603
    share = report("test", [quick]) / report("test-all", [quick, extended])
    print(f"make test covers {share:.1%} of the branches that make test-all covers; it needs {LEAST_SHARE:.0%}")
    return int(has_failed or share < LEAST_SHARE)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
