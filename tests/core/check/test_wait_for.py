"""What `koncli check` says of `wait-for`."""

from copy import deepcopy

import pytest

from konductor_core.check.check import check_alone
from tests.core.check.documents import cron_job, job, namespace, report_of, server, service, workload
from tests.local.running import konductor

MIGRATE, WEB = job("migrate"), server("web", wait_for="job/migrate")
BARRIER, MUTEX = konductor("Barrier", "done", expected=1), konductor("Mutex", "m")
KEYED = konductor("Barrier", "done", expected=1, keyed=True, timeout="1h")
HOLD = {"acquire_mutex": "m", "hold_until": "barrier/done", "run": "1"}
POST_HOOK = {"helm.sh/hook": "post-install, pre-upgrade"}
TTL = {"ttlSecondsAfterFinished": 600}
DAY = "$(scheduled:%Y%m%d)"


@pytest.mark.parametrize(
    "documents",
    [
        [WEB, job("migrate", wait_for="svc/db, job/a"), server("db", wait_for="job/a"), service("db"), job("a")],
        [server("web", wait_for="job/migrate-$(label:release)"), job("migrate-2")],
        [server("web", wait_for="job/a, job/b", run="2"), job("a", run="$(label:release)"), job("b")],
        [WEB, job("migrate", run="1", own={"helm.sh/hook": "pre-install"})],
        [server("web", wait_for="job/migrate", run="1"), job("migrate", TTL, run="1")],
        [job("report", wait_for="job/migrate"), job("migrate", TTL)],
        [job("b", wait_for="job/a", own=POST_HOOK), job("a", own=POST_HOOK)],
        [job("a", wait_for="barrier/done", run="1"), job("b", arrive_barrier="done", run="1"), KEYED],
        [cron_job("a", wait_for=f"barrier/done/{DAY}"), cron_job("b", arrive_barrier=f"done/{DAY}"), KEYED],
        [job("a", wait_for="job/b", acquire_mutex="m"), job("b", acquire_mutex="m"), MUTEX],
        [job("a", {"activeDeadlineSeconds": 5400}, wait_for="job/b, job/c", wait_timeout="1h"), job("b"), job("c")],
        [
            job("a", wait_for="barrier/two:1", arrive_barrier="two"),
            job("b", arrive_barrier="two"),
            konductor("Barrier", "two", expected=2),
        ],
    ],
)
def test_waits_that_end_are_fine(documents):
    assert report_of(documents).to_dict() == {"answer": "fine", "findings": []}


@pytest.mark.parametrize(
    "documents",
    [
        [job("a", **HOLD), job("b", wait_for="job/a", arrive_barrier="done", run="1"), MUTEX, KEYED],
        [job("a", arrive_barrier="done", **HOLD), job("b", wait_for="barrier/done", run="1"), MUTEX, KEYED],
        [job("a", wait_for="once/o=Pending"), konductor("Once", "o")],
        [
            server("web", wait_for="job/a", acquire_mutex="m") | {"kind": "DaemonSet"},
            job("a", acquire_mutex="m"),
            MUTEX,
        ],
        [cron_job("a", wait_for="job/b", run=DAY), job("b", run="20270101")],
    ],
)
def test_waits_that_may_end_are_left_alone(documents):
    report = report_of(documents)
    assert (report.findings, report.warnings) == ((), ())


