"""The documents of files: their lines, and the limit of values that the files of one command share."""

from functools import partial

import pytest

from konductor_core.check import documents
from konductor_core.check.documents import split_documents, split_files
from konductor_core.errors import InvalidInput
from konductor_core.models.document_limits import ValueBudget


def test_the_files_of_a_command_share_the_limit_of_values(monkeypatch):
    monkeypatch.setattr(documents, "ValueBudget", partial(ValueBudget, 6))
    files = [("a", "kind: A"), ("b", '{"kind": "B"}'), ("c", "kind: C")]
    assert len(split_files(files[:2])) == 2
    with pytest.raises(InvalidInput, match=r"^c:1: the manifests have more than"):
        split_files(files)


@pytest.mark.parametrize("line_break", ["\n", "\r\n", "\r"])
def test_each_document_has_its_own_lines(line_break):
    text = "# name\n\nkind: A\nname: a\n---\nkind: B\n\n# name\nname: b".replace("\n", line_break)
    assert [document.line_of("name") for document in split_documents(text, "f")] == [4, 9]
