"""koncli outside a cluster, with a kubeconfig and without a Redis URL. `kubectl.py` stands in for kubectl."""

import json
import os
import signal
import sys
from subprocess import TimeoutExpired
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from koncli.cluster.kubectl import _communicate
from konductor_core.conditions.wait_for import Unmet
from konductor_core.flows.maintenance import election
from konductor_core.flows.reading import gated_pods
from konductor_core.storage import acl
from tests.cli import redis_pods
from tests.cli.conftest import cli_on
from tests.cli.kubectl import Kubectl
from tests.core.explain.live.given import check as condition
from tests.support.awaited_pods import pod, waiting
from tests.support.certificates import Authority
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import free_port, until

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.cli.running import Cli
    from tests.conftest import FreshServer
    from tests.support.servers import Server

HOST = "konductor-redis.konductor-system.svc"
POD = "pod/konductor-redis-0:6379"
URL = f"redis://{HOST}:6379/0"


@pytest.fixture
def kubectl(tmp_path: Path) -> Kubectl:
    return Kubectl(tmp_path / "kubectl")


@pytest.fixture
def redis(fresh_server: FreshServer) -> Server:
    return fresh_server(tcp=True)


@pytest.fixture
def cli(kubectl: Kubectl, redis: Server, tmp_path: Path) -> Iterator[Cli]:
    """Run koncli on a machine with a kubeconfig, whose cluster has `redis` for the namespace `etl`."""
    kubectl.secret("etl", URL)
    kubectl.write("addresses", {POD: redis.port})
    with cli_on(redis.url, tmp_path) as made:
        kubectl.prepare(made.env)
        yield made


def test_koncli_finds_redis_by_the_secret_and_names_the_context_before_a_change(cli: Cli) -> None:
    created = cli.ok("barrier", "create", "extracted", "--expected", "2")
    assert created.err == "context dev, namespace etl\n"
    assert cli.k.barrier("extracted").status().arrived == 0
    assert cli.ok("barrier", "status", "extracted").err == ""


def test_two_calls_of_kubectl_are_enough_and_none_outlives_koncli(cli: Cli, kubectl: Kubectl) -> None:
    cli.ok("get", "barriers")
    assert kubectl.calls == [
        "--context=dev get --raw /api/v1/namespaces/etl/secrets/konductor-connection",
        f"--context=dev port-forward --address=127.0.0.1 -n konductor-system {POD.replace(':', ' :')}",
    ]
    assert kubectl.forwards() == []


def test_with_a_url_kubectl_is_not_asked(cli: Cli, kubectl: Kubectl, redis: Server) -> None:
    cli.ok("get", "barriers", KONDUCTOR_REDIS_URL=redis.url)
    cli.ok("get", "barriers", "--redis-url", redis.url)
    cli.ok("version")
    assert kubectl.calls == []


def test_the_library_never_asks_a_cluster(cli: Cli, kubectl: Kubectl) -> None:
    script = "from konductor_core import Konductor; print(Konductor().settings.redis_url)"
    assert cli.shell(f'{sys.executable} -c "{script}"').out == "redis://localhost:6379/0\n"
    assert kubectl.calls == []


def test_a_chosen_context_replaces_the_url_of_a_variable(cli: Cli, kubectl: Kubectl) -> None:
    kubectl.secret("etl", URL, context="prod")
    cli.ok("mutex", "create", "m", "--context", "prod", KONDUCTOR_REDIS_URL="redis://127.0.0.1:1")
    assert cli.k.mutex("m").status().phase == "Unlocked"
    assert all(call.startswith("--context=prod ") for call in kubectl.calls)


def test_each_namespace_has_its_own_user(cli: Cli, kubectl: Kubectl, redis: Server) -> None:
    with redis.client() as admin:
        for name in ("a", "b"):
            admin.execute_command(
                "ACL", "SETUSER", name, "on", f">{name}", f"~konductor:{{team-{name}}}*", "&*", "+@all"
            )
            kubectl.secret(f"team-{name}", URL.replace("//", f"//{name}:{name}@"))
    for name in ("a", "b"):
        cli.ok("mutex", "create", name, "-n", f"team-{name}")
        assert cli.ok("get", "mutexes", "-n", f"team-{name}", "-o", "name").out == f"mutex/{name}\n"


