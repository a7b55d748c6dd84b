"""Stuck situations on a cluster: `explain`, `top` and the web UI name the cause, and its repair ends the wait."""

import html
import json
import re
import shlex
import subprocess
import sys
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from koncli.ui.links import holder_url
from konductor_core.models.gate import STATES
from konductor_core.models.wait_conditions import parse_condition
from tests.e2e.cluster import SYSTEM, kubectl, new_namespace
from tests.e2e.nights import job, koncli, soon
from tests.e2e.pods import annotated
from tests.e2e.programs import STAY, konductor

KONCLI = Path(sys.executable).with_name("koncli")
CUSTODIES = {"keeper": {}, "parked": {"wait_mode": "schedule"}, "bound": {"sidecar": "false"}}


class Stuck(NamedTuple):
    """A pod with these annotations waits because of the manifests, and of the calls of koncli after them.

    The test runs the command of the repair that has the words `repair`. If that has none, it does what the words say:
    it deletes what is `replaced`, and applies the `fix`.
    """

    annotations: dict
    cause: str
    repair: str
    manifests: tuple = ()
    calls: tuple = ()
    replaced: str = ""
    fix: tuple = ()


def servers(kind, name, **annotations):
    template = annotated(name, STAY, **annotations)
    template["metadata"] = {"labels": {"app": name}, "annotations": template["metadata"]["annotations"]}
    spec = {"metadata": template["metadata"], "spec": template["spec"] | {"restartPolicy": "Always"}}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}} | {
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": spec}
    }


