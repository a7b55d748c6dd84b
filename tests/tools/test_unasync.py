"""The modules for threads, made from those for asyncio."""

from pathlib import Path

import pytest

from tools.unasync import sync_modules

ROOT = Path(__file__).parent.parent.parent


@pytest.mark.extended
def test_the_modules_for_threads_are_made_from_those_for_asyncio() -> None:
    for path, text in sync_modules().items():
        assert (ROOT / path).read_text(encoding="utf-8") == text, f"{path} is out of date: run make generate"
