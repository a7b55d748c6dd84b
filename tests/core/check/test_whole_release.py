"""What `koncli check` says of the values of a chart, with and without `--strict`."""

import pytest

from tests.core.check.documents import cron_job, job, report_of, server
from tests.local.running import konductor

HELM, ARGO = "helm.sh/hook", "argocd.argoproj.io/hook"
PRE, POST = {HELM: "pre-install,pre-upgrade"}, {HELM: "post-install,post-upgrade"}
DELETED = {"helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded"}
PRE_SYNC = {ARGO: "PreSync", "argocd.argoproj.io/hook-delete-policy": "HookSucceeded"}
NO_TTL = {"ttlSecondsAfterFinished": 0}
JOB_SET = job("set") | {"apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet"}
MONITOR = {"apiVersion": "monitoring.coreos.com/v1", "kind": "ServiceMonitor", "metadata": {"name": "web"}}


def web(condition="job/migrate"):
    return server("web", wait_for=condition, run="2")


def migrate(own=None, spec=None):
    return job("migrate", spec, own=own, run="2")


@pytest.mark.parametrize(
    "documents, text",
    [
        ([web("job[app=schema]"), migrate(), MONITOR], "no Job with these labels and the run 2"),
        ([web("job[job-name=schema]"), migrate()], "no Job"),
        ([web("job[release=2]:3"), migrate(), job("seed", run="2")], "only 2 Jobs"),
        ([web("job[app=migrate]"), job("migrate")], "job/migrate has no run"),
        ([web("job[app=migrate]"), job("migrate", run="1")], "job/migrate has the run 1"),
        ([job("migrate", wait_for="job[app=migrate]:1", run="2")], "never selects the pod's own Job"),
        ([web(), migrate(PRE | DELETED)], "hook-succeeded deletes before Helm"),
        ([web("job[app=migrate]"), migrate(PRE | DELETED)], "hook-succeeded deletes before Helm"),
        ([web("job[release=2]:2"), migrate(PRE | DELETED), job("seed", run="2")], "deletes before"),
        ([web(), migrate(PRE, NO_TTL)], "ttlSecondsAfterFinished: 0 deletes before"),
        ([server("web", wait_for="job/migrate"), job("migrate", own=PRE | DELETED)], "deletes before"),
        ([job("seed", own=POST, wait_for="job/migrate"), migrate(PRE | DELETED)], "deletes before"),
        ([job("try", own={HELM: "test"}, wait_for="job/migrate"), migrate(POST | DELETED)], "deletes before"),
        ([web(), migrate(PRE_SYNC)], "HookSucceeded deletes just as Argo CD"),
    ],
)
def test_what_a_whole_release_lacks_is_a_finding_and_otherwise_a_warning(documents, text):
    strict, lenient = report_of(documents, is_whole=True), report_of(documents)
    assert [(text in found.text, found.certain) for found in strict.findings] == [(True, "Argo" not in text)]
    assert [text in warning for warning in lenient.warnings] == [True]
    assert (strict.warnings, lenient.findings) == ((), ())


def test_a_hook_that_is_deleted_too_early_only_in_upgrades_is_a_finding():
    documents = [web(), migrate({HELM: "post-install,pre-upgrade"} | DELETED)]
    (found,) = report_of(documents, is_whole=True).findings
    assert "during upgrade" in found.text


@pytest.mark.parametrize(
    "documents",
    [
        [web(), migrate(spec=NO_TTL)],
        [web(), migrate(PRE)],
        [web(), migrate(PRE_SYNC | {ARGO: "Sync"})],
        [web(), migrate(PRE_SYNC), job("smoke", own={ARGO: "PostSync"})],
        [web("job[release=2]"), migrate(), job("certificates", own=PRE | DELETED, run="2")],
        [job("seed", own=PRE, wait_for="job/migrate"), job("migrate", own=PRE | DELETED)],
        [job("seed", {"suspend": True}, wait_for="job/migrate", run="2"), migrate(spec=NO_TTL)],
        [server("web", 0, wait_for="job/migrate", run="2"), migrate(spec=NO_TTL)],
    ],
)
def test_right_values_get_no_word(documents):
    report = report_of(documents, is_whole=True)
    assert (report.findings, report.warnings) == ((), ())


