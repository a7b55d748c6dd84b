"""Install commands of pages, hints and errors install Konductor itself.

Its name on PyPI belongs to another project, and nothing is released yet: each command installs from a clone, or from
where Konductor itself was installed.
"""

import re
import sys
from typing import TYPE_CHECKING

import pytest

from konductor_core.errors import install
from tests.docs.blocks import ROOT

if TYPE_CHECKING:
    from pathlib import Path

_INSTALL = re.compile(
    r"\b(?:(?:pip[\d.]*|pipx|uv|uv tool|conda|poetry|pdm)\s+(?:install|add|run|inject)|uvx)\s+"
    r"(?:-\S+\s+)*['\"]?([^\s'\"`]+)"
)
_EXTRA = re.compile(r"(?<![\w./-])([\w.-]*)\[(?:local|controller|webhook|all|dev|bench)\b[\w,]*\]")
"""A requirement with one of our extras."""


def strangers(text: str) -> list[str]:
    """Return what the text tells readers to install that is not a path. Code fills in what is in braces."""
    ours = (".", "/", "{", "git+$URL")
    return [each for each in [*_INSTALL.findall(text), *_EXTRA.findall(text)] if not each.startswith(ours)]


@pytest.mark.parametrize(
    "text,found",
    [
        ("pip install '.[local]', or give JSON", []),
        ("python -m pip install --quiet -e .", []),
        ("pip install 'konductor[local]'", ["konductor[local]", "konductor"]),
        ("uvx koncli", ["koncli"]),
        ("pipx install koncli", ["koncli"]),
        ("install what the webhook needs, konductor[webhook]", ["konductor"]),
    ],
)
def test_a_stranger_is_recognised(text: str, found: list[str]) -> None:
    assert strangers(text) == found


def test_every_page_hint_and_error_installs_from_the_clone() -> None:
    read = [
        path
        for folder in ("", "docs", "examples", "deploy", "konductor_core", "koncli", "sidecar", "webhook")
        for pattern in (["*.md"] if not folder else ["**/*.md", "**/*.py", "**/*.yaml", "**/*.txt", "**/*.tpl"])
        for path in (ROOT / folder).glob(pattern)
    ]
    assert ROOT / "konductor_core" / "errors.py" in read
    assert {str(path.relative_to(ROOT)): found for path in read if (found := strangers(path.read_text("utf-8")))} == {}
    assert strangers(install("local")) == []


@pytest.mark.parametrize(
    "prefix,command",
    [
        ("/venv", "pip install '/dist/koncli 1.whl[local]'"),
        ("/home/a/.local/share/pipx/.cache/1", "pipx run --spec '/dist/koncli 1.whl[local]' koncli …"),
        ("/home/a/.cache/uv/archive-v0/1", "uvx --from '/dist/koncli 1.whl[local]' koncli …"),
    ],
)
def test_an_extra_comes_from_the_same_place_with_the_same_tool(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, prefix: str, command: str
) -> None:
    installed = tmp_path / "koncli-0.dist-info"
    installed.mkdir()
    (installed / "direct_url.json").write_text('{"url": "file:///dist/koncli%201.whl", "archive_info": {}}')
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "prefix", prefix)
    assert install("local") == command


@pytest.mark.parametrize("receipt,tool", [("pipx_metadata.json", "pipx"), ("uv-receipt.toml", "uv tool")])
def test_a_tool_that_has_installed_koncli_from_git_installs_the_extra(monkeypatch, tmp_path, receipt, tool):
    (tmp_path / "koncli-0.dist-info").mkdir()
    origin = '{"url": "https://git.example/k", "vcs_info": {"vcs": "git", "requested_revision": "v1"}}'
    (tmp_path / "koncli-0.dist-info/direct_url.json").write_text(origin)
    (tmp_path / receipt).touch()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert install("ui") == f"{tool} install --force 'koncli[ui] @ git+https://git.example/k@v1'"
