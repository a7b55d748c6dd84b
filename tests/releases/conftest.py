"""The code of each release, from the repository's history."""

import io
import os
import subprocess
import zipfile

import pytest

from tests.cli.running import ROOT
from tests.controller.conftest import _no_pod
from tests.support import needs

__all__ = ["_no_pod"]

FIRST, SECOND, THIRD, FOURTH, FIFTH = "1be131b", "76ed8dc", "83b5bbe", "d57fbae", "1a0a83f"
"""The releases without a tag. The first sends scripts, the second has keys and windows, the third participants,
the fourth members, slots and pauses, and the fifth installations, hold records and history."""


def _git(*arguments):
    return subprocess.run([needs.program("git"), "-C", str(ROOT), *arguments], capture_output=True, check=False)


def _releases():
    tags = ROOT.joinpath(".git").exists() and _git("tag", "--merged", "HEAD", "v*").stdout.decode().split()
    return [FIRST, SECOND, THIRD, FOURTH, FIFTH, *(tags or ())]


@pytest.fixture(scope="session", params=_releases())
def release(request):
    return request.param


@pytest.fixture(scope="session")
def past(release, tmp_path_factory):
    """Return a PYTHONPATH with the code of the release."""
    archive = _git(
        "archive", "--format=zip", release, "konductor_core", "koncli", "sidecar", "webhook", "lua", "deploy"
    )
    if archive.returncode:
        needs.skip("the code of earlier releases", "git fetch --unshallow --tags")
    folder = tmp_path_factory.mktemp("past")
    with zipfile.ZipFile(io.BytesIO(archive.stdout)) as files:
        files.extractall(folder)
    return os.pathsep.join(str(folder / name) for name in ("", "sidecar", "webhook"))
