"""Missing programs are reported once, with the command that installs them."""

import pytest

from tests.support import needs


@pytest.fixture(autouse=True)
def _extended_tier(monkeypatch):
    monkeypatch.setattr(needs, "is_quick_tier", False)


def test_a_quick_test_may_not_need_what_a_bare_machine_lacks(monkeypatch):
    monkeypatch.setattr(needs, "is_quick_tier", True)
    assert needs.program("git")
    with pytest.raises(AssertionError, match=r"needs jq takes @pytest\.mark\.extended"):
        needs.program("jq")


def test_a_missing_program_skips_at_home(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CI", raising=False)
    with pytest.raises(pytest.skip.Exception, match=r"^needs absent-program \(apt-get install absent-program\)$"):
        needs.program("absent-program")


def test_a_missing_program_fails_in_ci(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CI", "true")
    with pytest.raises(pytest.fail.Exception, match="absent-program"):
        needs.program("absent-program")


def test_the_last_line_of_a_run_counts_skipped_tests_by_missing_program() -> None:
    reasons = [
        "Skipped: needs helm (make tools)",
        *["Skipped: needs redis-server (apt-get install redis-server)"] * 812,
    ]
    assert needs.summary(reasons) == (
        "skipped tests: 812 need redis-server (apt-get install redis-server), 1 needs helm (make tools)"
    )
