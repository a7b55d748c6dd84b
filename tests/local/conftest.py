"""Fixtures of the local runner's tests.

local       runs manifests in a folder of the test's own
mark        digits in the command line or working directory of every process of the test: `sleep 300.{mark}`
namespaces  skips the test where the system forbids mounts
mounts      arguments for a run, once with namespaces (skipped where the system forbids them), once without
"""

import asyncio
import secrets
import tempfile
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from koncli.local.containers import isolation
from koncli.local.containers.process import is_allowed
from tests.local.running import Local
from tests.support import needs
from tests.support.tiers import extended

if TYPE_CHECKING:
    from collections.abc import Iterator


@cache
def allowed(mode: str) -> bool:
    """Return whether this system lets containers run in a mode of `isolation`."""
    with tempfile.TemporaryDirectory() as folder:
        return asyncio.run(is_allowed(mode, Path(folder)))


@pytest.fixture
def mark() -> str:
    return f"{secrets.randbelow(10**12):012}"


@pytest.fixture
def local(tmp_path: Path, mark: str) -> Iterator[Local]:
    folder = tmp_path / mark
    folder.mkdir()
    made = Local(folder)
    try:
        yield made
    finally:
        made.close()


@pytest.fixture
def namespaces() -> None:
    if not any(allowed(mode) for mode in (isolation.PLAIN, isolation.USER, isolation.MOUNTS)):
        needs.skip(*needs.NAMESPACES)


@pytest.fixture(params=[extended("namespaces"), "no-namespaces"])
def mounts(request: pytest.FixtureRequest) -> tuple[str, ...]:
    if request.param == "no-namespaces":
        return ("--no-namespaces",)
    request.getfixturevalue("namespaces")
    return ()
