"""The tests share code through helper modules, so that a test file can move or go without breaking another."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
IMPORT_OF_A_TEST = re.compile(r"^\s*(?:from|import) tests\b.*[. ]test_\w+", re.MULTILINE)


def test_no_module_imports_a_test_file():
    modules = [path for folder in ("tests", "benchmarks", "tools") for path in (ROOT / folder).rglob("*.py")]
    assert len(modules) > 100
    assert [path for path in modules if IMPORT_OF_A_TEST.search(path.read_text(encoding="utf-8"))] == []
