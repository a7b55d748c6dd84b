"""The commands of docs/bypass.md, with apps running."""

import subprocess
from contextlib import contextmanager

import pytest
import yaml

from tests.e2e.cluster import SYSTEM, Namespace, kubectl
from tests.e2e.installation import ready
from tests.e2e.pods import annotated, job
from tests.e2e.programs import STAY, eventually, konductor
from tests.e2e.way_out import app, commands, release, replace_pods, run, running_pods
from tests.support import needs
from tests.support.kuberc import USUAL, home_with

PAGE = "bypass.md"
PARTS = {"statefulset/konductor-redis": 1, "deployment/konductor-webhook": 2, "deployment/konductor-controller": 2}


@contextmanager
def all_down():
    system = Namespace(SYSTEM)
    system("scale", *PARTS, "--replicas=0")
    try:
        eventually("Konductor has no pod", lambda: not system("get", "pods", "-o", "name"))
        yield
    finally:
        for part, replicas in PARTS.items():
            system("scale", part, f"--replicas={replicas}")
        for part in PARTS:
            ready(part)


def start_migration(namespace):
    """Start a pod whose own init container runs under a lock."""
    migrating = app("migrating", "StatefulSet", acquire_mutex="schema", acquire_for="migrate", ttl="1h")
    spec = migrating["spec"]["template"]["spec"]
    spec["initContainers"] = [{**spec["containers"][0], "name": "migrate"}]
    namespace.apply(konductor("Mutex", "schema"), migrating)
    started = 'jsonpath={..initContainerStatuses[?(@.name=="migrate")].started}'
    eventually("it migrates", lambda: namespace("get", "pods", "-l", "app=migrating", "-o", started) == "true")


