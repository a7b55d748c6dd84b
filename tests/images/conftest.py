"""The packages, built once for all tests of this folder."""

from typing import TYPE_CHECKING

import pytest

from tools import dist

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(scope="session")
def packages() -> Path:
    """Return the folder in which the wheel and the source distribution are, and from which images take the wheel."""
    dist.packages()
    return dist.DIST
