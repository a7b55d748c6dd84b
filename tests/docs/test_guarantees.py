"""Every guarantee of docs/guarantees.md has tests in guarantees.toml, and docs/design.md has the timers of the code."""

import re
import tomllib

from konductor_core.values import durations
from konductor_core.values.durations import to_text
from tests.docs.blocks import ROOT
from tests.docs.headings import anchors

PAGE = (ROOT / "docs/guarantees.md").read_text(encoding="utf-8")
GUARANTEES: list[str] = re.findall(r"^### (.+)$", PAGE, re.MULTILINE)
TESTS = tomllib.loads((ROOT / "tests/docs/guarantees.toml").read_text(encoding="utf-8"))
ELSEWHERE: dict[str, list[str]] = TESTS.pop("elsewhere")
"""The tests of the promises on other pages, by the link to their section."""


def test_every_guarantee_has_tests() -> None:
    assert GUARANTEES
    assert [heading for heading in GUARANTEES if not TESTS.get(heading)] == []


def test_every_entry_has_exactly_one_guarantee() -> None:
    assert [heading for heading in TESTS if GUARANTEES.count(heading) != 1] == []


def test_every_promise_on_another_page_has_its_section() -> None:
    links = [link.partition("#") for link in ELSEWHERE]
    assert [(page, anchor) for page, _, anchor in links if anchor not in anchors(ROOT / "docs" / page)] == []


def test_no_guarantee_stands_outside_a_heading_of_its_own() -> None:
    with_text = re.findall(r"^## (.+)\n+(?!### |\n)", PAGE, re.MULTILINE)
    assert with_text == ["The main promises", "Limitations"]


def is_a_test(test_id: str) -> bool:
    path, _, name = test_id.partition("::")
    text = (ROOT / path).read_text(encoding="utf-8") if (ROOT / path).is_file() else ""
    return name.startswith("test_") and bool(re.search(rf"^(async )?def {re.escape(name)}\(", text, re.MULTILINE))


def test_every_named_test_exists() -> None:
    assert [test_id for ids in (TESTS | ELSEWHERE).values() for test_id in ids if not is_a_test(test_id)] == []


def test_the_numbers_are_those_of_the_code() -> None:
    table = (ROOT / "docs/design.md").read_text(encoding="utf-8").partition("## Timeouts and defaults")[2]
    shown = re.findall(r"\| `(\S+)` \|$", table, re.MULTILINE)
    names = (
        "DEFAULT_TTL CLAIM_WINDOW BLOCKED_AFTER HEARTBEAT WAITER_TTL MAX_BYPASS EXIST_TIMEOUT MEMORY_TTL PROBE_WINDOW "
        "DIRTY_TTL KEY_TTL OPENING_KEY_TTL"
    )
    assert shown == [to_text(getattr(durations, name)) for name in names.split()]
