"""The judge of `make scenarios` is independent of Konductor, and excuses only what is known."""

import re
from subprocess import CompletedProcess
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from tests.deploy.rendering import ROOT
from tests.e2e.scenarios import known_faults, repairs
from tests.e2e.scenarios.causes import Planted, _of_step, beside_losers
from tests.e2e.scenarios.metrics import alerts_met
from tests.e2e.scenarios.scenario import Scenario, parse
from tests.e2e.scenarios.timeline import Deleted, Finding, Rest, Revoked, Submission, Superseded, Timeline
from tests.e2e.scenarios.verdicts import Verdict

SOURCE = "".join(path.read_text() for path in (ROOT / "tests/e2e/scenarios").glob("*.py"))


def test_it_imports_nothing_of_konductor():
    assert re.findall(r"^ *(?:from|import) (?:konductor|koncli).*", SOURCE, re.MULTILINE) == []


def test_each_allowance_quotes_words_that_its_guarantee_has():
    page = re.sub(r"\[(.+?)\]\(.+?\)", r"\1", (ROOT / "docs/guarantees.md").read_text())
    sections = (section.partition("\n") for section in re.split(r"\n#+ ", page))
    guarantees = {heading: " ".join(text.split()) for heading, _, text in sections}
    quotes = re.findall(r'Guarantee "(.+?)": "(.+?)"', re.sub(r"\n *# ", " ", SOURCE))
    assert len(quotes) == SOURCE.count('Guarantee "') > 0
    assert [words for heading, words in quotes if words not in guarantees[heading]] == []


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
        ("hold=barrier", [], "FAILED (no oddity: if that is fixed, move its example to REPAIRED)"),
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


@pytest.mark.parametrize(
    "hold, revoked, kind",
    [("job", "test", "lost-hold"), ("job", "deploy", "failure"), ("barrier", "deploy", "lost-hold")],
)
def test_a_refused_job_has_lost_its_hold_only_if_a_pod_of_that_hold_has_lost_its_lease(hold, revoked, kind):
    refused = {"initContainerStatuses": [{"state": {"terminated": {"exitCode": 6}}}]}
    stage = SimpleNamespace(
        scenario=Scenario(parse(f"hold={hold} event=lease-lost")),
        timeline=Timeline(),
        work=SimpleNamespace(outcome=lambda _: "failed"),
        pods_of=lambda *_, **__: [{"metadata": {"name": "test"}, "status": refused}],
    )
    stage.timeline.add(Revoked({revoked}))
    assert [plant.kind for plant in _of_step(stage, Submission(stage.scenario.test, "uid"))] == [kind]


async def test_a_repair_that_is_refused_is_a_finding_whatever_its_hint_offers():
    hint = "delete the Job, run koncli rerun barrier/tested/v2 --from-start"
    stage = SimpleNamespace(record=Mock(), execute=AsyncMock(return_value=CompletedProcess([], 4, "", hint)))
    finding = await repairs.execute(stage, {"text": "run it again", "command": "koncli rerun job/test-v2"})
    assert (finding.check, stage.execute.await_count) == ("repair-refused", 1)
