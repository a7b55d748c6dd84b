"""`cronjob/NAME` in `wait-for` is explained exactly like a selector by labels."""

import json
from dataclasses import replace

import pytest

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.explain.past.wait_for import ref_of
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.values.failed_jobs import JobFailure
from konductor_core.values.origins import Origin
from konductor_core.values.results import Result
from konductor_core.values.selectors import selector_in
from tests.core.explain.live.ended_jobs import timed_out
from tests.core.explain.live.given import check
from tests.support.snapshots import NOW, commands

EXTRACT, LOAD, REPORT = (f"{stage}-29971863" for stage in ("extract", "load", "report"))


def chain(form, noted_job, *, has_report_ended):
    """`extract` has crashed, and `load` has timed out in its wait. `report` awaits `load`."""
    origins = {
        "e": Origin("Job", EXTRACT, created_ms=1, started_ms=1, run="monday", result=Result("failed", 4)),
        "l": timed_out(LOAD, form.format("extract"), noted_job),
        "r": timed_out(REPORT, form.format("load"), LOAD),
    }
    gated = ()
    if not has_report_ended:
        origins["r"] = origins["r"]._replace(waited=(), result=Result())
        condition = check("Job", selector_in(form.format("load")), "Complete", f"{LOAD} is Failed")
        gated = (GatedPod("r", NOW - 5_000, (Unmet(condition, "failed", "Failed", (LOAD,), run="monday"),)),)
    failures = {
        f"{stage}-29971863": JobFailure("BackoffLimitExceeded", 1, stage, {"stage": stage})
        for stage in ("extract", "load", "other")
    }
    return NamespaceSnapshot("etl", (), WaitNotes(NOW, gated=gated), origins=origins, job_failures=failures)


def as_by_owner(diagnosis):
    text = json.dumps(diagnosis.to_dict())
    for stage in ("extract", "load"):
        text = text.replace(f"job[stage={stage}]", f"cronjob/{stage}")
    return json.loads(text)


@pytest.mark.parametrize("has_report_ended", [False, True])
@pytest.mark.parametrize("noted_job", [EXTRACT, "slow", ""])
@pytest.mark.parametrize("subject", ["", f"job/{REPORT}", "cronjob/report", "cronjob/load"])
def test_a_failed_chain_has_the_same_cause_and_remedies(subject, noted_job, has_report_ended):
    nights = [chain(form, noted_job, has_report_ended=has_report_ended) for form in ("cronjob/{}", "job[stage={}]")]
    # While a pod waits for `cronjob/load`, that name explains the wait, as `job/NAME` does.
    is_awaited = subject == "cronjob/load" and not has_report_ended
    subjects = subject, "job[stage=load]" if is_awaited else subject
    by_owner, by_labels = (
        explain(night, name) if name else overview(night) for night, name in zip(nights, subjects, strict=True)
    )
    assert by_owner.to_dict() == as_by_owner(by_labels)
    (cause,) = by_owner.causes
    assert cause.text.startswith(f"job/{EXTRACT} (run monday) has failed")
    assert f"koncli rerun job/{EXTRACT}" in commands(cause)


@pytest.mark.parametrize("subject", ["cj/load", "cronjobs.batch/load"])
def test_an_awaited_cron_job_may_be_spelled_as_for_kubectl(subject):
    assert explain(chain("cronjob/{}", "", has_report_ended=False), subject).subject == "cronjob/load"


def test_a_cron_job_whose_own_pods_wait_is_explained_by_their_waits():
    night = chain("cronjob/{}", "", has_report_ended=False)
    condition = Unmet(check("Job", selector_in("cronjob/report"), "Complete"), "pending", "Pending", (REPORT,))
    night = replace(night, notes=replace(night.notes, gated=(*night.notes.gated, GatedPod("mail", NOW, (condition,)))))
    assert explain(night, "cronjob/report").chain[0].text.startswith("r has waited for cronjob/load")


@pytest.mark.parametrize(
    "target", ["cronjob/extract", "team-b/cronjob/extract", "team-b/job[a.io/b=c]", "job/cronjob", "job[a]"]
)
def test_the_timeline_shows_a_wait_as_it_was_written(target):
    assert ref_of(target, "etl").id == target