def test_a_newer_koncli_than_the_controller_says_that_its_functions_are_missing(
    cli: Cli, kubectl: Kubectl, redis: Server
) -> None:
    with redis.client() as admin:
        admin.execute_command("FUNCTION", "FLUSH")
        admin.execute_command("ACL", "SETUSER", "etl", "on", ">pw", *acl.tenant("etl"))
    kubectl.secret("etl", URL.replace("//", "//etl:pw@"))
    result = cli("barrier", "status", "b")
    assert "lacks the functions of this release" in result.error
    assert "hint: a controller of this release loads them" in result.err


def test_a_namespace_without_the_secret_uses_localhost_and_says_why(cli: Cli) -> None:
    missing = "context dev has no Secret konductor-connection in namespace default"
    result = cli("mutex", "delete", "no-such-mutex", "--ignore-not-found", "-n", "default", KONDUCTOR_RETRIES="0")
    assert result.err.startswith(f"redis://localhost:6379: {missing}\n")
    if result.code:
        assert f"hint: {missing}: choose another with -n" in result.err
    named = cli("get", "barriers", "-n", "default", "--context", "dev")
    assert named.code == 5
    assert named.error == missing


@pytest.mark.parametrize(
    "word, text, hint",
    [
        (
            "--raw",
            'secrets "konductor-connection" is forbidden: User "jane" cannot get resource "secrets"',
            "the ClusterRole konductor-connection, bound in that namespace, grants this",
        ),
        (
            "port-forward",
            'pods "konductor-redis-0" is forbidden: User "jane" cannot create resource "pods/portforward"',
            "the Role konductor-redis-portforward grants this",
        ),
    ],
)
def test_a_missing_right_is_named_with_the_way_around_it(
    word: str, text: str, hint: str, cli: Cli, kubectl: Kubectl
) -> None:
    kubectl.write("refusal", {word: f"Error from server (Forbidden): {text}"})
    result = cli("barrier", "status", "extracted")
    assert result.code == 5
    assert text in result.error
    instead = "kubectl -n etl get barriers.konductor.io extracted -o yaml shows the same status"
    assert f"hint: {hint}; {instead}" in result.err
    assert cli("doctor").out.startswith("fail     connection   context dev: Error from server (Forbidden)")


@pytest.mark.parametrize(
    "text",
    ["error: You must be logged in to the server (Unauthorized)", "Unable to connect to the server: no route to host"],
)
def test_a_cluster_that_does_not_answer_is_not_taken_for_one_without_redis(
    text: str, cli: Cli, kubectl: Kubectl
) -> None:
    kubectl.write("refusal", {"get": f"run `cloud login` first\n{text}"})
    result = cli("mutex", "create", "m")
    assert result.code == 5
    assert result.err.splitlines()[:2] == [
        "run `cloud login` first",
        f"error: context dev: {text.removeprefix('error: ')}",
    ]


def test_a_secret_without_a_connection_is_named_once(cli: Cli, kubectl: Kubectl) -> None:
    kubectl.secret("etl", "konductor-redis")
    result = cli("get")
    assert result.code == 5
    assert result.error.startswith("redis-url in the Secret konductor-connection of context dev has no scheme")


def test_an_unknown_context_is_named_once(cli: Cli) -> None:
    result = cli("get", "--context", "prd")
    assert result.code == 64
    assert result.error == "kubeconfig has no context 'prd'"


def test_without_kubectl_the_error_names_it(cli: Cli, kubectl: Kubectl) -> None:
    (kubectl.folder / "bin" / "kubectl").unlink()
    result = cli("get", "barriers", PATH="/nowhere")
    assert result.code == 5
    assert result.error == "context dev: kubectl cannot be run: No such file or directory"


def test_a_login_that_takes_longer_than_the_timeout_is_shown_and_waited_for(cli: Cli, kubectl: Kubectl) -> None:
    kubectl.write("login", "enter the code ABCD\n")
    running = cli.start("get", "barriers")
    running.said("enter the code ABCD")
    (kubectl.folder / "login").unlink()
    assert running.end().code == 0


