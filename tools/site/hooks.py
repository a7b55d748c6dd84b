"""MkDocs hooks that build the site from the pages as they are in the repository, with its layout and links."""

import posixpath
import re
from pathlib import Path
from typing import TYPE_CHECKING, Final

from mkdocs.structure.files import File, Files

from tests.docs.blocks import Block

if TYPE_CHECKING:
    from mkdocs.config.defaults import MkDocsConfig
    from mkdocs.structure.pages import Page

ROOT: Final = Path(__file__).resolve().parents[2]
SOURCES: Final = (
    "*.md",
    "LICENSE",
    "docs/**/*.*",
    "examples/**/*.*",
    "deploy/schemas/*/*.json",
    "tests/e2e/scenarios/README.md",
    "tools/site/*.css",
)
_LINK: Final = re.compile(r"\]\((?!\w+://|#)([^)#\s]+)")
_ROW: Final = re.compile(r"^\|.*", re.MULTILINE)
_CODE: Final = re.compile(r"`[^`]*`")
_CONSOLE: Final = re.compile(r"^```console(?: cluster)?\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_TASK_BOOST: Final = 3
"""The weight of a task page in a search, where any other page has 1."""


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Replace the files of `docs_dir` by the pages of the whole repository, and the files that they link to."""
    paths = {path for pattern in SOURCES for path in ROOT.glob(pattern) if path.is_file()}
    for page in [path for path in paths if path.suffix == ".md"]:
        paths |= {(page.parent / link).resolve() for link in _LINK.findall(page.read_text(encoding="utf-8"))}
    site, urls = config.site_dir, config.use_directory_urls
    own = [File(path.relative_to(ROOT).as_posix(), str(ROOT), site, urls) for path in sorted(paths) if path.is_file()]
    return Files([*own, *(file for file in files if file.src_dir != config.docs_dir)])


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Let a link to a folder lead to its README, separate commands from their output, and rank tasks first."""
    if page.file.src_uri.startswith("docs/tasks/"):
        page.meta["search"] = {"boost": _TASK_BOOST}
    folder = ROOT / posixpath.dirname(page.file.src_uri)
    markdown = _LINK.sub(lambda link: link[0].rstrip("/") + "/README.md" * (folder / link[1]).is_dir(), markdown)
    # In the code of a table, GitHub needs `\|`, and Python-Markdown would show the backslash.
    markdown = _ROW.sub(lambda row: _CODE.sub(lambda code: code[0].replace(r"\|", "|"), row[0]), markdown)
    return _CONSOLE.sub(lambda block: _without_prompts(block[1]), markdown)


def _without_prompts(console: str) -> str:
    """Return a block for each command and another for its output, so that Copy takes only the command."""
    fences = []
    for command in Block("console", console, line=1).commands():
        fences.append(f"```sh\n{command.text}\n```")
        if output := "\n".join(command.expected):
            fences.append(f"```{{.text .output .no-copy}}\n{output}\n```")
    return "\n\n".join(fences)
