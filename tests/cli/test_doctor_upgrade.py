"""Before an upgrade, `koncli doctor` lists what the new defaults affect. `kubectl.py` stands in for kubectl."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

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
LOCKS = {"locks-until-stopped", "on-lost"}
MIGRATE = [{"name": "migrate", "image": "app"}]
NAMESPACES = {
    "etl": {},
    "seed": {"konductor.io/enabled": "true"},
    "off": {"konductor.io/enabled": "false"},
    "kube-system": {},
    "aks": {"kubernetes.azure.com/managedby": "aks"},
    "aks-off": {"kubernetes.azure.com/managedby": "aks", "konductor.io/enabled": "False"},
    SYSTEM: {},
}


def template(script: str = "koncli status", init: list[Json] | None = None, **annotations: str) -> Json:
    """Return a pod template with annotations such as `acquire_mutex="m"`."""
    ours = {f"konductor.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
    container = {"name": "main", "image": "app", "command": ["sh", "-c", script]}
    spec = {"restartPolicy": "Never", "containers": [container], "initContainers": init or []}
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
    """Return a pod as the previous release's webhook has left it: all containers connected, and no default written."""
    pod = body(f"Pod/{name}", pods["spec"], owner=owner, labels=labels, annotations=pods["metadata"]["annotations"])
    injected = dict(inject(pod, Defaults(image="slim", connect="all")).pod)
    injected["metadata"] = {**injected["metadata"], "annotations": pods["metadata"]["annotations"]}
    return {**injected, "status": {"phase": phase}}


