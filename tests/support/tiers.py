"""The two tiers of the suite: `quick` is `make test`, and `extended` is what `make test-all` adds.

A test that starts a server or a process is extended, and so is every test of the manual. The exceptions are the tests
of the Lua functions, and those with the marker `smoke`. `--tier` selects one tier; without it both run.
"""

import os
import re
import socket
import subprocess
from collections import Counter
from pathlib import Path
from typing import Any, Final, NoReturn

import pytest

from tests.support.forks import Fork
from tests.support.servers import Server

__all__ = ["OTHER_SUITES", "SERVERS", "TIERS", "extended", "forbid_starts", "is_extended_module", "select"]

TIERS: Final = ("quick", "extended")
OTHER_SUITES: Final = ("e2e", "faults", "images", "recipes")
"""Suites in neither tier. They run only when they are named, as their own targets of the Makefile do."""
EXTENDED_FIXTURES: Final = frozenset({"chromium", "past", "redis_server"})
"""A test that uses the browser, an earlier release or the second server is extended wherever it is."""
_LUA: Final = Path(__file__).parents[1] / "lua"
_MANUAL: Final = Path(__file__).parents[1] / "docs"
_MUST_START_NOTHING: Final = pytest.StashKey[bool]()
_MARKS_MODULE: Final = re.compile(r"^pytestmark = (?:.|\n )*\bpytest\.mark\.extended\b(?!\()", re.MULTILINE)


def extended(*values: Any, **options: Any) -> Any:
    """Return a set of parameters that only the extended tier runs."""
    return pytest.param(*values, marks=pytest.mark.extended, **options)


SERVERS: Final = (extended("redis"), "valkey")
"""Parameters for a test on both kinds of server."""


def is_extended_module(path: Path) -> bool:
    """Tell without an import if all tests of a module are extended. It may import what `make test` lacks."""
    if not path.name.startswith("test_") or path.suffix != ".py":
        return False
    return _MANUAL in path.parents or bool(_MARKS_MODULE.search(path.read_text()))


def select(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Give each test its tier, and deselect those that are not in the tier of `--tier`."""
    by_tier: dict[str, list[pytest.Item]] = {tier: [] for tier in TIERS}
    quick_cases = Counter[str]()
    for item in items:
        test = item.nodeid.partition("[")[0]
        if any(marker.args for marker in item.iter_markers("extended")):
            raise pytest.UsageError(f"{test}: write @pytest.mark.extended(after=N)")
        is_quick = not _is_extended(item, quick_cases[test])
        quick_cases[test] += is_quick
        item.stash[_MUST_START_NOTHING] = is_quick and not _may_start(item) and _is_in_a_tier(item)
        by_tier["quick" if is_quick else "extended"].append(item)
    if wanted := config.getoption("tier"):
        items[:] = by_tier.pop(wanted)
        config.hook.pytest_deselected(items=by_tier.popitem()[1])


def _is_extended(item: pytest.Item, earlier_quick_cases: int) -> bool:
    if _MANUAL in item.path.parents or not EXTENDED_FIXTURES.isdisjoint(getattr(item, "fixturenames", ())):
        return True
    if any(earlier_quick_cases >= marker.kwargs.get("after", 0) for marker in item.iter_markers("extended")):
        return True
    return bool(item.get_closest_marker("server")) and not _may_start(item)


def _may_start(item: pytest.Item) -> bool:
    return _LUA in item.path.parents or bool(item.get_closest_marker("smoke"))


def _is_in_a_tier(item: pytest.Item) -> bool:
    return not any(_LUA.with_name(suite) in item.path.parents for suite in OTHER_SUITES)


def forbid_starts(item: pytest.Item, patch: pytest.MonkeyPatch) -> None:
    """Fail a quick test at its first server or process. No fixture tells of one that the test starts by itself."""

    def refuse(starter: object = None, *_: object, **__: object) -> NoReturn:
        __tracebackhide__ = True
        if isinstance(starter, socket.socket):
            starter.close()  # else the warning about it would fail a later test
        pytest.fail("a test that starts a server or a process takes @pytest.mark.server")

    if item.stash.get(_MUST_START_NOTHING, False):
        patch.setattr(socket.socket, "listen", refuse)
        patch.setattr(subprocess.Popen, "__init__", refuse)
        patch.setattr(Fork, "__init__", refuse)
        patch.setattr(os, "fork", refuse)
        patch.setattr(Server, "client", refuse)  # an earlier test may have started a shared server
        # Without /proc, as on macOS, the library would start ps to name its process. It also does without an answer.
        patch.setattr("konductor_core.settings.callers._read_process_with_ps", lambda _: None)
