"""The files of one `apply` or `delete` share the limit of values."""

from functools import partial

import pytest

from koncli.app import App
from koncli.commands.apply import load
from konductor_core.errors import InvalidInput
from konductor_core.models import document_limits

VALUES_OF_A_MUTEX = 9


def test_the_files_of_a_command_share_the_limit_of_values(tmp_path, monkeypatch):
    monkeypatch.setattr(document_limits, "ValueBudget", partial(document_limits.ValueBudget, 2 * VALUES_OF_A_MUTEX))
    files = [tmp_path / f"{name}.yaml" for name in "abc"]
    for file in files:
        file.write_text(f"apiVersion: konductor.io/v1\nkind: Mutex\nmetadata: {{name: {file.stem}}}\n")
    app = App({"HOME": str(tmp_path)})
    assert len(load(app, map(str, files[:2]))) == 2
    with pytest.raises(InvalidInput, match=r"c\.yaml:1: the manifests have more than"):
        load(app, map(str, files))