@pytest.mark.parametrize(
    "documents",
    [
        [web("other/job[app=migrate]")],
        [web("job[app=hourly]:24"), cron_job("hourly", run="2")],
        [web("job[jobset.sigs.k8s.io/jobset-name=set]"), JOB_SET],
        [web("job[job-name=migrate]"), migrate()],
        [web("job[app=migrate]"), job("migrate", run="2", holder="h", acquire_mutex="m/$(label:controller-uid)")],
        [web(), migrate({HELM: "pre-install,post-install,post-upgrade"} | DELETED)],
    ],
)
def test_jobs_that_may_still_come_are_no_finding(documents):
    assert report_of(documents, is_whole=True).findings == ()


@pytest.mark.parametrize(
    "waiter, hook, is_warned",
    [
        (server("web", wait_for="job/migrate"), job("migrate", own=POST), True),
        (server("web", wait_for="job/migrate"), migrate(POST), True),
        (web(), job("migrate", own={ARGO: "PostSync"}), True),
        (web(), migrate(POST), False),
        (web(), job("migrate", own=PRE), False),
        (web(), job("migrate", own=POST | DELETED), False),
        (server("web", wait_for="job/m-$(label:release)"), job("m-2", own=POST), False),
    ],
)
def test_a_kept_hook_that_comes_after_its_waiter_needs_a_run(waiter, hook, is_warned):
    report = report_of([waiter, hook], is_whole=True)
    assert (report.findings, sum("last release's" in warning for warning in report.warnings)) == ((), is_warned)


@pytest.mark.parametrize("condition", ["job/migrate", "job[app=migrate]"])
def test_a_hook_that_no_upgrade_repeats_is_missing_in_the_next_run(condition):
    report = report_of([web(condition), migrate({HELM: "post-install"} | DELETED)], is_whole=True)
    assert (report.findings, sum("next run" in warning for warning in report.warnings)) == ((), 1)


@pytest.mark.parametrize(
    "conditions, is_warned",
    [
        ("job/migrate, job/migrate=Failed", True),
        ("job/migrate=Active, shop/job/migrate=Finished", True),
        ("job[app=migrate]:1, job/migrate=Failed", True),
        ("mutex/m, mutex/m=Locked", True),
        ("pod/p={.status.phase}=Running, pod/p={.status.phase}=Failed", True),
        ("pod/p={.status.phase}=Running, pod/p={.status.qosClass}=Burstable, pod/p, pod/p=Running", False),
        ("job/migrate=Finished, job/migrate=Failed, job/migrate:1", False),
        ("job/migrate, other/job/migrate=Failed", False),
        ("a.b.io/x=Ready, a.b.io/x=Synced", False),
    ],
)
def test_conditions_that_exclude_each_other_are_a_warning(conditions, is_warned):
    report = report_of([job("a", wait_for=conditions, run="2"), migrate(), konductor("Mutex", "m")], is_whole=True)
    assert (report.findings, sum("exclude each other" in warning for warning in report.warnings)) == ((), is_warned)


def test_the_conditions_of_a_gate_can_exclude_each_other():
    conditions = [{"type": "Job", "name": "migrate", "state": state} for state in ("Complete", "Failed")]
    (warning,) = report_of([konductor("Gate", "g", conditions=conditions), migrate()]).warnings
    assert "exclude each other" in warning


@pytest.mark.parametrize(
    "annotations, awaited",
    [
        ({"wait_for": "job/migrate", "run": "2"}, migrate(POST | DELETED)),
        ({"wait_for": "job/migrate"}, migrate(spec=NO_TTL)),
        ({"wait_for": "job[app=migrate]"}, migrate()),
        ({"wait_for": "job[v=$(label:a.io/v)]"}, migrate()),
        ({"wait_for": "certificate.cert-manager.io/web"}, migrate()),
    ],
)
def test_one_cause_is_one_warning_that_names_its_workloads(annotations, awaited):
    (warning,) = report_of([*(server(name, **annotations) for name in ("a", "b", "c")), awaited]).warnings
    assert "deployment/a" in warning
    assert warning.endswith("(the same for deployment/b and deployment/c)")