def test_an_error_that_kubectl_prints_just_before_it_exits_is_not_shown_as_a_prompt(capsys) -> None:
    rounds = [b"enter the code\n", b"enter the code\nerror: no route\n"]
    process = Mock()
    process.communicate.side_effect = [
        *(TimeoutExpired("kubectl", 1, stderr=text) for text in rounds),
        (b"", rounds[1]),
    ]
    _, errors, shown = _communicate(process)
    assert (capsys.readouterr().err, errors[shown:]) == ("enter the code\n", b"error: no route\n")


def test_tls_verifies_the_host_of_the_url_and_not_the_forwards(
    kubectl: Kubectl, fresh_server: FreshServer, tmp_path: Path
) -> None:
    authority = Authority(tmp_path)
    pair = authority.issue("redis", HOST)
    port = free_port()
    tls = {"tls-port": str(port), "tls-cert-file": str(pair.certificate), "tls-key-file": str(pair.key)}
    server = fresh_server(
        "redis", options=tls | {"tls-ca-cert-file": str(authority.certificate), "tls-auth-clients": "no"}
    )
    kubectl.write("addresses", {POD: port, "service/other:6379": port})
    trusted = {"ca.crt": authority.certificate.read_text()}
    kubectl.secret("etl", f"rediss://{HOST}:6379/0", **trusted)
    kubectl.secret("other", "rediss://other.konductor-system.svc:6379/0", **trusted)
    with cli_on(server.url, tmp_path) as cli:
        kubectl.prepare(cli.env)
        cli.ok("mutex", "create", "m")
        refused = cli("mutex", "create", "m", "-n", "other")
    assert refused.code == 5
    assert "has a certificate for another host" in refused.err


def test_a_redis_outside_the_cluster_is_reached_directly(cli: Cli, kubectl: Kubectl, redis: Server) -> None:
    kubectl.secret("etl", redis.tcp_url)
    assert cli.ok("mutex", "create", "m").err == "context dev, namespace etl\n"
    assert len(kubectl.calls) == 1


@pytest.mark.parametrize("fault", ["killed", "hangs"])
def test_a_wait_continues_after_its_forward_has_ended_or_leads_nowhere(fault: str, cli: Cli, kubectl: Kubectl) -> None:
    cli.k.barrier("b").define(expected=1)
    waiting = cli.start("barrier", "wait", "b", KONDUCTOR_SOCKET_TIMEOUT="500ms")
    waiting.said("0/1 arrived")
    (first,) = kubectl.forwards()
    if fault == "hangs":
        kubectl.write("hangs", "")
    else:
        kubectl.kill_forwards()
        until(lambda: set(kubectl.forwards()) - {first}, "the forward runs again")
    (kubectl.folder / "hangs").unlink(missing_ok=True)
    cli.k.barrier("b").arrive("a")
    assert waiting.end().code == 0


def test_a_wait_may_begin_while_the_pod_restarts(cli: Cli, kubectl: Kubectl) -> None:
    cli.k.barrier("b").define(expected=1)
    kubectl.write(
        "refusal", {"port-forward": "error: unable to forward port because pod is not running. Current status=Pending"}
    )
    assert "cannot be reached (error: unable to forward" in cli("barrier", "status", "b", KONDUCTOR_RETRIES="1").error
    waiting = cli.start("barrier", "wait", "b", "--timeout", "1m")
    until(lambda: len(kubectl.calls) > 6, "the wait tries again")
    (kubectl.folder / "refusal").unlink()
    waiting.said("0/1 arrived")
    waiting.end(signal.SIGINT)


def test_a_killed_koncli_leaves_no_kubectl_behind(cli: Cli, kubectl: Kubectl) -> None:
    cli.k.barrier("b").define(expected=1)
    waiting = cli.start("barrier", "wait", "b")
    waiting.said("0/1 arrived")
    assert kubectl.forwards()
    waiting.end(signal.SIGKILL)
    until(lambda: not kubectl.forwards(), "kubectl has ended")


def test_an_interrupt_of_the_terminal_does_not_cut_the_connection(cli: Cli, kubectl: Kubectl) -> None:
    waiting = cli.start("barrier", "wait", "b")
    waiting.said("does not exist yet")
    assert all(os.getsid(pid) not in {os.getsid(0), os.getsid(waiting.process.pid)} for pid in kubectl.forwards())
    assert waiting.end(signal.SIGINT).code == 130


