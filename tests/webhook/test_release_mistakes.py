"""Mistakes in a chart's values of which kubectl and `koncli check` both warn."""

import pytest

from konductor_webhook import admit
from konductor_webhook.injection.containers import Defaults
from tests.core.check.documents import cron_job, job, report_of, server, workload

VERSION, INDEX = "app.kubernetes.io/version", "batch.kubernetes.io/job-completion-index"


def warnings(document):
    verdict = admit.review(document, Defaults("image"), {})
    assert verdict.refusal is None
    assert all(len(warning) <= 256 for warning in verdict.warnings), "the remedy would be cut off"
    return verdict.warnings


@pytest.mark.parametrize(
    "kind, spec, variable, is_missing",
    [
        ("Deployment", {}, f"label:{VERSION}", True),
        ("Deployment", {}, "label:empty", True),
        ("Deployment", {}, "annotation:checksum/config", True),
        ("Deployment", {}, "label:controller-uid", True),
        ("Deployment", {}, "label:apps.kubernetes.io/pod-index", True),
        ("Deployment", {}, "annotation:pod-template-hash", True),
        ("Deployment", {}, "label:pod-template-hash", False),
        ("Deployment", {}, "label:release", False),
        ("StatefulSet", {}, "label:apps.kubernetes.io/pod-index", False),
        ("StatefulSet", {}, "label:statefulset.kubernetes.io/pod-name", False),
        ("DaemonSet", {}, "label:controller-revision-hash", False),
        ("Job", {}, "label:helm.sh/chart", True),
        ("Job", {}, "label:batch.kubernetes.io/controller-uid", False),
        ("Job", {}, "label:jobset.sigs.k8s.io/jobset-uid", False),
        ("Job", {}, f"annotation:{INDEX}", True),
        ("Job", {"completionMode": "Indexed"}, f"annotation:{INDEX}", False),
        ("Job", {"completionMode": "Indexed"}, f"label:{INDEX}", False),
    ],
)
def test_a_variable_needs_a_value_from_the_template_or_its_controller(kind, spec, variable, is_missing):
    document = workload(kind, "web", spec, wait_for=f"job[version=$({variable})]:1", run=f"$({variable})")
    document["spec"]["template"]["metadata"]["labels"]["empty"] = ""
    named = variable.replace(":", " ")
    assert [named in warning for warning in warnings(document)] == [True] * is_missing
    if is_missing:
        report = report_of([document])
        assert (report.findings, [named in warning for warning in report.warnings]) == ((), [True])


@pytest.mark.parametrize(
    "document, is_warned",
    [
        (server("web", wait_for="deployment/store", run="2"), True),
        (server("web", wait_for="sts/a, ds/b, service/db, mutex/m", run="$(label:release)"), True),
        (server("web", wait_for="rollout.argoproj.io/a={.status.phase}=Healthy", run="2"), True),
        (workload("StatefulSet", "web", {}, wait_for="deployment/store:1", run="2"), True),
        (server("web", wait_for="deployment/store"), False),
        (server("web", wait_for="service/store", run="2"), False),
        (server("web", wait_for="deployment/store-$(label:release)", run="2"), False),
        (server("web", wait_for="deployment/store, job/migrate", run="2"), False),
        (server("web", wait_for="deployment/store, job[a=b]", run="2"), False),
        (server("web", wait_for="deployment/store, barrier/b", run="2"), False),
        (server("web", wait_for="deployment/store", wait_gate="g", run="2"), False),
        (job("test", wait_for="deployment/store", run="2"), False),
        (cron_job("test", wait_for="deployment/store", run="2"), False),
    ],
)
def test_an_app_is_told_that_its_run_does_not_apply_to_a_workload(document, is_warned):
    assert ["konductor.io/run does not apply" in warning for warning in warnings(document)] == [True] * is_warned


@pytest.mark.parametrize(
    "condition, remedy",
    [
        ("CronJobs[a=b]", "cronjob/NAME"),
        ("configmap/x", "mount it"),
        ("cm/x", "mount it"),
        ("secret/x", "mount it"),
        ("secret.v1/x", "mount it"),
        ("job -l a=b", "write job[a=b]"),
        ("job -la=b,c=d", "write job[a=b], with all labels"),
        ("jobs --selector='a.io/b=c'", "write jobs[a.io/b=c]"),
        ("pod -l a=b", "only Jobs allow"),
        ("job migrate", "write job/migrate"),
        ("job/x=Done", "write job/x for its success, job/x=Finished for any end"),
        ("job/x=Succeeded", "job/x=Finished"),
        ("job[a=b]=Done", "write nothing, =Finished"),
        ("pod/x=jsonpath={.status.phase}=Running", "write pod/x={.status.phase}=Running"),
        ("pod/x=jsonpath='{.status.phase}'=Running", "write pod/x='{.status.phase}'=Running"),
        ("pod/x --for=condition=Ready", "write pod/x=Ready"),
        ("job/x=jsonpath={.status.succeeded}=1", "name a state instead, as in job/x=Complete"),
    ],
)
def test_the_first_refusal_shows_what_works(condition, remedy):
    refusal = admit.review(server("web", wait_for=condition), Defaults("image"), {}).refusal
    assert (remedy in refusal, "API group" in refusal) == (True, False), refusal


@pytest.mark.parametrize(
    "condition, remedy",
    [
        ("configmap.v1/x", "mount it"),
        ("cronjob.example.com/x", ""),
        ("cronjob.batch/x={.status.lastScheduleTime}=2027-01-01T00:00:00Z", ""),
    ],
)
def test_a_kind_that_is_never_ready_is_accepted_with_its_group_and_a_warning(condition, remedy):
    document = server("web", wait_for=condition)
    assert [remedy in warning for warning in warnings(document)] == [True] * bool(remedy)
    (warning,) = report_of([document]).warnings
    assert remedy in warning
