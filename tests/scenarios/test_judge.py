"""The judge of `make scenarios` is independent of Konductor, and excuses only what is known."""

import re
from types import SimpleNamespace

import pytest

from tests.deploy.rendering import ROOT
from tests.e2e.scenarios import known_faults
from tests.e2e.scenarios.causes import Planted, beside_losers
from tests.e2e.scenarios.metrics import alerts_met
from tests.e2e.scenarios.scenario import Scenario, parse
from tests.e2e.scenarios.timeline import Deleted, Finding, Rest, Submission, Superseded, Timeline
from tests.e2e.scenarios.verdicts import Verdict

SOURCE = "".join(path.read_text() for path in (ROOT / "tests/e2e/scenarios").glob("*.py"))


def test_it_imports_nothing_of_konductor():
    assert re.findall(r"^ *(?:from|import) (?:konductor|koncli).*", SOURCE, re.MULTILINE) == []


def test_its_exceptions_quote_guarantees_that_exist():
    quoted = set(re.findall(r'Guarantee "(.+?)"', SOURCE))
    assert quoted
    assert quoted <= set(re.findall(r"^#+ (.*)", (ROOT / "docs/guarantees.md").read_text(), re.MULTILINE))


def test_the_example_of_a_known_fault_has_the_values_that_it_needs():
    for name, fault in known_faults.KNOWN_FAULTS.items():
        assert fault._replace(finding="").explains(Scenario(parse(fault.example)), Finding(1, "", "")), name


@pytest.mark.parametrize(
    "values, checks, verdict",
    [
        ("hold=job", [], "passed"),
        ("hold=job", ["odd"], "expected failure (oddity)"),
        ("hold=none", ["odd"], "FAILED (odd)"),
        ("hold=job", ["odd", "other"], "FAILED (other)"),
        ("hold=barrier", [], "FAILED (no oddity: if that is repaired, remove it from known_faults.py)"),
    ],
)
def test_a_known_fault_excuses_its_own_findings_and_must_show_in_its_example(monkeypatch, values, checks, verdict):
    fault = known_faults.Fault("", "odd:", where="hold=job|barrier", example="hold=barrier")
    monkeypatch.setitem(known_faults.KNOWN_FAULTS, "oddity", fault)
    findings = [Finding(1, check, "text") for check in checks]
    judged = Verdict(7, Scenario(parse(values)), findings, Timeline(), [], has_missed_event=False)
    assert (str(judged), judged.has_failed) == (verdict, verdict.startswith("FAILED"))


@pytest.mark.parametrize(
    "kind, text, command, is_named",
    [
        ("failed", "Job deploy-v2 failed", "", True),
        ("failed", "it failed", "koncli rerun job/deploy-v2", True),
        ("failed", "Job test-v2 failed", "koncli rerun job/test-v2", False),
        ("running", "deploy-v2 has not finished", "", False),
    ],
)
def test_a_cause_must_have_the_planted_type_and_name(kind, text, command, is_named):
    cause = {"type": kind, "text": text, "remedies": [{"command": command}]}
    assert Planted("failure", "deploy-v2", ("failed",)).is_named_by(cause) == is_named


@pytest.mark.parametrize(
    "was_queued, has_lost, may_need_action", [(True, False, True), (True, True, False), (False, False, False)]
)
def test_a_deleted_waiter_may_need_action_unless_it_has_lost(was_queued, has_lost, may_need_action):
    stage = SimpleNamespace(scenario=Scenario(parse("lock=Replace")), timeline=Timeline())
    test = Submission(stage.scenario.test, "uid")
    stage.timeline.facts = [Rest(queued=[test] * was_queued), Deleted(test), *[Superseded(test)] * has_lost]
    cause = {"type": "failed", "text": "Job test-v2 failed: job/test-v2 was deleted", "remedies": []}
    assert any(plant.is_named_by(cause) for plant in beside_losers(stage)) == may_need_action


@pytest.mark.extended
@pytest.mark.parametrize(
    "metric, values, alerts",
    [
        ("konductor_failed_arrivals", [0, 0], []),
        ("konductor_failed_arrivals", [0, 1, 0], ["KonductorCannotOpen"]),
        ("konductor_mutex_expiries_total", [1], ["KonductorLeasesExpire"]),
    ],
)
def test_an_alert_counts_as_soon_as_its_condition_is_met(metric, values, alerts):
    assert alerts_met([{metric + '{namespace="a",name="b"}': value} for value in values]) == alerts
