"""Packages and images are built from the files that git knows, as they are now."""

import os
from functools import partial

import pytest

from tests.support import needs
from tools import dist

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("text", ["committed", "edited"])
def test_a_file_is_exported_as_it_was_last_saved(tmp_path, monkeypatch, text):
    needs.program("git")
    run = partial(dist._run, cwd=tmp_path)
    monkeypatch.setattr(dist, "_run", run)
    file = tmp_path / "file"
    file.write_text("committed")
    run("git", "init", "--quiet")
    run("git", "add", "file")
    run("git", "-c", "user.name=Builder", "-c", "user.email=builder@example.com", "commit", "--message", "add a file")
    file.write_text(text)
    os.utime(file, (1, 1))
    dist._export(tmp_path / "exported")
    assert (tmp_path / "exported/file").read_text() == text
