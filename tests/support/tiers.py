"""The two tiers of the suite: `quick` is `make test`, and the marker `extended` is what `make test-all` adds.

CONTRIBUTING.md says which tier a test belongs in. `--tier` selects one; without it both run.
"""

from __future__ import annotations

from typing import Any, Final

import pytest

__all__ = ["SERVERS", "TIERS", "extended", "select"]

TIERS: Final = ("quick", "extended")
EXTENDED_FIXTURES: Final = frozenset({"chromium", "past", "redis_server"})
"""A test that uses the browser, an earlier release or the second server is extended without a marker."""


def extended(*values: Any, **options: Any) -> Any:
    """Return a set of parameters that only the extended tier runs."""
    return pytest.param(*values, marks=pytest.mark.extended, **options)


SERVERS: Final = (extended("redis"), "valkey")
"""Parameters for a test on both kinds of server."""


def tier_of(item: pytest.Item) -> str:
    """Return the tier of a test."""
    is_extended = item.get_closest_marker("extended") or EXTENDED_FIXTURES & {*getattr(item, "fixturenames", ())}
    return "extended" if is_extended else "quick"


def select(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests that are not in the tier of `--tier`."""
    if tier := config.getoption("tier"):
        config.hook.pytest_deselected(items=[item for item in items if tier_of(item) != tier])
        items[:] = [item for item in items if tier_of(item) == tier]