@pytest.mark.parametrize(
    "documents, text",
    [
        ([job("a", wait_for="job/a")], "never: job/a waits for job/a"),
        (
            [job("a", wait_for="job/migrate, job/b"), job("b", wait_for="job/a"), MIGRATE],
            "never: job/a waits for job/b, which waits for job/a",
        ),
        (
            [job("a", wait_for="other/job/x, job/a")],
            "never: job/a waits for job/a",
        ),
        (
            [server("web", wait_for="service/web"), service("web")],
            "never: deployment/web waits for service/web, which waits for deployment/web",
        ),
        (
            [job("a", wait_for="job/b", arrive_barrier="done"), job("b", wait_barrier="done"), BARRIER],
            "never: job/a waits for job/b, which waits for barrier/done, which waits for job/a",
        ),
        (
            [job("a", wait_for="gate/g"), konductor("Gate", "g", conditions=[{"type": "Job", "name": "a"}])],
            "never: job/a waits for gate/g, which waits for job/a",
        ),
        (
            [job("a", wait_for="ds/b", acquire_mutex="m"), workload("DaemonSet", "b", {}, acquire_mutex="m"), MUTEX],
            "never: daemonset/b holds mutex/m as long as it runs, and job/a needs it after",
        ),
        (
            [
                job("a", **HOLD),
                job("b", wait_for="job/a", acquire_mutex="m"),
                job("c", wait_for="job/b", arrive_barrier="done", **HOLD),
                MUTEX,
                KEYED,
            ],
            "perhaps never: job/a holds mutex/m until barrier/done/1, where job/c cannot arrive",
        ),
        ([BARRIER, job("a", wait_for="barrier/done")], "never: barrier/done expects 1 arrival, and none"),
        (
            [WEB, job("migrat")],
            "never: deployment/web waits for job/migrate, which no manifest defines: did you mean job/migrat?",
        ),
        ([job("a", wait_for="job/b-$(label:release)"), job("b-1")], "never: job/a waits for job/b-2, which no"),
        (
            [WEB, cron_job("migrate")],
            "never: deployment/web waits for job/migrate, which no manifest defines: the Jobs of cronjob/migrate",
        ),
        (
            [job("a", wait_for="job/b", run="2"), job("b", run="1")],
            "never: job/a of run 2 waits for job/b, which is of run 1",
        ),
        (
            [job("a", wait_for="deploy/db"), server("db", 0)],
            "perhaps never: job/a waits for deployment/db, but deployment/db is scaled to zero",
        ),
        (
            [job("a", wait_for="svc/db"), server("db", 0), service("db")],
            "perhaps never: job/a waits for service/db, but deployment/db is scaled to zero",
        ),
    ],
)
def test_a_wait_without_an_end_has_one_finding(documents, text):
    (finding,) = report_of(documents).findings
    assert str(finding).startswith(f"f:1: {text}")


@pytest.mark.parametrize(
    "condition",
    [
        "certificate.cert-manager.io/web",
        "other/service/db",
        "other/job/migrate",
        "pod/db-0",
        "deployment/db:3",
        "job/nightly-29953290",
        f"job/load-{DAY}",
        "job/load-$(label:batch.kubernetes.io/controller-uid)",
    ],
)
def test_what_only_a_cluster_knows_is_a_warning(condition):
    other = namespace("other", {"konductor.io/gates-from": "shop"})
    report = report_of([cron_job("a", wait_for=condition), server("db"), cron_job("nightly"), other])
    assert (report.answer, report.findings) == ("unknown", ())
    (warning,) = report.warnings
    assert "cannot judge" in warning


@pytest.mark.parametrize(
    "spec, own, text",
    [
        (
            {},
            {"argocd.argoproj.io/hook": "Sync", "helm.sh/hook-delete-policy": "hook-failed,hook-succeeded"},
            "hook-succeeded deletes",
        ),
        (
            {},
            {"argocd.argoproj.io/hook": "Sync", "argocd.argoproj.io/hook-delete-policy": "HookSucceeded"},
            "HookSucceeded deletes",
        ),
        ({"ttlSecondsAfterFinished": 0}, {}, "ttlSecondsAfterFinished: 0 deletes"),
    ],
)
def test_a_job_that_goes_too_early_is_a_warning(spec, own, text):
    (warning,) = report_of([WEB, job("migrate", spec, own=own), job("unawaited", spec, own=own)]).warnings
    assert warning.startswith("f:2: warning: deployment/web waits for job/migrate")
    assert text in warning


@pytest.mark.parametrize(
    "waiter, run, remedy",
    [
        (WEB, {}, "the same konductor.io/run"),
        (WEB, {"run": "1"}, "the same konductor.io/run"),
        (server("web", 0, wait_for="job/migrate", run="1"), {}, "the same konductor.io/run"),
        (WEB | {"kind": "StatefulSet"}, {}, "the same konductor.io/run"),
        (cron_job("web", wait_for="job/migrate", run="1"), {"run": "1"}, "for ever: leave out"),
        (job("web", {"suspend": True}, wait_for="job/migrate"), {}, "the same konductor.io/run"),
    ],
)
def test_a_ttl_that_can_strand_a_waiter_is_a_warning_with_its_remedy(waiter, run, remedy):
    report = report_of([waiter, job("migrate", TTL, **run)])
    (warning,) = report.warnings
    assert (report.findings, "ttlSecondsAfterFinished deletes" in warning, remedy in warning) == ((), True, True)