def test_a_late_hook_is_one_cause_for_apps_and_jobs():
    (warning,) = report_of([web(), job("seed", wait_for="job/migrate", run="2"), migrate(POST | DELETED)]).warnings
    assert warning.endswith("(the same for job/seed)")


@pytest.mark.parametrize(
    "documents, is_warned",
    [
        ([web(), migrate(POST)], True),
        ([web("job[app=migrate]"), migrate(POST)], True),
        ([web(), migrate(POST, {"ttlSecondsAfterFinished": 3600})], True),
        ([web(), migrate({HELM: "post-install,pre-upgrade"})], True),
        ([server("web", wait_for="job/migrate"), job("migrate", own={HELM: "post-install"})], True),
        ([job("seed", wait_for="job/migrate", run="2"), migrate(POST)], True),
        ([web(), migrate(POST | DELETED)], False),
        ([web(), migrate(POST, NO_TTL)], False),
        ([web(), migrate(PRE)], False),
        ([web(), migrate({HELM: "pre-install,post-install"})], False),
        ([web(), migrate({ARGO: "PostSync"})], False),
        ([web(), migrate()], False),
        ([cron_job("report", wait_for="job/migrate"), migrate(POST)], False),
        ([job("seed", own=POST, wait_for="job/migrate", run="2"), migrate(POST)], False),
    ],
)
def test_a_kept_post_install_hook_is_warned_of_because_it_outlives_the_uninstall(documents, is_warned):
    report = report_of(documents, is_whole=True)
    warnings = [warning for warning in report.warnings if "helm uninstall" in warning]
    assert (report.findings, ["hook-succeeded" in warning for warning in warnings]) == ((), [True] * is_warned)


def labelled(document, **labels):
    return document | {"metadata": document["metadata"] | {"labels": labels}}


def with_job_labels(document, **labels):
    document["spec"]["jobTemplate"]["metadata"] = {"labels": labels}
    return document


BY_VERSION = "job[app=migrate,version=$(label:version)]"


@pytest.mark.parametrize(
    "waiter, is_finding",
    [
        (labelled(web(BY_VERSION), version="2"), True),
        (labelled(web(BY_VERSION) | {"kind": "StatefulSet"}, version="2"), True),
        (labelled(job("load", run="$(label:version)"), version="2"), True),
        (labelled(cron_job("load", run="$(label:version)"), version="2"), True),
        (labelled(web(BY_VERSION) | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}, version="2"), True),
        (with_job_labels(cron_job("load", run="$(label:version)"), version="2"), True),
        (web(BY_VERSION), False),
        (labelled(web(BY_VERSION), other="2"), False),
        (labelled(web("job/migrate-$(annotation:version)"), version="2"), False),
    ],
)
def test_a_label_that_only_the_workload_has_is_a_finding_in_a_whole_release(waiter, is_finding):
    strict, lenient = report_of([waiter, migrate()], is_whole=True), report_of([waiter, migrate()])
    assert ["label version" in found.text for found in strict.findings] == [True] * is_finding
    assert ["pods are refused" in warning for warning in strict.warnings] == [True] * (not is_finding)
    assert (lenient.findings, ["pods are refused" in warning for warning in lenient.warnings]) == ((), [True])


@pytest.mark.parametrize(
    "document",
    [
        labelled(job("load", run="$(label:release)"), release="2"),
        labelled(job("load", run="$(label:job-name)"), **{"job-name": "load"}),
        labelled(job("load", run="$(label:version)", inject="false"), version="2"),
    ],
)
def test_a_label_that_the_pods_have_or_do_not_need_is_no_finding(document):
    assert report_of([document], is_whole=True).findings == ()
