"""Tools from PyPI. `make tool-NAME` installs requirements/NAME.txt and this checkout into .venv-NAME.

Tests install nothing, because they may run in a cluster's network, which has no route out.
"""

from typing import TYPE_CHECKING

from tests.docs.blocks import ROOT
from tests.support import needs

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["programs_of"]


def programs_of(tool: str) -> Path:
    """Return the `bin` folder of a tool's environment. Without it the test is skipped at home, and fails in CI."""
    environment = ROOT / f".venv-{tool}"
    if not (environment / ".tool").exists():
        needs.missing(tool, f"make tool-{tool}")
    return environment / "bin"
