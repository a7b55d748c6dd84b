"""Prepare a release: `make release VERSION=1.2.3`.

It sets the version in pyproject.toml and wherever else it is named, dates the changelog, commits, and makes the
annotated tag v1.2.3 with the changes as its message. The remote "origin" tells the project's address and registry.

Nothing is published before that tag is pushed: then .github/workflows/release.yml builds and publishes everything.
"""

import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Final

from tools import changelog

ROOT: Final = Path(__file__).resolve().parent.parent
PYPROJECT: Final = ROOT / "pyproject.toml"
VALUES: Final = ROOT / "deploy/chart/values.yaml"
_SET: Final = re.compile(r'^version = "(.*)"$', re.MULTILINE)
_URLS: Final = re.compile(r"^\[project\.urls\]\n(?:.+\n)*", re.MULTILINE)
_REGISTRY: Final = re.compile(r"^  registry: .*$", re.MULTILINE)
_REMOTE: Final = re.compile(r"^(?:https://|ssh://git@|git@)(?:[^@/]*@)?([\w.-]+)(?::\d+/|[:/])([\w./-]+?)(?:\.git)?/?$")


class RefusedError(Exception):
    """The release cannot be made now; the message says what to do."""


def main(arguments: list[str]) -> int:
    """Make the release; returns the exit code."""
    try:
        version = _checked(arguments[0] if arguments else "")
        before = _git("rev-parse", "HEAD")
        try:
            _write(version)
            _git("commit", "--quiet", "--all", "--message", f"release: {version}")
            message = f"Konductor {version}\n\n{changelog.notes(_read(changelog.PAGE), version)}"
            _git("tag", "--annotate", f"v{version}", "--cleanup=whitespace", "--message", message)
        except BaseException:
            _git("reset", "--quiet", "--hard", before)  # nothing was uncommitted
            raise
    except RefusedError as refusal:
        print(f"no release: {refusal}", file=sys.stderr)
        return 1
    print(f"tagged v{version}; publish it with: git push --atomic origin HEAD v{version}")
    return 0


def _checked(version: str) -> str:
    """Return the version if a release of it can be made here and now."""
    if not re.fullmatch(r"(?:0|[1-9]\d*)(?:\.(?:0|[1-9]\d*)){2}", version):
        raise RefusedError(f"the version must look like 1.2.3, not like {version!r}")
    present = _SET.search(_read(PYPROJECT))[1]  # type: ignore[index]
    if _parts(version) < _parts(present):
        raise RefusedError(f"{version} is older than {present}, which pyproject.toml has")
    if _git("tag", "--list", f"v{version}"):
        raise RefusedError(f"the tag v{version} exists; choose a later version")
    if changed := _git("status", "--porcelain"):
        raise RefusedError(f"commit, stash or remove these changes first:\n{changed}")
    if not changelog.notes(_read(changelog.PAGE)):
        raise RefusedError("the section [Unreleased] of CHANGELOG.md is empty; say there what has changed")
    return version


def _write(version: str) -> None:
    """Write the version, the project's address and the changelog, and the files that follow from them."""
    project = _SET.sub(f'version = "{version}"', _read(PYPROJECT), count=1)
    if address := _address(_git("remote", "get-url", "origin")):
        links = {"Repository": "", "Changelog": "/blob/main/CHANGELOG.md", "Issues": "/issues"}
        lines = "".join(f'{name} = "{address}{path}"\n' for name, path in links.items())
        project = _URLS.sub(f"[project.urls]\n{lines}", project)
        if address.startswith("https://github.com/"):
            registry = f"ghcr.io/{address.split('/')[3].lower()}"
            VALUES.write_text(_REGISTRY.sub(f"  registry: {registry}", _read(VALUES), count=1), encoding="utf-8")
    PYPROJECT.write_text(project, encoding="utf-8")
    day = time.strftime("%Y-%m-%d", time.gmtime())
    changelog.PAGE.write_text(changelog.dated(_read(changelog.PAGE), version, day), encoding="utf-8")
    # A process of its own reads the new version.
    done = subprocess.run([sys.executable, "-m", "tools.generate"], cwd=ROOT, check=False)
    if done.returncode:
        raise RefusedError("make generate failed")


def _address(remote: str) -> str:
    """Return the page of the repository that a remote's URL names; nothing for a folder."""
    found = _REMOTE.match(remote)
    return f"https://{found[1]}/{found[2]}" if found else ""


def _parts(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def _read(path: Path) -> str:
    return path.read_text(encoding="utf-8")


def _git(*words: str) -> str:
    """Return what git prints. Raises `RefusedError` with git's own message if it fails."""
    done = subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False)  # noqa: S603, S607 - ours
    if done.returncode:
        raise RefusedError(f"git {words[0]}: {done.stderr.strip()}")
    return done.stdout.strip()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
