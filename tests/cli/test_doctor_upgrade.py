"""Before an upgrade, `koncli doctor` lists what the new defaults affect. `kubectl.py` stands in for kubectl."""

from typing import TYPE_CHECKING, Any

import pytest

from koncli.doctor.cron_jobs import early_cron_jobs
from koncli.doctor.upgrade.inventory import Inventory
from koncli.doctor.upgrade.report import UpgradeReport
from konductor_core.storage import acl
from konductor_webhook.injection.containers import Defaults
from konductor_webhook.injection.inject import inject
from tests.cli.conftest import cli_on
from tests.cli.kubectl import Kubectl
from tests.deploy.rendering import named, render

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.cli.running import Cli

Json = dict[str, Any]

SYSTEM = "konductor-system"
FORBIDDEN = "Error from server (Forbidden): not for this user"
CRON_JOBS_AND_BARRIERS = "cronjobs.batch,barriers.konductor.io"
NAMESPACES = {
    "etl": {},
    "seed": {"konductor.io/enabled": "true"},
    "off": {"konductor.io/enabled": "false"},
    "kube-system": {},
    "aks": {"kubernetes.azure.com/managedby": "aks"},
    "aks-off": {"kubernetes.azure.com/managedby": "aks", "konductor.io/enabled": "False"},
    SYSTEM: {},
}


