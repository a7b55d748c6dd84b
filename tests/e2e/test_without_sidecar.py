"""Pods with `sidecar: "false"` under a real kubelet, Job controller and admission policy."""

import json
import shlex

import pytest

from tests.e2e.cluster import kubectl, lose_everything, new_namespace
from tests.e2e.installation import CONTROLLER, with_webhook_settings
from tests.e2e.pods import annotated, ended, job
from tests.e2e.programs import STAY, konductor
from tests.recipes.apps import CONTAINER, App, runnable, soon
from tests.recipes.pages import block, manifests

PAGE = "../without-a-sidecar"
GRANT = "cd /var/run/konductor/grants/semaphore-warehouse; echo $(cat token) $(cat slot) $SLOT $KONDUCTOR_REDIS_URL"


@pytest.fixture
def namespace():
    with new_namespace(is_labelled=False) as made:
        yield made


def start_load(namespace):
    semaphore, load = runnable(PAGE, "kind: Job")
    load["spec"]["template"]["spec"]["containers"][0] |= manifests(PAGE, "fieldRef")[0]
    assert "Warning" not in namespace.apply(semaphore, load)
    return semaphore


def holders(namespace, waiting):
    """Return token and slot of the two pods without a gate, which must be those that the semaphore lists."""
    namespace.until_status("semaphore/warehouse", {"waiting": waiting, "holdersTotal": 2})
    grants = {}
    for lease in namespace.get("semaphore/warehouse")["status"]["holders"]:
        App(namespace, lease["pod"]).starts()
        grants[lease["pod"]] = namespace("exec", lease["pod"], "--", "sh", "-c", GRANT).split()
        assert grants[lease["pod"]] == [str(lease["token"]), *lease["slots"] * 2]
    assert sum("schedulingGates" in pod["spec"] for pod in namespace.get("pods")["items"]) == waiting
    return grants


def finish_load(namespace):
    for waiting in (2, 0):
        for name in holders(namespace, waiting):
            App(namespace, name).exits()
    namespace.until_status("job/load", {"succeeded": 4})
    namespace.until_status("semaphore/warehouse", {"holdersTotal": 0})


@pytest.mark.core
def test_pods_take_turns_and_read_their_tokens_and_slots(namespace):
    start_load(namespace)
    finish_load(namespace)


def test_the_chart_drops_the_sidecar_of_new_pods_that_need_none(namespace):
    def has_sidecar(pod):
        return "konductor-keeper" in [container["name"] for container in pod["spec"].get("initContainers", ())]

    def next_pod_has_sidecar():
        trial = json.dumps(annotated("trial", "true", acquire_mutex="m"))
        return has_sidecar(json.loads(namespace("create", "--dry-run=server", "-o", "json", "-f", "-", given=trial)))

    namespace.apply(konductor("Mutex", "m"))
    with with_webhook_settings("webhook.sidecar.inject=when-needed"):
        assert "Warning" not in namespace.apply(job("first", annotated("", STAY, acquire_mutex="m")))
        namespace.until_status("job/first", {"ready": 1})
        (first,) = namespace.get("pods")["items"]
        assert (has_sidecar(first), first["metadata"]["annotations"]["konductor.io/sidecar"]) == (False, "false")
        assert "konductor.io/sidecar" not in namespace.get("job/first")["spec"]["template"]["metadata"]["annotations"]
        needing = [
            annotated("chosen", "true", acquire_mutex="m", sidecar="true"),
            annotated("expiring", "true", acquire_mutex="m", ttl="1m"),
        ]
        assert "Warning" not in namespace.apply(annotated("second", "true", acquire_mutex="m"), *needing)
        namespace.until_status("mutex/m", {"waiting": 3})

    # Taking the value back changes only the pods that are created afterwards.
    assert next_pod_has_sidecar()
    assert namespace.get(f"pod/{first['metadata']['name']}")["status"]["phase"] == "Running"
    namespace.until_status("mutex/m", {"waiting": 3})
    namespace("delete", "job/first")
    ended(namespace, "second", "chosen", "expiring")
    assert [has_sidecar(namespace.get(f"pod/{name}")) for name in ("second", "chosen", "expiring")] == [
        False,
        True,
        True,
    ]


def test_the_leases_outlast_data_loss_and_a_new_resource(namespace):
    semaphore = start_load(namespace)
    before = holders(namespace, 2)
    lose_everything()
    soon(lambda: "Restored" in namespace("get", "events"), "the semaphore is restored")
    assert holders(namespace, 2) == before
    namespace("delete", "semaphore/warehouse")
    lose_everything()
    namespace.apply(semaphore)
    assert holders(namespace, 2) == before
    finish_load(namespace)


def test_a_superseded_job_ends_by_its_usual_rule(namespace):
    holder = annotated("holder", CONTAINER["command"][2], acquire_mutex="m", sidecar="false")
    namespace.apply(konductor("Mutex", "m", onConflict="Skip"), holder)
    App(namespace, "holder").starts()
    policy = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [7]}}]}
    namespace.apply(job("late", holder, podFailurePolicy=policy))
    namespace("wait", "--for=condition=Failed", "job/late", "--timeout=60s")
    ((_, _, status, _),) = namespace.rows("pods", "-l", "job-name=late")[1:]
    assert status == "Superseded"


def job_with_the_rules_of_the_page(name, template):
    (rules,) = manifests(PAGE, "PodScheduled")
    return job(name, template, backoffLimit=0, **rules)