def labelled(document, **labels):
    document = deepcopy(document)
    (document["spec"].get("jobTemplate") or document).setdefault("metadata", {})["labels"] = labels
    return document


def extracts(*names, **more):
    return [labelled(job(name, **{"run": "1", **more}), stage="extract") for name in names]


def nightly(waits_at, run=DAY, **spec):
    extract = labelled(cron_job("extract", run=run), stage="extract")
    report = cron_job("report", wait_for="job[stage=extract]", run=run)
    return [extract | {"spec": extract["spec"] | spec}, report | {"spec": report["spec"] | {"schedule": waits_at}}]


MERGE = job("merge", wait_for="job[stage=extract]:2", run="1")


@pytest.mark.parametrize(
    "documents, answer, text",
    [
        ([MERGE, *extracts("a", "b")], "fine", ""),
        ([job("merge", wait_for="job[app=a]:1", run="1"), job("a", run="1")], "fine", ""),
        ([MERGE, *extracts("a")], "unknown", "only 1 Job with these labels and the run 1"),
        ([MERGE, *extracts("a", "b", run="2")], "unknown", "no Job with these labels and the run 1"),
        ([labelled(MERGE, stage="extract"), *extracts("a")], "unknown", "only 1 Job with these labels"),
        ([labelled(MERGE, stage="extract"), *extracts("a", "b")], "fine", ""),
        ([MERGE, *extracts("a", "b", wait_for="job/merge")], "never", "waits for job/merge"),
        ([job("merge", wait_for="job[stage=extract]:1"), *extracts("a")], "fine", "the last run would also meet"),
        ([MERGE, *extracts("a", "b"), labelled(job("c"), stage="extract")], "fine", "does not wait for job/c"),
        ([job("a", wait_for="deploy/db={.status.replicas}=0"), server("db", 0)], "unknown", "cannot judge"),
        ([MERGE, *extracts("a"), *extracts("b", spec=TTL)], "fine", ""),
        ([MERGE, *extracts("a", "c"), *extracts("b", spec=TTL)], "fine", "has deleted a failed job/b"),
        ([server("web", wait_for="job/a=Running"), job("a", TTL)], "unknown", "no new replica starts"),
        (nightly("0 2 * * *"), "unknown", ""),
        (nightly("0 0 * * 1", schedule="0 23 * * 0"), "unknown", "shift the time"),
        (nightly("0 2 * * *", successfulJobsHistoryLimit=0), "unknown", ""),
        (nightly("0 2 * * *", "$(scheduled:%m-%d)", successfulJobsHistoryLimit=0), "unknown", "keep that Job for"),
        ([cron_job("report", wait_for="job/a", run=DAY), job("a", TTL, run=DAY)], "fine", ""),
        ([cron_job("report", wait_for="job/a", run=DAY), job("a", TTL)], "fine", "the same konductor.io/run, or"),
        ([cron_job("report", wait_for="job/a", run="1"), job("a", TTL, run="1")], "fine", "for ever: leave out ttl"),
        ([job("a", wait_for="job/b=Finished"), job("b")], "fine", ""),
        ([job("a", wait_for="job/b=Finished"), job("b", wait_for="job/a")], "never", "job/a waits for job/b"),
        (
            [job("a", wait_for="job/b=Finished"), job("b", {"activeDeadlineSeconds": 9}, wait_for="job/a")],
            "unknown",
            "",
        ),
        ([job("a", wait_for="deploy/db={.status.readyReplicas}=2"), server("db")], "unknown", "cannot judge"),
    ],
)
def test_it_knows_selectors_and_ends_and_says_what_it_cannot_judge(documents, answer, text):
    report = report_of(documents)
    said = [*map(str, report.findings), *report.warnings]
    assert (report.answer, [text in each for each in said]) == (answer, [True] * bool(text))


def test_each_waiter_of_one_selector_is_told_of_its_own_run():
    waiters = [job(f"w{run}", wait_for="job[stage=extract]:1", run=run) for run in "12"]
    assert [warning[-5:] for warning in report_of(waiters).warnings] == ["run 1", "run 2"]


def test_the_webhook_says_nothing_of_objects_that_it_does_not_see():
    waits = "job/migrate, job[a=b]:2, job/x=Finished, pod/x={.status.phase}=Running"
    waits += ", service/db, other/gate/g, certificate.cert-manager.io/web"
    assert check_alone(server("web", wait_for=waits, acquire_semaphore="s", run="2")) == []
