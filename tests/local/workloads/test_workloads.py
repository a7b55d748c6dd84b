"""Manifests for a cluster run locally as they do there, with the fields that they commonly have."""

import os
import signal
from typing import TYPE_CHECKING, Any

import pytest

from tests.local.running import bare_pod, container, deployment, job

if TYPE_CHECKING:
    from tests.local.running import Local, Manifest

pytestmark = pytest.mark.extended

TIDY = "trap 'echo tidy; exit 0' TERM"
"""The first command of a container that may be stopped as soon as it is seen to run."""
STAY = "while :; do sleep 0.05; done"


def stateful_set(name: str, script: str, **spec: Any) -> Manifest:
    """A StatefulSet of one container with a claim of its own at /data."""
    mounts = [{"name": "data", "mountPath": "/data"}]
    made = deployment(name, script, deployment=spec, container={"volumeMounts": mounts})
    made["spec"] |= {"serviceName": name, "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {}}]}
    return made | {"kind": "StatefulSet"}


def test_a_stateful_set_starts_one_pod_after_the_other_with_names_and_claims_of_their_own(local: Local) -> None:
    script = f"{TIDY}; ls /data; touch /data/up; echo $HOSTNAME $ORDINAL; {STAY}"
    search = stateful_set("search", script, replicas=2, ordinals={"start": 3})
    pod = search["spec"]["template"]["spec"]["containers"][0]
    pod["env"] = [
        {"name": "ORDINAL", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['apps.kubernetes.io/pod-index']"}}}
    ]
    pod["readinessProbe"] = {"exec": {"command": ["test", "-e", "/data/up"]}, "periodSeconds": 1}
    result = local.run(search, args=("--keep",))
    assert result.code == 0, result
    assert result.said() == ["search-3 3", "search-4 4", "tidy", "tidy"]
    claims = next(line for line in result.lines if "kept: " in line).split("the claims are in ")[1].rstrip(")")
    assert sorted(os.listdir(claims)) == ["data-search-3", "data-search-4"]  # noqa: PTH208 - names only


@pytest.mark.usefixtures("namespaces")
def test_pods_reach_services_and_each_other_by_name(local: Local) -> None:
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": {"ports": [{"port": 5432}]}}
    script = "getent hosts db db.default.svc.cluster.local work-0.crew old.example | awk '{print $1, $2}'"
    spec = {"completions": 1, "completionMode": "Indexed"}
    aliases = [{"ip": "10.1.2.3", "hostnames": ["old.example"]}]
    result = local.run(service, job("work", script, job=spec, subdomain="crew", hostAliases=aliases))
    names = "db", "db.default.svc.cluster.local", "work-0.crew"
    assert result.said() == [*(f"127.0.0.1 {name}" for name in names), "10.1.2.3 old.example"]


def test_init_containers_wait_for_services_as_the_documentation_of_kubernetes_does(
    local: Local, mounts: tuple[str, ...]
) -> None:
    account = "/var/run/secrets/kubernetes.io/serviceaccount"
    wait = container(f"until nslookup db.$(cat {account}/namespace).svc.cluster.local; do sleep 2; done", "init-db")
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": {"ports": [{"port": 5432}]}}
    result = local.run(service, job("work", "echo works", init=[wait]), args=(*mounts, "--timeout", "50s"))
    assert (result.code, result.said()) == (0, ["works"])


def test_an_init_container_changes_no_setting_of_this_machine(local: Local) -> None:
    result = local.run(job("work", "sysctl -w konductor.none=1 && chown $(id -u) / && echo unchanged"))
    assert (result.code, result.said()) == (0, ["unchanged"])


def test_projected_volumes_have_files_from_config_maps_and_the_pod(local: Local) -> None:
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"mode": "fast"}}
    fields = {
        "items": [
            {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}},
            {
                "path": "memory",
                "resourceFieldRef": {"containerName": "main", "resource": "limits.memory", "divisor": "1Mi"},
            },
        ]
    }
    sources = [{"configMap": {"name": "settings"}}, {"downwardAPI": fields}, {"serviceAccountToken": {"path": "token"}}]
    pod = bare_pod(
        "work",
        "cd /all; echo why > /dev/termination-log; grep app labels; tail -n +1 m*; echo; echo $CPU",
        volumes=[{"name": "all", "projected": {"sources": sources}}],
        container={
            "volumeMounts": [{"name": "all", "mountPath": "/all"}],
            "resources": {"limits": {"memory": "1Gi", "cpu": 0.5}},
            "env": [{"name": "CPU", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "divisor": "1m"}}}],
        },
    )
    pod["metadata"]["labels"] = {"app": "shop"}
    result = local.run(settings, pod)
    assert result.said() == ['app="shop"', "==> memory <==", "1024", "==> mode <==", "fast", "500"]
    assert "-- ignored: serviceAccountToken, resources" in result.lines


