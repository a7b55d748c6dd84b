"""The code of each release, from the repository's history."""

import io
import os
import subprocess
import zipfile

import pytest

from tests.cli.running import ROOT
from tests.controller.conftest import _no_pod
from tests.support import needs
from tools.releases import previous

__all__ = ["_no_pod"]


def git(*arguments):
    return subprocess.run([needs.program("git"), "-C", str(ROOT), *arguments], capture_output=True, check=False)


@pytest.fixture(scope="session", params=[previous()])
def release(request):
    """The previous release, whose programs must still work. Tests of stored data name the others with `stored_by`."""
    return request.param


@pytest.fixture(scope="session")
def past(release, tmp_path_factory):
    """Return a PYTHONPATH with the code of the release."""
    archive = git("archive", "--format=zip", release, "konductor_core", "koncli", "sidecar", "webhook", "lua", "deploy")
    if archive.returncode:
        needs.skip("the code of earlier releases", "git fetch --unshallow --tags")
    folder = tmp_path_factory.mktemp("past")
    with zipfile.ZipFile(io.BytesIO(archive.stdout)) as files:
        files.extractall(folder)
    return os.pathsep.join(str(folder / name) for name in ("", "sidecar", "webhook"))
