"""Reads manifests as `koncli local run` does."""

import textwrap
from typing import TYPE_CHECKING

from koncli.local.manifests.documents import Documents, read_documents

if TYPE_CHECKING:
    from pathlib import Path


def read(folder: Path, text: str, name: str = "a.yaml") -> Documents:
    (folder / name).write_text(textwrap.dedent(text), encoding="utf-8")
    return read_documents([folder])