def test_storage_elsewhere_starts_empty_and_is_shared_by_the_pods(local: Local, mounts: tuple[str, ...]) -> None:
    here = local.folder / "here"
    here.mkdir()
    (here / "file").write_text("of this machine\n", encoding="utf-8")
    volumes = [
        {"name": "share", "nfs": {"server": "files", "path": "/"}},
        {"name": "node", "hostPath": {"path": str(here)}},
        {"name": "file", "hostPath": {"path": str(here / "file"), "type": "File"}},
    ]
    places = [{"name": "share", "mountPath": "/share"}, {"name": "file", "mountPath": "/etc/file"}]
    fields: dict[str, Any] = {
        "volumes": volumes,
        "container": {"volumeMounts": [*places, {"name": "node", "mountPath": "/node"}]},
    }
    writes = job("writes", "cat /etc/file > /node/x; ls /node; echo shared > /share/x", **fields)
    reads = job("reads", "until cat /share/x 2>/dev/null; do sleep 0.05; done; ls /node /etc/file", **fields)
    result = local.run(writes, reads, args=mounts)
    assert result.code == 0, result
    assert "shared" in result.said()
    assert [each.name for each in here.iterdir()] == ["file"]
    assert f"-- hostPath {here} starts as an empty directory: pods do not write to this machine" in result.lines


def test_hooks_run_after_the_start_and_before_the_end_of_a_container(local: Local) -> None:
    state = f"{local.folder}/state"
    hooks = {
        "postStart": {"exec": {"command": ["sh", "-c", f"echo started >> {state}"]}},
        "preStop": {"exec": {"command": ["sh", "-c", f"echo stopping >> {state}"]}},
    }
    script = f"trap 'cat {state}; exit 0' TERM; while :; do sleep 0.05; done"
    result = local.run(deployment("web", script, container={"lifecycle": hooks}))
    assert (result.code, result.said()) == (0, ["started", "stopping"])


def test_a_container_whose_post_start_hook_fails_is_stopped(local: Local) -> None:
    hook = "until test -e /s/up; do sleep 0.05; done; exit 7"
    more = {
        "lifecycle": {"postStart": {"exec": {"command": ["sh", "-c", hook]}}},
        "volumeMounts": [{"name": "s", "mountPath": "/s"}],
    }
    result = local.run(bare_pod("web", f"{TIDY}; touch /s/up; {STAY}", container=more, volumes=[{"name": "s"}]))
    assert "-- pod web: container main failed its postStart hook: " in result.out + result.err
    assert result.said() == ["tidy"]


def test_exit_codes_may_restart_a_container_that_otherwise_never_restarts(local: Local) -> None:
    rules = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]
    once = container("test -e /s/x && exit 0; touch /s/x; exit 42", restartPolicy="Never", restartPolicyRules=rules)
    once["volumeMounts"] = [{"name": "s", "mountPath": "/s"}]
    pod = bare_pod("work", "", volumes=[{"name": "s"}])
    pod["spec"]["containers"] = [once]
    result = local.run(pod)
    assert result.code == 0, result
    assert "-- pod work: container main has ended (exit code 42): restarting now" in result.lines


def test_a_pod_that_always_restarts_counts_once_it_has_done_its_work(local: Local) -> None:
    result = local.run(bare_pod("alone", "echo done", restartPolicy="Always"))
    assert (result.code, result.said()[0]) == (0, "done")


def test_with_stay_the_server_and_other_pods_survive_a_failure(local: Local) -> None:
    other = bare_pod("other", f"{TIDY}; echo serves; {STAY}")
    run = local.start(job("broken", "exit 7", job={"backoffLimit": 0}), other, args=("--stay",))
    run.wait_for("serves")
    run.wait_for("container main: exit code 7; running until Ctrl-C: pod/other, the embedded server")
    run.signal(signal.SIGINT)
    result = run.finish()
    assert (result.code, result.said()) == (1, ["serves", "tidy"])
    assert any(line.startswith("broken-") and line.endswith("exit code 7") for line in result.lines)


def test_objects_of_hooks_for_other_moments_are_left_out(local: Local) -> None:
    test, migrate = bare_pod("test", "exit 1"), job("migrate", "echo migrated")
    test["metadata"]["annotations"] = {"helm.sh/hook": "test"}
    migrate["metadata"]["annotations"] = {"helm.sh/hook": "pre-install,pre-upgrade"}
    result = local.run(test, migrate)
    assert (result.code, result.said()) == (0, ["migrated"])
    assert "-- left out: Pod test" in result.lines
