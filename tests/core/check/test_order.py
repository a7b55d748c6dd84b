"""`koncli check` knows the order in which Helm and Argo CD create manifests."""

from copy import deepcopy

import pytest

from tests.core.check.documents import cron_job, job, report_of, server, service
from tests.local.running import konductor

HELM, WEIGHT = "helm.sh/hook", "helm.sh/hook-weight"
ARGO, WAVE = "argocd.argoproj.io/hook", "argocd.argoproj.io/sync-wave"


def marked(document, annotations):
    document = deepcopy(document)
    document["metadata"]["annotations"] = annotations
    return document


def hook(document, hooks, weight=0):
    return marked(document, {HELM: hooks, WEIGHT: str(weight)})


def wave(document, number, phase=None):
    return marked(document, {WAVE: str(number)} | ({ARGO: phase} if phase else {}))


DB, SERVICE, MUTEX = server("db"), service("db"), konductor("Mutex", "schema")
NEEDS_DB, LOCKS = job("migrate", wait_for="service/db"), job("migrate", acquire_mutex="schema")
MIGRATE, WEB = job("migrate"), server("web", wait_for="job/migrate")
REPORT = job("report", wait_for="job/migrate")
WEB_OF_RUN = server("web", wait_for="job/migrate", run="1")
DELETED_HOOK = marked(
    job("migrate", run="1"), {HELM: "post-install, post-upgrade", "helm.sh/hook-delete-policy": "hook-succeeded"}
)
BARRIER, ARRIVES = konductor("Barrier", "done", expected=1), job("load", arrive_barrier="done")


@pytest.mark.parametrize(
    "documents, text",
    [
        ([hook(NEEDS_DB, "pre-install,pre-upgrade"), DB, SERVICE], "service/db, which Helm creates only after job/mi"),
        ([hook(NEEDS_DB, "pre-install"), DB, hook(SERVICE, "pre-install", -1)], "which needs deployment/db, which"),
        ([hook(LOCKS, "pre-install"), MUTEX], "make mutex/schema a pre-install hook with a lower weight"),
        ([hook(LOCKS, "pre-install"), hook(MUTEX, "pre-install")], "give mutex/schema a lower weight than job/migrate"),
        ([hook(REPORT, "post-install", -10), hook(MIGRATE, "post-install", -9)], "a lower weight"),
        ([hook(REPORT, "pre-upgrade", 1), hook(MIGRATE, "pre-upgrade", 2)], "a lower weight"),
        ([hook(REPORT, "pre-install"), hook(MIGRATE, "post-install", -1)], "because that is a pre-install hook"),
        ([WEB, hook(MIGRATE, "pre-upgrade")], "a hook that Helm does not create during install"),
        ([cron_job("a", wait_for="job/migrate"), hook(MIGRATE, "test")], "does not create during install"),
        ([WEB_OF_RUN, DELETED_HOOK], "is a post-install hook, so Helm with --wait"),
        ([WEB, hook(MIGRATE, "pre-install,post-upgrade")], "is a post-upgrade hook"),
        (
            [hook(job("a", wait_barrier="done"), "pre-install"), hook(BARRIER, "pre-install", -1), ARRIVES],
            "barrier/done, which needs job/load",
        ),
        (
            [hook(job("a", wait_for="job[app=migrate]:1", run="1"), "pre-install"), job("migrate", run="1")],
            "job/migrate",
        ),
        ([wave(NEEDS_DB, 0, "PreSync"), DB, SERVICE], "which Argo CD creates only after job/migrate has ended"),
        ([wave(WEB, 1), wave(MIGRATE, 2)], "after deployment/web is ready: give job/migrate a lower wave"),
        ([wave(WEB, -1), MIGRATE], "a lower wave"),
        ([WEB, wave(MIGRATE, -5, "PostSync")], "is a PostSync hook"),
        ([WEB, wave(MIGRATE, 0, "SyncFail")], "a hook that Argo CD does not create during sync"),
        ([hook(LOCKS, "post-delete"), MUTEX], "which Helm deletes before job/migrate starts: make that a pre-delete"),
        ([wave(LOCKS, 0, "PostDelete"), MUTEX], "which Argo CD deletes before job/migrate starts"),
        ([marked(LOCKS, {HELM: "pre-install", ARGO: "PreSync"}), MUTEX], "Helm"),
    ],
)
def test_a_need_of_what_comes_later_is_one_warning_at_the_waiter(documents, text):
    report = report_of(documents)
    # A late hook that is kept is a second mistake, with a warning of its own.
    (warning,) = [warning for warning in report.warnings if "last release's Job" not in warning]
    assert (report.findings, warning.startswith("f:1: warning: "), text in warning) == ((), True, True), warning


@pytest.mark.parametrize(
    "documents",
    [
        [hook(NEEDS_DB, "pre-upgrade"), DB, SERVICE],
        [hook(NEEDS_DB, "post-install,pre-upgrade"), DB, SERVICE],
        [hook(NEEDS_DB, "test"), DB, SERVICE],
        [hook(LOCKS, "pre-delete"), MUTEX],
        [hook(LOCKS, "post-delete"), hook(MUTEX, "post-delete", -1)],
        [hook(LOCKS, "post-delete"), marked(MUTEX, {"helm.sh/resource-policy": "keep"})],
        [wave(LOCKS, 0, "PostDelete"), marked(MUTEX, {"argocd.argoproj.io/sync-options": "Prune=false,Delete=false"})],
        [hook(LOCKS, "pre-upgrade"), hook(MUTEX, "pre-install,pre-upgrade", 5)],
        [hook(LOCKS, "pre-install"), hook(MUTEX, "pre-install", -1)],
        [hook(REPORT, "pre-install"), hook(MIGRATE, "pre-install")],
        [hook(REPORT, "pre-install", 10), hook(MIGRATE, "pre-install", 9)],
        [hook(WEB, "pre-install"), MIGRATE],
        [hook(ARRIVES, "pre-install"), BARRIER],
        [WEB, hook(MIGRATE, "pre-install"), hook(MIGRATE, "pre-upgrade")],
        [cron_job("a", wait_for="job/migrate"), hook(MIGRATE, "post-install")],
        [wave(WEB, 1), wave(MIGRATE, 1, "Sync")],
        [wave(WEB, -1), wave(MIGRATE, 9, "PreSync")],
        [wave(WEB, 0), hook(MIGRATE, "pre-install")],
        [wave(WEB, "soon"), MIGRATE],
    ],
)
def test_an_order_that_works_gets_no_word(documents):
    report = report_of(documents)
    assert (report.findings, report.warnings) == ((), ())


def test_nobody_is_told_to_make_a_database_a_hook():
    (warning,) = report_of([hook(NEEDS_DB, "pre-install"), DB, SERVICE]).warnings
    assert warning.endswith("take the hook annotation off job/migrate")