def template(script: str = "koncli status", **annotations: str) -> Json:
    """Return a pod template with annotations such as `acquire_mutex="m"`."""
    ours = {f"konductor.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
    container = {"name": "main", "image": "app", "command": ["sh", "-c", script]}
    spec = {"restartPolicy": "Never", "containers": [container]}
    return {"metadata": {"annotations": ours, "labels": {}}, "spec": spec}


def body(name: str, spec: Json, namespace: str = "etl", owner: str = "", **metadata: Any) -> Json:
    """Return an object named as `Kind/name`, like its `owner`."""
    kind, _, name = name.partition("/")
    owner_kind, _, owner_name = owner.partition("/")
    owners = [{"kind": owner_kind, "name": owner_name, "uid": "u", "controller": True}] if owner else []
    metadata = {"name": name, "namespace": namespace, "ownerReferences": owners, **metadata}
    return {"kind": kind, "metadata": metadata, "spec": spec}


def workload(name: str, pods: Json, namespace: str = "etl", owner: str = "") -> Json:
    spec = {"jobTemplate": {"spec": {"template": pods}}} if name.startswith("CronJob/") else {"template": pods}
    return body(name, spec, namespace, owner)


def admitted(name: str, pods: Json, owner: str = "", phase: str = "Running", **labels: str) -> Json:
    """Return a pod as the webhook has left it."""
    pod = body(f"Pod/{name}", pods["spec"], owner=owner, labels=labels, annotations=pods["metadata"]["annotations"])
    return {**inject(pod, Defaults(image="slim")).pod, "status": {"phase": phase}}


def namespaces() -> list[Json]:
    return [
        {"kind": "Namespace", "metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name, **labels}}}
        for name, labels in NAMESPACES.items()
    ]


def installed(name: str, **variables: str) -> Json:
    """Return a Deployment as the previous release's chart makes it."""
    env = [{"name": f"KONDUCTOR_{variable}", "value": value} for variable, value in variables.items()]
    spec = {"replicas": 1, "template": {"spec": {"containers": [{"name": name, "env": env}]}}}
    deployment = body(f"Deployment/konductor-{name}", spec, SYSTEM, labels={"app.kubernetes.io/version": "0.9.0"})
    deployment["metadata"]["annotations"] = {"chart.konductor.io/defaults": "2"}
    return {**deployment, "status": {"readyReplicas": 1}}


def listed(*bodies: Json) -> dict[str, dict[str, str]]:
    """Return the changes with their details for each object that the report names."""
    inventory = Inventory(SYSTEM, {each["metadata"]["name"]: each["metadata"] for each in namespaces()})
    for each in bodies:
        kept = inventory.pods if each["kind"] == "Pod" else inventory.workloads
        kept.append(each)
    changes: dict[str, dict[str, str]] = {}
    for change in UpgradeReport.of(inventory).document()["changes"]:
        for entry in change["affected"]:
            assert change["name"] not in changes.setdefault(entry["object"], {})
            changes[entry["object"]][change["name"]] = entry["detail"]
    return changes


@pytest.mark.parametrize(
    "pods, is_listed",
    [
        (template(), False),
        (template(acquire_mutex="m"), False),
        (template(api="false"), False),
        (template(api="true"), True),
        (template(api="True", acquire_mutex="m"), True),
        (template(api="true", inject="False"), False),
    ],
)
@pytest.mark.parametrize("kind", ["Job", "CronJob", "DaemonSet"])
def test_a_workload_is_listed_if_it_has_the_local_api(kind, pods, is_listed):
    assert listed(workload(f"{kind}/w", pods)) == ({f"{kind.lower()}/w": {"api-locks": ""}} if is_listed else {})


@pytest.mark.parametrize(
    "kind, script, detail",
    [
        ("Job", "for f in *; do ./load $f; koncli waitgroup done files; done", "waitgroup/files"),
        ("CronJob", "koncli waitgroup done b && koncli waitgroup done a", "waitgroup/a, waitgroup/b"),
        ("Job", "koncli waitgroup done files --member $FILE", ""),
        ("Job", "koncli barrier arrive files", ""),
        ("Deployment", "koncli waitgroup done files", ""),
    ],
)
def test_a_job_is_listed_if_its_command_reports_unnamed_tasks(kind, script, detail):
    expected = {f"{kind.lower()}/w": {"unnamed-tasks": detail}} if detail else {}
    assert listed(workload(f"{kind}/w", template(script))) == expected


def test_a_stateful_set_is_listed_under_each_change_that_affects_it():
    changes = listed(workload("StatefulSet/w", template(api="true", acquire_mutex="m")))
    assert changes == {"statefulset/w": {"api-locks": "", "outdated-pods": ""}}


def test_a_stateful_set_is_listed_if_its_pods_wait_for_a_lock_or_a_latch():
    changes = listed(
        workload("StatefulSet/standby", template(acquire_lease="leader")),
        workload("StatefulSet/staged", template(wait_barrier="loaded")),
        workload("StatefulSet/replaced-before", template(wait_for="job/migrate")),
        workload("Deployment/web", template(acquire_lease="leader")),
    )
    assert changes == {"statefulset/standby": {"outdated-pods": ""}, "statefulset/staged": {"outdated-pods": ""}}


@pytest.mark.parametrize("namespace", [*NAMESPACES, "unlisted"])
def test_nothing_changes_in_a_namespace_that_the_webhook_ignores(namespace):
    web = workload("Deployment/web", template(api="true"), namespace)
    assert bool(listed(web)) == (namespace in {"etl", "seed", "unlisted"})


def test_pods_and_jobs_are_listed_once_under_the_object_that_a_user_would_change():
    old, corrected = template(api="true"), template(acquire_mutex="m")
    of_revision = {"pod-template-hash": "5d"}
    changes = listed(
        workload("CronJob/corrected", corrected),
        workload("Job/corrected-1", old, owner="CronJob/corrected"),
        admitted("corrected-1-a", old, "Job/corrected-1"),
        workload("Job/plain-now", template()),
        admitted("plain-now-a", old, "Job/plain-now", "Succeeded"),
        workload("Deployment/annotated-by-a-webhook", template("./run.sh")),
        admitted("a", old, "ReplicaSet/annotated-by-a-webhook-5d", **of_revision),
        *(admitted(name, old, "Workflow/of-an-operator") for name in "bc"),
        admitted("bare", old),
    )
    names = ("deployment/annotated-by-a-webhook", "workflow/of-an-operator", "pod/bare")
    assert changes == {name: {"api-locks": ""} for name in names}


def nightly(**barrier: Any) -> list[Json]:
    """Return a barrier at which two CronJobs arrive, one of them in a script, and a third waits."""
    return [
        body("Barrier/b", {"expected": 2, **barrier}),
        workload("CronJob/extract", template(arrive_barrier="b")),
        workload("CronJob/fetch", template("fetch && koncli barrier arrive b")),
        workload("CronJob/report", template(wait_for="barrier/b")),
    ]


def early(*bodies: Json) -> dict[str, str]:
    return {entry.ref.id: entry.wait for entry in early_cron_jobs(bodies)}


def test_a_cron_job_is_listed_if_it_waits_for_others_at_a_barrier_without_keys():
    detail = "waits at barrier/b for cronjob/extract, cronjob/fetch"
    assert early(*nightly()) == {"cronjob/report": detail}
    assert early(*nightly(keyed=True)) == {}


def test_only_a_cron_job_without_a_run_is_listed_for_a_constant_selector():
    selecting = template(wait_for="job[stage=extract]")
    assert early(
        workload("CronJob/report", selecting),
        workload("Job/report-1", selecting, owner="CronJob/report"),
        workload("Job/once", selecting),
        workload("CronJob/right", template(wait_for="job[stage=extract]", run="$(scheduled:%Y-%m-%d)")),
    ) == {"cronjob/report": "waits for job[stage=extract]"}


def test_selectors_without_a_count_are_listed_with_what_they_would_await():
    def cron_job(name: str, run: str = "$(scheduled:%Y-%m-%d)", **annotations: str) -> Json:
        pods = template(run=run, **annotations)
        pods["metadata"]["labels"] = {"stage": name.partition("-")[0]}
        return body(f"CronJob/{name}", {"schedule": "@daily", "jobTemplate": {"spec": {"template": pods}}})

    selecting = template(wait_for="job[stage=extract]")
    recurs = "cronjob/fetch has the run 'v1', which lacks the scheduled time from the year down"
    assert listed(
        *(cron_job("extract-eu"), cron_job("extract-us"), cron_job("fetch", "v1")),
        cron_job("report", wait_for="job[stage=extract]"),
        cron_job("mail", wait_for="job[stage=fetch], job[stage=mail]"),
        cron_job("counting", wait_for="job[stage=extract]:1"),
        cron_job("recurring", "v1", wait_for="job[stage=fetch]"),
        workload("Job/merge", selecting),
        workload("Job/ignored", selecting, "off"),
        workload("Job/report-1", selecting, owner="CronJob/report"),
        workload("Deployment/web", selecting),
        admitted("merge-a", selecting, owner="Job/merge"),
        admitted("alone", selecting),
    ) == {
        "cronjob/report": {"due-jobs": "job[stage=extract] awaits cronjob/extract-eu and cronjob/extract-us"},
        "cronjob/mail": {
            "due-jobs": f"job[stage=fetch] would block, because {recurs}; "
            "job[stage=mail] would block, because it selects no CronJob"
        },
        "job/merge": {"selector-counts": "job[stage=extract]"},
        "pod/alone": {"selector-counts": "job[stage=extract]"},
    }


def test_slips_and_containers_that_only_read_a_variable_are_listed():
    misspelled = template()
    misspelled["metadata"]["annotations"] = {"konduktor.io/acquire-mutex": "db", "wait-for": "postgres:5432"}
    assert listed(
        workload("Deployment/web", misspelled),
        workload("Job/typos", template(acquire_mutex="table/orders:10m", run="${CI_PIPELINE_ID}")),
        workload("Job/reader", template("./export $KONDUCTOR_RUN", run="v1")),
        workload("Job/connected", template("./export $KONDUCTOR_RUN", run="v1", connect="main")),
        workload("Job/client", template("koncli barrier wait b/$KONDUCTOR_RUN", run="v1")),
        admitted("plain", template("./export", acquire_mutex="table/logs%3A30d", run="v1")),
    ) == {
        "deployment/web": {"slips": "konduktor.io/acquire-mutex"},
        "job/typos": {"slips": "konductor.io/acquire-mutex, konductor.io/run"},
        "job/reader": {"read-variables": "main"},
    }


@pytest.fixture
def kubectl(tmp_path) -> Kubectl:
    return Kubectl(tmp_path / "kubectl")


@pytest.fixture
def cli(kubectl, fresh_server, tmp_path) -> Iterator[Cli]:
    """Run koncli on a cluster of the previous release, whose Redis lacks this release's functions."""
    redis = fresh_server(tcp=True)
    with redis.client() as admin:
        admin.execute_command("FUNCTION", "FLUSH")
        admin.execute_command("ACL", "SETUSER", "etl", "on", ">pw", *acl.tenant("etl"))
    kubectl.secret("etl", "redis://etl:pw@konductor-redis.konductor-system.svc:6379/0")
    kubectl.write("addresses", {"pod/konductor-redis-0:6379": redis.port})
    kubectl.write("deployments", {"controller": installed("controller")})
    jobs = [
        workload("Job/own", template(api="true")),
        *(workload(f"Job/import-{number}", template(api="true"), f"team-{number}") for number in range(50)),
    ]
    kubectl.write("objects", {str(number): each for number, each in enumerate([*namespaces(), *jobs])})
    with cli_on(redis.url, tmp_path) as made:
        kubectl.prepare(made.env)
        yield made


def checks_of(document: Json) -> dict[str, str]:
    return {check["name"]: check["verdict"] for check in document["checks"]}


def test_before_the_upgrade_doctor_lists_all_namespaces_with_few_calls_and_does_not_fail(cli, kubectl):
    report = cli.ok("doctor").out
    assert "\n  etl job/own\n" in report
    assert "\n  team-49 job/import-49\n" in report
    assert "doctor cannot see the code of your programs" in report
    assert report.splitlines()[-1] == (
        "warn: the installation is of an earlier release; "
        "the new defaults of this release affect 51 objects that doctor can see"
    )
    assert sum(" get -o json " in call for call in kubectl.calls) == 4


def test_with_this_releases_chart_doctor_lists_only_when_asked(cli, kubectl):
    controller = named(render(), "Deployment", "konductor-controller")
    kubectl.write("deployments", {"controller": {**controller, "status": {"readyReplicas": 2}}})
    document = cli("doctor", "-o", "json").json
    assert ("upgrade" in document, checks_of(document)["functions"]) == (False, "fail")
    assert "cronjobs" not in checks_of(document)
    assert [call.split()[4] for call in kubectl.calls if " get -o json " in call] == [CRON_JOBS_AND_BARRIERS]
    assert cli("doctor", "--upgrade", "-o", "json").json["upgrade"]["changes"][0]["name"] == "api-locks"


@pytest.mark.parametrize("is_upgraded", [True, False])
@pytest.mark.parametrize("may_list_all", [True, False])
def test_doctor_lists_the_cron_jobs_that_start_early(cli, kubectl, may_list_all, is_upgraded):
    if is_upgraded:
        controller = named(render(), "Deployment", "konductor-controller")
        kubectl.write("deployments", {"controller": {**controller, "status": {"readyReplicas": 2}}})
    kubectl.write("refusal", {} if may_list_all else {"--all-namespaces": FORBIDDEN})
    elsewhere = workload("CronJob/mail", template(wait_for="job[a=b]"), "seed")
    kubectl.write("objects", {str(number): each for number, each in enumerate([*nightly(), elsewhere])})
    (check,) = (check for check in cli("doctor", "-o", "json").json["checks"] if check["name"] == "cronjobs")
    assert check["verdict"] == "warn"
    assert "etl cronjob/report (waits at barrier/b for cronjob/extract, cronjob/fetch)" in check["message"]
    assert ("seed cronjob/mail (waits for job[a=b])" in check["message"]) == may_list_all
    assert "keyed: true" in check["remedy"]


def test_a_user_of_one_namespace_gets_its_list_and_learns_what_is_missing(cli, kubectl):
    kubectl.write("refusal", dict.fromkeys(("--all-namespaces", "deployments"), FORBIDDEN))
    upgrade = cli("doctor", "-o", "json").json["upgrade"]
    assert [entry["object"] for change in upgrade["changes"] for entry in change["affected"]] == ["job/own"]
    assert f"workloads of the cluster: {FORBIDDEN}" in upgrade["notListed"]


def test_a_forbidden_kind_hides_no_other(cli, kubectl):
    kubectl.write("refusal", {"daemonsets.apps": FORBIDDEN})
    report = cli.ok("doctor").out
    assert "affect 51 objects that doctor can see, but its list is incomplete" in report
    assert f"doctor could not list:\n  workloads of the cluster: {FORBIDDEN}" in report


def test_an_empty_list_is_ok_only_if_it_is_whole():
    assert UpgradeReport({}, []).finding.verdict == "ok"
    assert UpgradeReport({}, [FORBIDDEN]).finding.verdict == "unknown"


def test_the_list_needs_a_cluster(cli):
    url = "unix:///nowhere/redis.sock"
    assert "--upgrade needs a cluster" in cli("doctor", "--upgrade", "--redis-url", url).error