def test_a_job_outlasts_an_empty_node_pool_only_with_the_rules_of_the_page(namespace):
    spot = annotated("spot", "true", acquire_mutex="m", sidecar="false", schedule_timeout="3s")
    spot["spec"]["nodeSelector"] = {namespace.name: "spot"}
    usual = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}
    namespace.apply(konductor("Mutex", "m"), job("usual", spot, backoffLimit=0, podFailurePolicy=usual))
    namespace.until_status("mutex/m", {"phase": "Locked"})
    namespace.apply(job_with_the_rules_of_the_page("patient", spot))
    namespace("wait", "--for=condition=Failed", "job/usual", "--timeout=60s")

    # This pod gets the mutex only when the pod of `patient` has been deleted too.
    namespace.apply(annotated("other", CONTAINER["command"][2], acquire_mutex="m", sidecar="false"))
    App(namespace, "other").starts()
    namespace.until_status("mutex/m", {"holder": "other", "waiting": 1})
    assert namespace("get", "events", "--field-selector=reason=StartTimedOut").count("pod/patient-") == 1
    kubectl("label", "nodes", "--all", f"{namespace.name}=spot")
    try:
        App(namespace, "other").exits()
        namespace("wait", "--for=condition=Complete", "job/patient", "--timeout=60s")
    finally:
        kubectl("label", "nodes", "--all", f"{namespace.name}-")
    assert "failed" not in namespace.get("job/patient")["status"]


def test_a_skipped_job_stays_failed_with_the_rules_of_the_page(namespace):
    holder = annotated("holder", CONTAINER["command"][2], acquire_mutex="m", sidecar="false")
    namespace.apply(konductor("Mutex", "m", onConflict="Skip"), holder)
    App(namespace, "holder").starts()
    namespace.apply(job_with_the_rules_of_the_page("late", holder))
    namespace("wait", "--for=condition=Failed", "job/late", "--timeout=60s")
    assert {condition["reason"] for condition in namespace.get("job/late")["status"]["conditions"]} == {
        "PodFailurePolicy"
    }
    ((_, _, status, _),) = namespace.rows("pods", "-l", "job-name=late")[1:]
    assert status == "Superseded"


def test_the_rules_of_the_page_would_keep_a_job_from_failing_with_its_barrier(namespace):
    waiter = annotated("waiter", "true", wait_barrier="b", sidecar="false")
    namespace.apply(konductor("Barrier", "b", expected=2, timeout="1s"))
    namespace.apply(annotated("first", "true", arrive_barrier="b"))
    namespace.until_status("barrier/b", {"phase": "Failed"})
    namespace.apply(job_with_the_rules_of_the_page("endless", waiter))
    failed_pods = "pods", "-l", "job-name=endless", "--field-selector=status.phase=Failed"
    soon(lambda: len(namespace.rows(*failed_pods)[1:]) > 1, "the Job replaces its failed pod")


def test_a_pod_whose_image_is_on_the_node_outlasts_its_start_timeout_in_a_hook(namespace):
    def pod(name):
        return annotated(name, CONTAINER["command"][2], acquire_mutex="m", sidecar="false", start_timeout="15s")

    slow = pod("slow")
    # The hook lasts for the timeout and two further checks of the controller.
    slow["spec"]["containers"][0]["lifecycle"] = {"postStart": {"exec": {"command": ["sleep", "30"]}}}
    namespace.apply(konductor("Mutex", "m"), slow)
    namespace.until_status("mutex/m", {"holder": "slow"})
    namespace.apply(pod("next"))
    App(namespace, "slow").starts()
    namespace.until_status("mutex/m", {"holder": "slow", "waiting": 1})
    assert "StartTimedOut" not in namespace("get", "events")


def test_a_pod_whose_gate_a_user_removes_is_reported_and_deleted(namespace):
    def pod(name):
        return annotated(name, CONTAINER["command"][2], acquire_mutex="m", sidecar="false", on_lost="delete-pod")

    namespace.apply(konductor("Mutex", "m"), pod("holder"))
    App(namespace, "holder").starts()
    namespace.apply(pod("forced"))
    namespace.until_status("mutex/m", {"waiting": 1})
    namespace(*shlex.split(block("../wait-for", "schedulingGates").replace("NAME", "forced"))[1:])
    soon(lambda: "removed by hand" in namespace("get", "events"), "the pod has an Event")
    namespace("wait", "--for=delete", "pod/forced", "--timeout=60s")
    namespace.until_status("mutex/m", {"waiting": 0, "holder": "holder"})


def test_the_controller_may_write_grants_only_to_a_gated_pod_without_a_sidecar(namespace):
    def may_write(pod, annotation="grant.konductor.io/token"):
        patch = json.dumps({"metadata": {"annotations": {annotation: "1"}}})
        return "denied request" not in namespace(CONTROLLER, "patch", "pod", pod, "-p", patch, check=False)

    namespace.apply(
        konductor("Mutex", "m"),
        annotated("started", CONTAINER["command"][2], acquire_mutex="m", sidecar="false"),
        annotated("gated", "true", acquire_mutex="missing", sidecar="False"),
        annotated("ordinary", "true", acquire_mutex="missing", wait_mode="schedule"),
    )
    App(namespace, "started").starts()
    assert list(filter(may_write, ("started", "gated", "ordinary"))) == ["gated"]
    assert not may_write("gated", "konductor.io/priority")
    assert not may_write("started", "grant.konductor.io/released")