def test_koncli_within_exec_stays_in_the_cluster_where_exec_began(cli: Cli, kubectl: Kubectl) -> None:
    cli.k.mutex("m").define()
    cli.k.barrier("b").define(expected=1)
    switch = f"sed -i 's/current-context: .*/current-context: prod/' {kubectl.kubeconfig}"
    cli.ok("exec", "--mutex", "m", "--", "sh", "-c", f"{switch}; koncli barrier arrive b")
    assert cli.k.barrier("b").status().arrived == 1


def test_servers_that_a_cluster_names_by_address_are_found_as_pods(
    kubectl: Kubectl, fresh_server: FreshServer, tmp_path: Path
) -> None:
    server = fresh_server(
        tcp=True,
        options={
            "cluster-enabled": "yes",
            "cluster-port": str(free_port()),
            "cluster-announce-ip": "10.1.2.3",
            "cluster-announce-port": "6379",
        },
    )
    with server.client(decode_responses=True) as admin:
        admin.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        until(lambda: "cluster_state:ok" in admin.execute_command("CLUSTER", "INFO"), "the cluster has its slots")
    kubectl.secret("etl", "redis+cluster://nodes.data.svc:6379")
    kubectl.write(
        "addresses", {"service/nodes:6379": server.port, "10.1.2.3": "pod/node-0", "pod/node-0:6379": server.port}
    )
    with cli_on(server.url, tmp_path) as cli:
        kubectl.prepare(cli.env)
        cli.ok("mutex", "create", "m")
        assert "context dev, through kubectl port-forward) answers" in cli("doctor").out


@pytest.mark.extended
def test_the_master_that_sentinels_name_by_address_is_found_as_a_pod(kubectl: Kubectl, tmp_path: Path) -> None:
    (folder := tmp_path / "servers").mkdir()
    with SentinelSet("valkey", folder, replicas=0) as servers:
        master = servers.master.port
        kubectl.secret("etl", f"redis+sentinel://sentinels.data.svc:26379/{SERVICE}")
        ports = {"service/sentinels:26379": servers.sentinel.port, f"pod/redis-0:{master}": master}
        kubectl.write("addresses", {"127.0.0.1": "pod/redis-0", **ports})
        with cli_on(servers.url, tmp_path) as cli:
            kubectl.prepare(cli.env)
            cli.ok("mutex", "create", "m")
    assert len(kubectl.calls) == 4


def test_as_a_plugin_koncli_has_the_name_that_was_typed(cli: Cli) -> None:
    shown = cli.shell("kubectl-konductor mutex create --help")
    assert "Usage: kubectl konductor mutex create" in shown.out
    assert "  kubectl konductor mutex create " in shown.out
    assert "see kubectl konductor mutex --help" in cli.shell("kubectl-konductor mutex create-it").err


def test_kubectl_completes_the_plugins_commands_objects_and_files(cli: Cli) -> None:
    cli.k.mutex("nightly").define()
    cli.k.mutex("weekly").define()
    assert cli.shell("kubectl_complete-konductor mutex delete ni").out == "nightly\n:4\n"
    assert cli.shell("kubectl_complete-konductor mutex cre").out.startswith("create\tCreate ")
    assert cli.shell("kubectl_complete-konductor apply -f ''").out == ":0\n"


def test_completion_looks_in_the_namespace_and_context_of_the_line(cli: Cli, kubectl: Kubectl) -> None:
    kubectl.secret("other", URL, context="prod")
    cli.ok("mutex", "create", "there", "-n", "other", "--context", "prod")
    completed = cli.shell("kubectl_complete-konductor -n other --context prod mutex delete ''")
    assert (completed.out, completed.err) == ("there\n:4\n", "")


def test_a_chosen_context_also_holds_within_exec(cli: Cli, kubectl: Kubectl) -> None:
    (cli.cwd / "config.toml").write_text('redis-url = "redis://127.0.0.1:1"\n')
    kubectl.secret("etl", URL, context="prod")
    elsewhere = {"KONDUCTOR_CONFIG": str(cli.cwd / "config.toml"), "KONDUCTOR_REDIS_URL": "redis://127.0.0.1:1"}
    cli.k.mutex("m").define()
    cli.k.barrier("b").define(expected=1)
    cli.ok("--context", "prod", "exec", "--mutex", "m", "--", "koncli", "barrier", "arrive", "b", **elsewhere)
    assert cli.k.barrier("b").status().arrived == 1