def namespaces() -> list[Json]:
    return [
        {"kind": "Namespace", "metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name, **labels}}}
        for name, labels in NAMESPACES.items()
    ]


def installed(name: str, **variables: str) -> Json:
    """Return a Deployment as the previous release's chart makes it."""
    env = [{"name": f"KONDUCTOR_{variable}", "value": value} for variable, value in variables.items()]
    spec = {"replicas": 1, "template": {"spec": {"containers": [{"name": name, "env": env}]}}}
    deployment = body(f"Deployment/konductor-{name}", spec, SYSTEM, labels={"app.kubernetes.io/version": "0.8.0"})
    return {**deployment, "status": {"readyReplicas": 1}}


def listed(*bodies: Json) -> dict[str, dict[str, str]]:
    """Return the changes with their details for each object that the report names."""
    inventory = Inventory(SYSTEM, {each["metadata"]["name"]: each["metadata"] for each in namespaces()})
    for each in bodies:
        is_resource = each["kind"] in {"Semaphore", "Mutex", "Once", "Gate", "Barrier"}
        kept = inventory.pods if each["kind"] == "Pod" else inventory.resources if is_resource else inventory.workloads
        kept.append(each)
    changes: dict[str, dict[str, str]] = {}
    for change in UpgradeReport.of(inventory).document()["changes"]:
        for entry in change["affected"]:
            assert change["name"] not in changes.setdefault(entry["object"], {})
            changes[entry["object"]][change["name"]] = entry["detail"]
    return changes


@pytest.mark.parametrize(
    "pods, expected",
    [
        (template("./run.sh"), set()),
        (template("./run.sh", wait_for="job/a"), set()),
        (template("./run.sh", wait_barrier="b"), {"connect"}),
        (template("./run.sh", wait_barrier="b", connect="main"), set()),
        (template("./run.sh", acquire_mutex="m", inject="False"), set()),
        (template(acquire_mutex="m"), LOCKS),
        (template(acquire_mutex="m", on_lost="continue"), {"locks-until-stopped"}),
        (template(acquire_mutex="m", on_lost="delete-pod", ttl="30s"), {"takeover-by-expiry", "backoff-limit"}),
        (template(acquire_mutex="newest/$(label:app)", on_lost="continue", sidecar="false"), {"backoff-limit"}),
        (template(init=MIGRATE, acquire_mutex="m", connect="*"), {*LOCKS, "init-containers"}),
        (
            template(init=MIGRATE, acquire_lease="l", connect="*", acquire_for="main"),
            {"locks-until-stopped", "backoff-limit"},
        ),
        (template(init=MIGRATE, acquire_semaphore="s", connect="*"), {*LOCKS, "acquire-for"}),
        (template(init=MIGRATE, acquire_semaphore="rate", connect="*"), set()),
        (template(wait_barrier="b", image="mirror/slim:0.7.0"), {"own-image"}),
        (template(aquire_mutex="m"), {"invalid"}),
        (template("koncli mutex lock m && work"), {"script-locks"}),
        (template("koncli acquire mutex/m; work"), {"script-locks"}),
        (template("koncli exec --mutex m -- koncli once begin o"), {"script-locks"}),
        (template("koncli mutex lock m --ttl 1m; koncli exec --mutex m -- lock a b; koncli mutex unlock m"), set()),
    ],
)
@pytest.mark.parametrize("kind", ["Job", "CronJob"])
def test_a_workload_is_listed_under_each_default_that_it_relies_on(kind, pods, expected):
    rate_limit = body("Semaphore/rate", {"permits": 1, "window": "1m"})
    newest = body("Mutex/newest", {"keyed": True, "keyTTL": "2h", "onConflict": "Replace"})
    changes = listed(workload(f"{kind}/w", pods), rate_limit, newest)
    assert set(changes.pop(f"{kind.lower()}/w", ())) == expected
    assert changes == {}


@pytest.mark.parametrize(
    "namespace, expected",
    [
        ("etl", {"connect": "no connection for main"}),
        ("seed", None),
        ("off", None),
        ("aks-off", None),
        *((name, {"ignored-namespace": "konductor.io/wait-barrier"}) for name in ("kube-system", "aks", SYSTEM)),
    ],
)
def test_the_namespace_decides_what_changes(namespace, expected):
    web = workload("Deployment/web", template("./run.sh", wait_barrier="b"), namespace)
    assert listed(web).get("deployment/web") == expected


def test_a_written_detected_has_withheld_the_connection_already():
    waits = workload("Job/waits", template("./run.sh", wait_barrier="b"))
    names_run = workload("Job/names-run", template("./run.sh", run="monday"))
    assert list(listed(waits, names_run, installed("webhook", CONNECT="detected"))) == ["job/names-run"]


def test_after_the_upgrade_the_containers_without_a_connection_are_still_listed():
    waits = workload("Job/waits", template("./run.sh", wait_barrier="b"))
    assert "connect" in listed(waits, installed("webhook", CONNECT="auto"))["job/waits"]


def test_pods_and_jobs_are_listed_once_under_the_object_that_a_user_would_change():
    old, corrected = template("./run.sh", wait_barrier="b"), template("./run.sh", wait_barrier="b", connect="main")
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
    assert changes == {name: {"connect": "no connection for main"} for name in names}


def test_a_finished_task_of_airflows_executor_is_listed_only_if_it_arrives():
    arrives = admitted("arrives", template(arrive_barrier="b"), phase="Succeeded")
    waits = admitted("waits", template(wait_barrier="b"))
    for pod in (arrives, waits):
        pod["metadata"]["labels"]["kubernetes_executor"] = "True"
    changes = listed(arrives, waits)
    assert list(changes) == ["pod/arrives"]
    assert "KubernetesPodOperator" in changes["pod/arrives"]["exit-code"]


def test_keyed_resources_are_listed_unless_their_key_ttl_was_chosen():
    mirror = {"konductor.io/mirror": "true"}
    assert listed(
        body("Once/unwritten", {"keyed": True}),
        body("Once/chosen", {"keyed": True, "keyTTL": "720h"}),
        body("Once/of-koncli", {"keyed": True, "keyTTL": "168h"}, labels=mirror),
        body("Once/unkeyed", {}),
        body("Mutex/copied", {"keyed": True, "keyTTL": "1h", "onConflict": "KeepNewest"}),
        body("Mutex/queue", {"keyed": True}),
        body("Mutex/invalid", {"keyed": True, "onConflict": "Replace", "keyTTL": "soon"}),
    ) == {
        "once/unwritten": {"keys-stay": ""},
        "once/of-koncli": {"keys-still-expire": "made by koncli or the library"},
        "mutex/copied": {"keys-still-expire": ""},
    }


def nightly(**barrier: Any) -> list[Json]:
    """Return a barrier at which two CronJobs arrive, one of them in a script, and a third waits."""
    return [
        body("Barrier/b", {"expected": 2, **barrier}),
        workload("CronJob/extract", template(arrive_barrier="b")),
        workload("CronJob/fetch", template("fetch && koncli barrier arrive b")),
        workload("CronJob/report", template(wait_for="barrier/b")),
    ]


def test_a_cron_job_is_listed_if_it_waits_for_others_at_a_barrier_without_keys():
    detail = "waits at barrier/b for cronjob/extract, cronjob/fetch"
    assert listed(*nightly()) == {"cronjob/report": {"cronjob-barrier": detail}}
    assert listed(*nightly(keyed=True)) == {}


def test_only_a_cron_job_without_a_run_is_listed_for_a_constant_selector():
    selecting = template(wait_for="job[stage=extract]")
    assert listed(
        workload("CronJob/report", selecting),
        workload("Job/report-1", selecting, owner="CronJob/report"),
        workload("Job/once", selecting),
        workload("CronJob/opted-out", selecting, "off"),
        workload("CronJob/right", template(wait_for="job[stage=extract]", run="$(scheduled:%Y-%m-%d)")),
    ) == {"cronjob/report": {"cronjob-selector": "waits for job[stage=extract]"}}


def test_gates_are_listed_only_in_a_cycle():
    targets = {"a": "b", "b": "a", "c": "a"}
    gates = [body(f"Gate/{name}", {"conditions": [{"type": "Gate", "name": to}]}) for name, to in targets.items()]
    assert {name: list(changes) for name, changes in listed(*gates).items()} == {
        "gate/a": ["gate-cycle"],
        "gate/b": ["gate-cycle"],
    }


@pytest.mark.parametrize(
    "variables, expected",
    [
        ({"REDIS_URL": "rediss://konductor-redis.konductor-system.svc", "MIN_REPLICAS": "0"}, set()),
        ({"REDIS_URL": "rediss://konductor-redis.konductor-system.svc", "SCRIPT_RIGHTS": "none"}, {"script-rights"}),
        ({"MIN_REPLICAS": "0", "SCRIPT_RIGHTS": "keep"}, {"min-replicas", "eviction"}),
        ({"MIN_REPLICAS": "1"}, {"eviction"}),
    ],
)
def test_the_controllers_settings_are_listed(variables, expected):
    assert set(listed(installed("controller", **variables)).get("deployment/konductor-controller", ())) == expected


@pytest.mark.parametrize("replicas, claims, is_listed", [(1, [{}], True), (1, [], False), (3, [{}], False)])
def test_only_a_single_redis_with_a_volume_changes_its_appendfsync(replicas, claims, is_listed):
    redis = body("StatefulSet/konductor-redis", {"replicas": replicas, "volumeClaimTemplates": claims}, SYSTEM)
    assert listed(redis) == ({"statefulset/konductor-redis": {"appendfsync": ""}} if is_listed else {})


@pytest.fixture
def kubectl(tmp_path) -> Kubectl:
    return Kubectl(tmp_path / "kubectl")


@pytest.fixture
def cli(kubectl, fresh_server, tmp_path) -> Iterator[Cli]:
    """Run koncli on a cluster of the previous release, whose Redis lacks this release's functions."""
    redis = fresh_server(tcp=True)
    with redis.client() as admin:
        admin.execute_command("FUNCTION", "FLUSH")
        admin.execute_command("ACL", "SETUSER", "etl", "on", ">pw", *acl.tenant("etl"), "-role")
    kubectl.secret("etl", "redis://etl:pw@konductor-redis.konductor-system.svc:6379/0")
    kubectl.write("addresses", {"pod/konductor-redis-0:6379": redis.port})
    kubectl.write("deployments", {"controller": installed("controller")})
    jobs = [
        workload("Job/own", template("./run.sh", wait_barrier="b")),
        *(workload(f"Job/import-{number}", template(acquire_mutex="m"), f"team-{number}") for number in range(50)),
    ]
    unlabelled = body("Pod/backup", template()["spec"], "kube-system", **template(acquire_mutex="m")["metadata"])
    kubectl.write("objects", {str(number): each for number, each in enumerate([*namespaces(), *jobs, unlabelled])})
    with cli_on(redis.url, tmp_path) as made:
        kubectl.prepare(made.env)
        yield made


def checks_of(document: Json) -> dict[str, str]:
    return {check["name"]: check["verdict"] for check in document["checks"]}


def test_before_the_upgrade_doctor_lists_all_namespaces_with_few_calls_and_does_not_fail(cli, kubectl):
    report = cli.ok("doctor").out
    assert "\n  etl job/own: no connection for main\n" in report
    assert "\n  team-49 job/import-49\n" in report
    assert "\n  kube-system pod/backup: konductor.io/acquire-mutex\n" in report
    assert "+role" not in report
    assert "doctor cannot see the code of your programs" in report
    assert report.splitlines()[-1] == (
        "warn: the installation is of an earlier release; "
        "the new defaults of this release affect 52 objects that doctor can see"
    )
    assert sum(" get -o json " in call for call in kubectl.calls) == 4 + len(["kube-system", "aks", SYSTEM])


def test_with_this_releases_chart_doctor_lists_only_when_asked(cli, kubectl):
    controller = named(render(), "Deployment", "konductor-controller")
    kubectl.write("deployments", {"controller": {**controller, "status": {"readyReplicas": 2}}})
    document = cli("doctor", "-o", "json").json
    assert ("upgrade" in document, checks_of(document)["functions"]) == (False, "fail")
    assert "cronjobs" not in checks_of(document)
    assert [call.split()[4] for call in kubectl.calls if " get -o json " in call] == [CRON_JOBS_AND_BARRIERS]
    assert cli("doctor", "--upgrade", "-o", "json").json["upgrade"]["changes"][0]["name"] == "connect"


@pytest.mark.parametrize("may_list_all", [True, False])
def test_after_the_upgrade_doctor_still_lists_the_cron_jobs_that_start_early(cli, kubectl, may_list_all):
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
    assert "affect 52 objects that doctor can see, but its list is incomplete" in report
    assert f"doctor could not list:\n  workloads of the cluster: {FORBIDDEN}" in report


def test_an_empty_list_is_ok_only_if_it_is_whole():
    assert UpgradeReport({}, []).finding.verdict == "ok"
    assert UpgradeReport({}, [FORBIDDEN]).finding.verdict == "unknown"


def test_the_list_needs_a_cluster(cli):
    url = "unix:///nowhere/redis.sock"
    assert "--upgrade needs a cluster" in cli("doctor", "--upgrade", "--redis-url", url).error