def service(name, app):
    spec = {"selector": {"app": app}, "ports": [{"port": 80}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def behind_job(kind, condition):
    """Return a wait for replicas that wait for a missing Job themselves."""
    name = kind.lower()
    return Stuck(
        {"wait_for": condition},
        f"job/for-{name} does not exist",
        f"apply the manifest of job/for-{name}",
        (servers(kind, name, wait_for=f"job/for-{name}"),),
        fix=(job(f"for-{name}", "true", {}),),
    )


def missing(condition, *fix):
    name = condition.partition("=")[0]
    return Stuck({"wait_for": condition}, f"{name} does not exist", f"apply the manifest of {name}", fix=fix)


def held(custody):
    annotations = {"acquire_mutex": custody, **CUSTODIES[custody]}
    manifests = konductor("Mutex", custody), annotated(f"holds-{custody}", STAY, **annotations)
    return Stuck(annotations, f"has held mutex/{custody}", f"end holds-{custody}", manifests)


SELECTED = job("selected", "true", {}) | {"metadata": {"name": "selected", "labels": {"stage": "x"}}}
TABLE = {
    "failed": Stuck(
        {"wait_for": "job/broken"},
        "job/broken is not Complete",
        "replace job/broken with a corrected Job",
        (job("broken", "exit 3", {}),),
        replaced="job/broken",
        fix=(job("broken", "true", {}),),
    ),
    "misspelt": Stuck(
        {"wait_for": "job/migrat"},
        "job/migrat does not exist",
        "change the manifest, and replace the waiting pods",
        (job("migrate", "true", {}),),
        replaced="pod/misspelt",
        fix=(annotated("misspelt", "true", wait_for="job/migrate"),),
    ),
    "selector": Stuck({"wait_for": "job[stage=x]:1"}, "matches no Job", "apply the missing Jobs", fix=(SELECTED,)),
    "finished": missing("job/ends=Finished", job("ends", "exit 1", {})),
    "pod": missing("pod/other=Succeeded", annotated("other", "true")),
    "service": missing("service/db", service("db", "deployment")),
    "deployment": behind_job("Deployment", "deployment/deployment"),
    "statefulset": behind_job("StatefulSet", "statefulset/statefulset"),
    "daemonset": behind_job("DaemonSet", "daemonset/daemonset"),
    "field": behind_job("Deployment", "deployment/deployment={.status.readyReplicas}=1")._replace(manifests=(), fix=()),
    "barrier": Stuck(
        {"wait_for": "barrier/loaded"},
        "Job load failed",
        "run job/load again",
        (
            konductor("Barrier", "loaded", expected=1),
            konductor("Once", "tried"),
            job(
                "load",
                "koncli once check tried || { koncli once run tried -- true; exit 7; }",
                {"arrive-barrier": "loaded"},
            ),
        ),
    ),
    "semaphore": Stuck(
        {"wait_for": "semaphore/slots"},
        "semaphore/slots is paused",
        "end the pause",
        calls=("semaphore create slots --permits 1", "semaphore pause slots"),
    ),
    "mutex": missing("mutex/absent"),
    "rwmutex": missing("rwmutex/absent"),
    "lease": missing("lease/absent=Available"),
    "once": Stuck({"wait_for": "once/seed"}, "once/seed is not running", "run it", (konductor("Once", "seed"),)),
    "waitgroup": Stuck(
        {"wait_for": "waitgroup/tasks"},
        "waitgroup/tasks is idle",
        "the Job that adds members",
        (konductor("WaitGroup", "tasks"),),
        fix=(job("plan", "koncli waitgroup add tasks a && koncli waitgroup done tasks a", {}),),
    ),
    "gate": Stuck({"wait_for": "gate/go"}, "gate/go has no conditions", "open it", (konductor("Gate", "go"),)),
    **{custody: held(custody) for custody in CUSTODIES},
}


def explained(namespace, *subject):
    return json.loads(koncli(namespace, "explain", *subject, "-o", "json"))


def causes(namespace, *subject):
    return " ".join(cause["text"] for cause in explained(namespace, *subject)["causes"])


@contextmanager
def web_ui(namespace):
    """Yield a function that returns the words of a page."""
    command = [KONCLI, "ui", "-n", namespace.name, "--port=0", "--no-browser"]
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
        try:
            address = next(found[0] for line in server.stderr if (found := re.search(r"http://\S+", line)))

            def words(path):
                site, query = urlsplit(address), urlsplit(path).query
                page = site._replace(path=urlsplit(path).path, query=f"{query}&{site.query}")
                try:
                    markup = browser.open(page.geturl()).read().decode()
                except urllib.error.HTTPError as error:  # it has not read the namespace yet
                    with error:
                        return error.reason
                return " ".join(html.unescape(re.sub(r"<[^>]+>", "", markup)).split())

            yield words
        finally:
            server.terminate()


def shown_by_all(namespace, *texts, pods=()):
    """Wait until all three show the texts. The web UI shows each on the page of its pod, or else on the overview."""

    def lacking(shown):
        return [text for text in texts if text not in shown]

    soon(lambda: not lacking(causes(namespace)), f"explain says {texts}")
    assert (
        lacking(" ".join(each["text"] for each in json.loads(koncli(namespace, "top", "-o", "json"))["causes"])) == []
    )
    with web_ui(namespace) as words:
        paths = [holder_url(namespace.name, pod) for pod in pods] or [f"/{namespace.name}"] * len(texts)
        for text, path in zip(texts, paths, strict=True):
            soon(lambda text=text, path=path: text in words(path), f"the page, which fills as it reads, says {text}")


def succeed(namespace, *pods):
    namespace("wait", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=180s", *(f"pod/{pod}" for pod in pods))


def status_of(namespace, subject):
    return subprocess.run(
        [KONCLI, "-n", namespace.name, "explain", subject], capture_output=True, check=False
    ).returncode


def test_the_table_has_each_type_of_condition():
    conditions = [parse_condition(text) for stuck in TABLE.values() if (text := stuck.annotations.get("wait_for"))]
    assert {condition.type for condition in conditions} == set(STATES)
    assert {type(condition).__name__ for condition in conditions} == {
        "Condition",
        "JobSelector",
        "JobEnd",
        "StatusField",
    }


def test_each_situation_has_one_cause_everywhere_and_its_repair_ends_the_wait(namespace):
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")
    namespace.apply(*(manifest for stuck in TABLE.values() for manifest in stuck.manifests))
    for call in (call for stuck in TABLE.values() for call in stuck.calls):
        koncli(namespace, *call.split())
    namespace("wait", "--for=condition=Ready", "--timeout=180s", *(f"pod/holds-{custody}" for custody in CUSTODIES))
    namespace.apply(*(annotated(name, "true", **stuck.annotations) for name, stuck in TABLE.items()))
    shown_by_all(namespace, *(stuck.cause for stuck in TABLE.values()), pods=TABLE)
    for subject, name in {"sts/statefulset": "statefulset", "daemonsets.apps/daemonset": "daemonset"}.items():
        assert causes(namespace, subject) == TABLE[name].cause
    soon(
        lambda: (
            len({each["name"] for cause in explained(namespace)["causes"] for each in cause["blocks"]}) >= len(TABLE)
        ),
        "all wait",
    )

    repairs = {}
    for name, stuck in TABLE.items():
        (cause,) = explained(namespace, f"pod/{name}")["causes"]
        assert stuck.cause in cause["text"]
        (repairs[name],) = [
            each for each in cause["remedies"] if each["type"] == "repair" and stuck.repair in each["text"]
        ]
        for look in (each["command"] for each in cause["remedies"] if each["type"] in {"logs", "inspect"}):
            subprocess.run(shlex.split(look), check=True, capture_output=True)
    for name, stuck in TABLE.items():
        if command := repairs[name].get("command", "").replace("COMMAND", "true"):
            subprocess.run(shlex.split(command), check=True)
        if stuck.replaced:
            namespace("delete", stuck.replaced)
        if stuck.fix:
            namespace.apply(*stuck.fix)
    succeed(namespace, *TABLE)
    assert [status_of(namespace, each) for each in ("statefulset/statefulset", "statefulset/nothing")] == [0, 2]


def test_a_vanished_holder_has_the_time_of_its_release_and_no_command_for_its_pod(namespace):
    annotations = {"acquire_mutex": "m", "sidecar": "false"}
    holder = annotated("holder", "sleep 600", **annotations)
    holder["spec"]["terminationGracePeriodSeconds"] = 25
    namespace.apply(konductor("Mutex", "m"), holder)
    namespace("wait", "--for=condition=Ready", "--timeout=180s", "pod/holder")
    namespace.apply(annotated("next", "true", **annotations))
    namespace("delete", "pod/holder", "--force")
    shown_by_all(namespace, "its pod vanished")
    found = explained(namespace, "next")
    assert re.search(r"the lease ends in \d+", found["causes"][0]["text"])
    assert found["remedies"] == []
    succeed(namespace, "next")


def test_replicas_that_fill_the_quota_of_their_job_and_their_database_are_a_deadlock(namespace):
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": {"pods": "2"}}}
    web = servers("Deployment", "web", wait_for="job/migrate, service/db")
    web["spec"]["replicas"] = 2
    namespace.apply(quota)
    soon(lambda: namespace.get("resourcequota/q")["status"].get("used"), "the quota counts")
    namespace.apply(web)
    soon(lambda: len(namespace.get("pods")["items"]) == 2, "the replicas fill the quota")
    namespace.apply(job("migrate", "true", {}), servers("StatefulSet", "db"), service("db", "db"))
    shown_by_all(namespace, *(f"fill the quota that {who} needs" for who in ("job/migrate", "statefulset/db")))
    assert "raise the quota" in koncli(namespace, "explain", "deployment/web")
    namespace.apply(quota | {"spec": {"hard": {"pods": "4"}}})
    namespace("rollout", "status", "deployment/web", "--timeout=180s")


def test_a_workload_whose_pods_the_webhook_refuses_is_a_cause(namespace):
    namespace.apply(servers("Deployment", "web", wait_for="job/a-$(label:version)"), servers("Deployment", "idle"))
    namespace("scale", "deployment/idle", "--replicas=0")
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")
    shown_by_all(namespace, "deployment/web cannot create its pods: Konductor's webhook refuses them")
    assert "correct the pod template" in koncli(namespace, "explain", "deploy/web")
    assert [status_of(namespace, each) for each in ("deployment/idle", "secret/konductor-connection")] == [0, 2]
    namespace.apply(servers("Deployment", "web"))
    namespace("rollout", "status", "deployment/web", "--timeout=180s")
    soon(lambda: not causes(namespace), "the refusal is over")


@contextmanager
def webhook_down():
    deployment = "-n", SYSTEM, "deployment/konductor-webhook"
    replicas = kubectl("get", *deployment, "-o", "jsonpath={.spec.replicas}")
    kubectl("scale", *deployment, "--replicas=0")
    try:
        soon(lambda: "konductor-webhook" not in kubectl("-n", SYSTEM, "get", "pods"), "the webhook is down")
        yield
    finally:
        kubectl("scale", *deployment, f"--replicas={replicas}")
        kubectl("rollout", "status", *deployment, "--timeout=180s")


def test_a_webhook_that_is_down_is_a_cause_also_in_a_namespace_without_a_connection(namespace):
    cause = "statefulset/db cannot create its pods: Konductor's webhook did not answer"
    with new_namespace(is_labelled=False) as fresh:
        with webhook_down():
            for place in (namespace, fresh):
                place.apply(servers("StatefulSet", "db", wait_for="job/migrate"))
            shown_by_all(namespace, cause)
            assert cause in causes(fresh, "sts/db")
        soon(lambda: causes(namespace) == "job/migrate does not exist", "the pod exists, and waits")


def test_the_trouble_of_a_pod_without_annotations_is_the_cause_for_its_waiters(namespace):
    crashing, mounting, lacking = servers("Deployment", "api"), servers("StatefulSet", "db"), job("migrate", "true", {})
    api, db, migrate = (workload["spec"]["template"]["spec"] for workload in (crashing, mounting, lacking))
    api["containers"][0] |= {"command": ["sh", "-c", "exit 9"], "readinessProbe": {"exec": {"command": ["false"]}}}
    db["volumes"] = [{"name": "tls", "secret": {"secretName": "tls"}}]
    db["containers"][0]["volumeMounts"] = [{"name": "tls", "mountPath": "/tls"}]
    migrate["containers"][0]["envFrom"] = [{"secretRef": {"name": "login"}}]
    waiter = annotated("web", "true", wait_for="deployment/api, service/db, job/migrate")
    namespace.apply(crashing, mounting, lacking, service("db", "db"), waiter)
    shown_by_all(namespace, "exited with code 9", 'secret "tls" not found', 'secret "login" not found')


def test_the_printed_command_starts_two_apps_that_wait_for_each_others_service(namespace):
    for name, other in ("orders", "billing"), ("billing", "orders"):
        namespace.apply(service(name, name), servers("Deployment", name, wait_for=f"service/{other}"))
    shown_by_all(namespace, "likely a deadlock")
    soon(lambda: "Override" in koncli(namespace, "explain"), "a pod is known to take no locks")
    (cause,) = explained(namespace)["causes"]
    subprocess.run(shlex.split(cause["remedies"][-1]["command"]), check=True)
    namespace("rollout", "status", "deployment/orders", "deployment/billing", "--timeout=180s")
