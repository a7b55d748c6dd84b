"""The two tiers of the suite: `quick` is `make test`, and the marker `extended` is what `make test-all` adds.

CONTRIBUTING.md says which tier a test belongs in. `--tier` selects one; without it both run.
"""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING, Any, Final

import pytest

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["SERVERS", "TIERS", "extended", "is_extended_module", "select"]

TIERS: Final = ("quick", "extended")
EXTENDED_FIXTURES: Final = frozenset({"chromium", "past", "redis_server"})
"""A test that uses the browser, an earlier release or the second server is extended without a marker."""
_MARKS_MODULE: Final = re.compile(r"^pytestmark = (?:.|\n )*\bpytest\.mark\.extended\b(?!\()", re.MULTILINE)


def extended(*values: Any, **options: Any) -> Any:
    """Return a set of parameters that only the extended tier runs."""
    return pytest.param(*values, marks=pytest.mark.extended, **options)


SERVERS: Final = (extended("redis"), "valkey")
"""Parameters for a test on both kinds of server."""


def is_extended_module(path: Path) -> bool:
    """Tell without an import if a module marks all its tests as extended. It may import what `make test` lacks."""
    return path.name.startswith("test_") and path.suffix == ".py" and bool(_MARKS_MODULE.search(path.read_text()))


def select(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests that are not in the tier of `--tier`."""
    if not (wanted := config.getoption("tier")):
        return
    by_tier: dict[str, list[pytest.Item]] = {tier: [] for tier in TIERS}
    quick_cases = Counter[str]()
    for item in items:
        test = item.nodeid.partition("[")[0]
        is_extended = not EXTENDED_FIXTURES.isdisjoint(getattr(item, "fixturenames", ())) or any(
            quick_cases[test] >= marker.kwargs.get("after", 0) for marker in item.iter_markers("extended")
        )
        if any(marker.args for marker in item.iter_markers("extended")):
            raise pytest.UsageError(f"{test}: write @pytest.mark.extended(after=N)")
        quick_cases[test] += not is_extended
        by_tier["extended" if is_extended else "quick"].append(item)
    items[:] = by_tier.pop(wanted)
    config.hook.pytest_deselected(items=by_tier.popitem()[1])
