"""docs/recipes/kustomize.md, built by the kustomize in kubectl."""

import subprocess
from typing import TYPE_CHECKING

import pytest

from koncli.commands.check import examine
from konductor_core.check.documents import split_documents
from tests.docs.blocks import blocks
from tests.support import needs

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [pytest.mark.extended, pytest.mark.server]


@pytest.mark.parametrize("has_replacements, answer", [(True, "fine"), (False, "never")])
def test_the_replacements_keep_the_names_in_annotations_right(tmp_path: Path, has_replacements, answer) -> None:
    for block in blocks("docs/recipes/kustomize.md"):
        file = tmp_path / block.file
        file.parent.mkdir(exist_ok=True)
        file.write_text(block.text if has_replacements else block.text.partition("replacements:")[0])
    built = subprocess.check_output([needs.program("kubectl"), "kustomize", tmp_path / "staging"], text=True)
    assert ("wait-for: job/staging-import" in built) == has_replacements
    assert ("acquire-semaphore: staging-warehouse" in built) == has_replacements
    report = examine(split_documents(built, "staging"))
    assert (report.answer, report.warnings) == (answer, ())
