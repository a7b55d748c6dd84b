"""The code of the last release, for benchmarks that run it beside the present code."""

import io
import os
import subprocess
import sys
import tempfile
import zipfile
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tools.releases import previous

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["PRESENT", "RELEASE", "pythons"]

ROOT: Final = Path(__file__).resolve().parent.parent
RELEASE: Final = os.environ.get("BENCHMARK_BASELINE") or previous()
"""The commit or tag to compare with: the last release, unless the variable names another."""
PRESENT: Final = "the present code"


@contextmanager
def pythons() -> Iterator[dict[str, list[str]]]:
    """Yield for each version the command of a Python that imports it."""
    parts = ("konductor_core", "koncli", "sidecar", "webhook", "deploy")
    archive = subprocess.check_output(["git", "archive", "--format=zip", RELEASE, *parts], cwd=ROOT)
    with tempfile.TemporaryDirectory() as folder:
        zipfile.ZipFile(io.BytesIO(archive)).extractall(folder)
        yield {PRESENT: _python(ROOT), RELEASE: _python(Path(folder))}


def _python(root: Path) -> list[str]:
    path = os.pathsep.join(str(root / part) for part in ("", "sidecar", "webhook"))
    return ["env", f"PYTHONPATH={path}", sys.executable, "-P"]