def test_a_bypass_starts_every_app_and_going_back_strands_none(namespace, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", home_with(tmp_path, USUAL))  # kubectl's preferences must not matter
    release(namespace)
    start_migration(namespace)
    namespace.apply(konductor("Mutex", "m"), konductor("Barrier", "b", expected=1))
    namespace.apply(app("holder", acquire_mutex="m", ttl="1h"))
    untouched = running_pods(namespace, "web", "holder")
    queued = annotated("queued", STAY, wait_for="job/never")
    queued["spec"]["schedulingGates"] = [{"name": "example.com/queue"}]
    namespace.apply(
        queued,
        app("gated", wait_for="job/never"),
        app("store", "StatefulSet", wait_for="job/never", acquire_mutex="m", sidecar="false"),
        job("locker", annotated("locker", "true", acquire_mutex="m"), backoffLimit=0),
        job("plain", annotated("plain", "true", acquire_mutex="m", sidecar="false"), backoffLimit=0),
        job("stage", annotated("stage", "true", wait_barrier="b"), backoffLimit=0),
        annotated("bare", STAY, acquire_mutex="m", sidecar="false"),
    )
    namespace.until_status("mutex/m", {"waiting": 3})
    namespace.until_status("barrier/b", {"waiting": 1})
    listing = commands(PAGE, "2. List the waiting pods")

    with all_down():
        namespace.apply(app("agent", "DaemonSet", wait_for="job[stage=gone]:2", run="$(label:version)"))
        eventually("its pod is refused", lambda: "failed calling webhook" in namespace("get", "events"))
        run(namespace, *commands(PAGE, "1. Let new pods in") * 2)  # a repeat must keep the saved label
        assert sorted(line.partition("-")[0] for line in run(namespace, *listing).splitlines()) == [
            "reapply bare",
            *(f"recreate {name}" for name in ("locker", "plain", "stage", "store")),
            "ungate gated",
            "ungate queued",
        ]
        run(namespace, *listing, *commands(PAGE, "3. Start the waiting pods"))
        running_pods(namespace, "gated", "store", "agent")
        namespace("wait", "--for=condition=Complete", "jobs", "--all", "--timeout=60s")
        assert namespace.get("pod/queued")["spec"]["schedulingGates"] == [{"name": "example.com/queue"}]
        assert run(namespace, *listing) == "reapply bare\n"
        namespace("delete", "pod/bare")

    record, restore_label = commands(PAGE, "Go back")
    with pytest.raises(subprocess.CalledProcessError):
        run(Namespace("misspelled"), record)
    printed = run(namespace, record)
    assert printed.count(" recorded\n") == 3
    assert "warning: deployment/idle has no started pod" in printed
    assert "store-0" in run(namespace, restore_label)
    assert namespace.get(f"namespace/{namespace.name}")["metadata"]["labels"]["konductor.io/enabled"] == "true"
    assert running_pods(namespace, "web", "holder") == untouched
    namespace("delete", "deployment/holder")
    replace_pods(namespace, "web", "gated", "store", "agent")
    namespace.until_status("mutex/m", {"holder": "store-0"})


@pytest.mark.parametrize("value", ["true", "false", None])
def test_going_back_restores_the_label_once_and_only_after_a_bypass(namespace, value):
    def label_after(*blocks):
        run(namespace, *blocks)
        return namespace.get(f"namespace/{namespace.name}")["metadata"]["labels"].get("konductor.io/enabled")

    def set_label(wanted):
        change = f"={wanted}" if wanted else "-"
        kubectl("label", "--overwrite", "namespace", namespace.name, f"konductor.io/enabled{change}")

    (bypass,) = commands(PAGE, "1. Let new pods in")
    _, restore_label = commands(PAGE, "Go back")
    set_label(value)
    assert label_after(restore_label) == value
    assert label_after(bypass, bypass) == "false"
    assert label_after(restore_label) == value
    assert label_after(restore_label) == value
    for later_value in ("true", "false"):
        set_label(later_value)
        assert label_after(restore_label) == later_value


def test_after_the_removal_apps_run_and_helm_upgrades_them(namespace, tmp_path):
    """The next test finds no Konductor, and installs it again. test_pages.py uninstalls a Helm release."""
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")

    def upgrade(name, *documents):
        (tmp_path / "templates/all.yaml").write_text(yaml.safe_dump_all(documents))
        command = [needs.program("helm"), "upgrade", "--install", name, tmp_path, "-n", namespace.name]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.stderr if done.returncode else "upgraded"

    assert upgrade("shop", konductor("Mutex", "m"), app("web", acquire_mutex="m")) == "upgraded"
    running_pods(namespace, "web")
    check = commands(PAGE, "1. Take Konductor out of your apps")[-1:]  # tests/recipes/tasks runs the other blocks
    left = run(namespace, *check)
    assert "mutex.konductor.io/m" in left
    assert "web-" in left
    kubectl("label", "namespace", namespace.name, "konductor.io/enabled-")
    assert upgrade("shop", app("web")) == "upgraded"
    eventually("nothing depends on Konductor", lambda: not run(namespace, *check))
    assert upgrade("missed", konductor("Mutex", "missed")) == "upgraded"
    untouched = running_pods(namespace, "web")

    with_kubectl, _ = commands(PAGE, "2. Uninstall")
    delete_rest = commands(PAGE, "3. Delete the rest")
    run(namespace, with_kubectl, *delete_rest)
    assert running_pods(namespace, "web") == untouched
    assert not namespace.there("secret/konductor-connection")
    assert upgrade("shop", app("web"), app("api")) == "upgraded"
    running_pods(namespace, "web", "api")

    assert "no matches for kind" in upgrade("missed", app("late"))
    run(namespace, *commands(PAGE, "If Helm can no longer upgrade a release"))
    assert upgrade("missed", app("late")) == "upgraded"
    run(namespace, *delete_rest)
    assert "konductor" not in kubectl("get", "crd,validatingadmissionpolicy,mutatingwebhookconfiguration", "-o", "name")