def test_a_rehearsal_asks_no_cluster(cli: Cli, kubectl: Kubectl) -> None:
    arrive = "koncli barrier create b --expected 1 && koncli barrier arrive b"
    container = {"name": "main", "image": "x", "command": ["sh", "-c", arrive]}
    job = {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}}
    manifest = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "arrive"}, "spec": job}
    ran = cli.ok("local", "run", "-", "--then", "koncli barrier status b", stdin=json.dumps(manifest))
    assert "Open" in ran.out + ran.err
    assert kubectl.calls == []


@pytest.mark.parametrize("ready, code, verdict", [(2, 0, "ok"), (0, 6, "fail")])
def test_doctor_checks_the_installation_and_says_what_a_new_namespace_lacks(cli, kubectl, ready, code, verdict):
    kubectl.context("dev", "fresh")
    metadata = {"namespace": "etl", "name": "konductor-controller"}
    body = {"metadata": metadata, "spec": {"replicas": 2}, "status": {"readyReplicas": ready}}
    kubectl.write("deployments", {"controller": body})
    result = cli("doctor", "--context=dev", "-o", "json")
    checks = {check["name"]: check for check in result.json["checks"]}
    assert (result.code, checks["install"]["verdict"], checks["connection"]["verdict"]) == (code, verdict, "ok")
    assert "kubectl label namespace fresh konductor.io/enabled=true" in checks["namespace"]["remedy"]


@pytest.mark.parametrize(
    "phase, spec, remedy",
    [
        ("Pending", {}, "is-default-class=true"),
        ("Pending", {"storageClassName": "gp2"}, "describe pvc data"),
        ("Bound", {}, ""),
    ],
)
def test_doctor_names_a_claim_of_redis_that_has_no_volume(cli, kubectl, phase, spec, remedy):
    kubectl.context("dev", "fresh")
    claim = {"metadata": {"namespace": "system", "name": "data"}, "spec": spec, "status": {"phase": phase}}
    kubectl.write("persistentvolumeclaims", {"data": claim})
    first = cli("doctor", "--context=dev", "-o", "json").json["checks"][0]
    assert (first["name"], first["verdict"]) == ("volume" if remedy else "connection", "fail")
    assert remedy in first["remedy"]


def test_doctor_says_to_delete_a_pod_of_redis_that_has_kept_a_wrong_image(cli, kubectl):
    kubectl.context("dev", "fresh")
    kubectl.write("statefulsets,pods", {"set": redis_pods.stateful_set(), "pod": redis_pods.pod("old", "ErrImagePull")})
    first = cli("doctor", "--context=dev", "-o", "json").json["checks"][0]
    assert "cannot pull the image misspelt:1; the pod has outdated settings" in first["message"]
    assert first["remedy"] == "run kubectl --context dev -n system delete pod konductor-redis-0"


@pytest.mark.parametrize("mark, own", [("green", "blue"), ("blue", "blue"), ("blue", ""), ("blue taking-over", "")])
def test_doctor_compares_the_installation_of_redis_with_the_cluster(cli, kubectl, redis, mark, own):
    verdict = "ok" if mark == "blue" else "fail"
    with redis.client() as admin:
        admin.set("konductor:installation", mark)
    kubectl.write("documents", {"/api/v1/namespaces/kube-system": own and {"metadata": {"uid": own}}})
    (check,) = (check for check in cli("doctor", "-o", "json").json["checks"] if check["name"] == "owner")
    assert (check["verdict"], f"installation {mark.split()[0]}" in check["message"]) == (verdict, True)


def test_doctor_repeats_why_the_controller_does_not_start(cli, kubectl):
    events = [{"lastTimestamp": f"2026-01-0{day}T00:00:00Z", "message": f"reason {day}"} for day in (1, 3, 2)]
    kubectl.write("documents", {"/api/v1/events?fieldSelector=reason%3DForeignRedis": {"items": events}})
    result = cli("doctor", "--context=dev", "-n", "fresh")
    assert (result.code, "the controller does not start: reason 3" in result.out) == (5, True)


