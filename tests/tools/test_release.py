"""`make release` in a clone: it writes the version everywhere and tags, or changes nothing and says why."""

import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.support import needs
from tools import changelog
from tools.release import _address

if TYPE_CHECKING:
    from collections.abc import Callable

pytestmark = pytest.mark.extended


ROOT = Path(__file__).resolve().parents[2]
CHANGES = "# Changelog\n\n## [Unreleased]\n\n### Added\n\n- A bell.\n\n## [0.0.9] - 2026-01-31\n\n- A whistle.\n"


def git(folder: Path, *words: str) -> str:
    identity = ["-c", "user.name=Releaser", "-c", "user.email=releaser@example.com"]
    done = subprocess.run(
        [needs.program("git"), *identity, *words], cwd=folder, capture_output=True, text=True, check=True
    )
    return done.stdout.strip()


@pytest.fixture(scope="module")
def origin(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a repository with the files of this one, and a short changelog."""
    folder = tmp_path_factory.mktemp("origin")
    for name in git(ROOT, "ls-files", "--cached", "--others", "--exclude-standard").splitlines():
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    (folder / "CHANGELOG.md").write_text(CHANGES, encoding="utf-8")
    git(folder, "init", "--quiet", "--initial-branch=main")
    git(folder, "add", "--all")
    git(folder, "commit", "--quiet", "--message=all")
    return folder


@pytest.fixture
def clone(origin: Path, tmp_path: Path) -> Path:
    folder = tmp_path / "clone"
    git(tmp_path, "clone", "--quiet", str(origin), str(folder))
    git(folder, "config", "user.name", "Releaser")
    git(folder, "config", "user.email", "releaser@example.com")
    git(folder, "remote", "set-url", "origin", "git@github.com:Team/konductor.git")
    return folder


def release(clone: Path, version: str) -> subprocess.CompletedProcess[str]:
    needs.program("helm")
    command = [sys.executable, "-m", "tools.release", version]
    return subprocess.run(command, cwd=clone, capture_output=True, text=True, check=False)


@pytest.mark.weekly
@pytest.mark.timeout(600)  # it generates all files twice, so the usual limit would measure the machine
def test_a_release_has_its_version_everywhere_a_dated_changelog_and_a_tag_with_the_changes(clone: Path) -> None:
    done = release(clone, "7.8.9")
    assert done.returncode == 0, done.stderr
    assert "git push --atomic origin HEAD v7.8.9" in done.stdout
    assert git(clone, "status", "--porcelain") == ""
    assert git(clone, "describe") == "v7.8.9"
    assert git(clone, "tag", "--list", "--format=%(contents)") == "Konductor 7.8.9\n\n### Added\n\n- A bell."

    def text(name: str) -> str:
        return (clone / name).read_text(encoding="utf-8")

    assert re.search(
        r"^## \[Unreleased\]\n\n## \[7\.8\.9\] - \d{4}-\d\d-\d\d\n\n### Added$", text("CHANGELOG.md"), re.MULTILINE
    )
    assert '\n__version__ = "7.8.9"\n' in text("konductor_core/__init__.py")
    assert "\nversion: 7.8.9\nappVersion: 7.8.9\n" in text("deploy/chart/Chart.yaml")
    assert "\nhome: https://github.com/Team/konductor\n" in text("deploy/chart/Chart.yaml")
    assert '\nRepository = "https://github.com/Team/konductor"\n' in text("pyproject.toml")
    assert "image: ghcr.io/team/konductor:7.8.9\n" in text("deploy/base/controller.yaml")
    assert subprocess.run([sys.executable, "-m", "tools.generate", "--check"], cwd=clone, check=False).returncode == 0


def _edit(clone: Path) -> None:
    (clone / "README.md").write_text("mine", encoding="utf-8")


def _tag(clone: Path) -> None:
    git(clone, "tag", "v7.8.9")


def _say_nothing(clone: Path) -> None:
    (clone / "CHANGELOG.md").write_text(CHANGES.replace("### Added\n\n- A bell.\n\n", ""), encoding="utf-8")
    git(clone, "commit", "--quiet", "--all", "--message=empty")


def _forbid_commits(clone: Path) -> None:
    (clone / ".git/hooks/pre-commit").write_text("#!/bin/sh\necho not on Fridays >&2\nexit 1\n", encoding="utf-8")
    (clone / ".git/hooks/pre-commit").chmod(0o755)


@pytest.mark.parametrize(
    "prepare, version, reason",
    [
        (_edit, "7.8.9", "commit, stash or remove these changes first:\nM README.md"),
        (_tag, "7.8.9", "the tag v7.8.9 exists"),
        (_say_nothing, "7.8.9", r"the section [Unreleased] of CHANGELOG.md is empty"),
        pytest.param(_forbid_commits, "7.8.9", "git commit: not on Fridays", marks=pytest.mark.weekly),
        (None, "0.0.1", "0.0.1 is older than "),
        (None, "v7.8", "the version must look like 1.2.3, not like 'v7.8'"),
    ],
)
@pytest.mark.timeout(600)  # a refused commit comes after all files are generated: a minute of processor time
def test_a_refused_release_says_why_and_changes_nothing(
    clone: Path, prepare: Callable[[Path], None] | None, version: str, reason: str
) -> None:
    if prepare:
        prepare(clone)
    before = git(clone, "show-ref"), git(clone, "status", "--porcelain")
    done = release(clone, version)
    assert done.returncode == 1
    assert f"no release: {reason}" in done.stderr
    assert (git(clone, "show-ref"), git(clone, "status", "--porcelain")) == before


@pytest.mark.parametrize(
    "remote, address",
    [
        ("git@forge.example:team/konductor.git", "https://forge.example/team/konductor"),
        ("ssh://git@forge.example:2222/team/konductor.git", "https://forge.example/team/konductor"),
        ("https://user:secret@forge.example/team/konductor", "https://forge.example/team/konductor"),
        ("/srv/git/konductor", ""),
    ],
)
def test_the_address_of_the_project_is_that_of_the_remote_without_credentials(remote: str, address: str) -> None:
    assert _address(remote) == address


def test_the_notes_of_a_release_are_its_section_of_the_changelog() -> None:
    assert changelog.notes(CHANGES, "0.0.9") == "- A whistle."
    with pytest.raises(ValueError, match=r"no section \[1\.0\.0\]"):
        changelog.notes(CHANGES, "1.0.0")