@pytest.mark.parametrize("command", ["explain", "top"])
def test_awaited_pods_are_read_from_the_cluster_unless_a_url_names_redis(cli, kubectl, redis, command):
    unmet = Unmet(condition("Job", "migrate", "Complete", "Pending"), "pending", "Pending")
    cli.k.driver.run(gated_pods.publish("etl", [gated_pods.GatedPod("web", 1, (unmet,))]))
    kubectl.write("pods", {"p": pod("p", container=waiting("ErrImagePull"))})
    assert "ErrImagePull" not in cli.ok(command, "-n", "etl", "--redis-url", redis.url).out
    assert kubectl.calls == []
    assert "pod p cannot start: container main: ErrImagePull" in cli.ok(command).out


@pytest.mark.parametrize(
    "ready, refused, has_leader, verdict, text",
    [
        ({"controller": 1, "webhook": 1}, "", True, "ok", "konductor-webhook 1/1"),
        ({"controller": 1, "webhook": 0}, "", True, "fail", "konductor-webhook 0/1"),
        ({"controller": 1, "webhook": 0}, "--all-namespaces", True, "fail", "konductor-webhook 0/1"),
        ({"controller": 1}, "", True, "fail", "no Deployment konductor-webhook"),
        ({"webhook": 1}, "", False, "fail", "no Deployment konductor-controller"),
        ({}, "deployments", True, "unknown", "not checked"),
        ({}, "deployments", False, "fail", "no controller is the leader"),
    ],
)
def test_doctor_checks_the_installation_behind_a_working_redis(
    cli, kubectl, redis, *, ready, refused, has_leader, verdict, text
):
    with redis.client() as admin:
        admin.mset({"konductor:installation": "blue", "konductor:election": "etl"})
    cli.k.semaphore("konductor-controller").define(1)
    if has_leader:
        cli.k.semaphore("konductor-controller").acquire(ttl="1h")
    bodies = {}
    for part, count in ready.items():
        metadata = {"namespace": "etl", "name": f"konductor-{part}"}
        bodies[part] = {"metadata": metadata, "spec": {"replicas": 1}, "status": {"readyReplicas": count}}
    kubectl.write("deployments", bodies)
    kubectl.write("documents", {"mutatingwebhookconfiguration/konductor-webhook": {"webhooks": []}})
    kubectl.write("refusal", {refused: "Error from server (Forbidden)"})

    by_url = cli.ok("doctor", "-n", "etl", "--redis-url", redis.url)
    assert ("were not checked" in by_url.out, kubectl.calls) == (True, [])
    result = cli("doctor", "-o", "json")
    (install,) = (check for check in result.json["checks"] if check["name"] == "install")
    assert (result.code, install["verdict"], text in install["message"]) == (6 * (verdict == "fail"), verdict, True)


def test_doctor_prints_no_remedy_for_a_healthy_installation(cli, kubectl, redis):
    with redis.client() as admin:
        admin.mset({"konductor:installation": "blue", "konductor:election": "etl"})
        rules = (*acl.tenant("etl"), acl.READ_INSTALLATION, *election.read_rights("etl"))
        admin.execute_command("ACL", "SETUSER", "konductor-etl", "reset", "on", ">secret", *rules)
    cli.k.semaphore("konductor-controller").define(1)
    cli.k.semaphore("konductor-controller").acquire(ttl="1h")
    kubectl.secret("etl", f"redis://konductor-etl:secret@{HOST}:6379/0")
    bodies = {}
    for part in ("controller", "webhook"):
        metadata = {"namespace": "etl", "name": f"konductor-{part}"}
        bodies[part] = {"metadata": metadata, "spec": {"replicas": 2}, "status": {"readyReplicas": 2}}
    kubectl.write("deployments", bodies)

    report = cli.ok("doctor").out
    assert "→" not in report
    assert [line for line in report.splitlines() if not line.startswith("ok ")] == [
        "unknown  not checked  memory, persistence, replicas, controller: hidden from a namespace, as intended",
        "ok: Konductor works in this namespace",
    ]
