"""`koncli doctor` tells healthy servers from those on which Konductor would not work, and says what to do."""

import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from koncli.commands.doctor import doctor
from koncli.doctor.clock import _judge
from koncli.doctor.findings import bad, doubtful, good, hidden, worst
from koncli.doctor.rights import TRIED
from konductor_core.storage import acl
from konductor_core.storage.library import NAME
from konductor_core.storage.source import read_source
from tests.cli.conftest import cli_on
from tests.cli.reports import NAMES, examined
from tests.support.clusters import ClusterSet
from tests.support.evictions import EVICTING, evict
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import until
from tests.support.tiers import SERVERS
from tests.support.topologies import TenantServer

if TYPE_CHECKING:
    from tests.cli.running import Cli
    from tests.conftest import FreshServer
    from tests.support.servers import Server

QUICK = {"KONDUCTOR_RETRIES": "0"}
LASTING = {"appendonly": "yes", "appendfsync": "always"}
OF_A_NAMESPACE = (*acl.tenant("etl"), acl.READ_INSTALLATION)
HIDDEN = "memory, persistence, replicas, controller, install"


def directory() -> Path:
    return Path(tempfile.mkdtemp(prefix="konductor-"))


def verdicts(checks: dict[str, Any], *names: str) -> list[str]:
    return [checks[name]["verdict"] for name in names]


@pytest.mark.parametrize("kind", SERVERS)
def test_a_server_that_is_as_it_should_be_is_fine(fresh_server: FreshServer, tmp_path: Path, kind: Any) -> None:
    server = fresh_server(kind, options=LASTING)
    result, checks = examined(server.url, tmp_path)
    assert result.code == 0, result
    assert checks["verdict"] == "ok", checks
    assert checks["server"]["message"].lower().startswith(kind)
    assert NAME in checks["functions"]["message"]
    with server.client() as client:
        assert client.keys("*") == []


def test_people_get_a_line_for_each_check_and_a_verdict_at_the_end(fresh_server: FreshServer, tmp_path: Path) -> None:
    with cli_on(fresh_server("valkey").url, tmp_path) as cli:
        shown = cli.ok("doctor")
        assert cli.ok("doctor", "-o", "name").out == "warn\n"
        assert cli.ok("doctor", "-o", "yaml").out.startswith("verdict: warn\nchecks:\n")
    lines = shown.out.splitlines()
    assert [line.split()[1] for line in lines if line.startswith(("ok ", "warn "))] == NAMES
    assert any(line.strip() == "→ set appendonly yes and appendfsync always" for line in lines)
    assert lines[-1].startswith("warn: ")
    assert shown.err == ""


def test_a_server_that_would_evict_leases_fails(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server("valkey", options={"maxmemory": "100mb", "maxmemory-policy": "allkeys-lru"})
    result, checks = examined(server.url, tmp_path)
    assert result.code == 6
    assert checks["verdict"] == checks["memory"]["verdict"] == "fail"
    assert "noeviction" in checks["memory"]["remedy"]


def test_a_server_that_has_evicted_keys_is_said_to_grant_nothing(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server("valkey", options=EVICTING)
    evict(server)
    _, checks = examined(server.url, tmp_path)
    assert checks["memory"]["verdict"] == "fail"
    assert "no lock is granted" in checks["memory"]["message"]
    assert examined(server.url, tmp_path, KONDUCTOR_ALLOW_EVICTION="true")[1]["memory"]["verdict"] == "warn"


@pytest.mark.server
@pytest.mark.parametrize("count, verdict", [(1, "warn"), (2, "ok")])
def test_without_a_replica_and_a_majority_of_sentinels_nothing_is_granted(tmp_path, count, verdict):
    with SentinelSet("valkey", directory(), replicas=count) as servers, servers.client() as admin:
        with servers.sentinel.client() as sentinel:
            sentinel.execute_command("SENTINEL", "SET", SERVICE, "down-after-milliseconds", 600_000)
        until(servers._is_whole, "the Sentinel knows the replica")
        servers.replicas[0].kill()
        until(lambda: admin.info("replication")["connected_slaves"] == count - 1, "the master has noticed")
        assert examined(servers.url, tmp_path)[1]["replicas"]["verdict"] == verdict
        _, checks = examined(servers.url.replace(f"/{SERVICE}", f",127.0.0.1:1/{SERVICE}"), tmp_path)
    assert checks["replicas"]["verdict"] == "fail"
    assert "a majority of the Sentinels" in checks["replicas"]["remedy"]


@pytest.mark.parametrize("fsync, verdict", [("no", "warn"), ("everysec", "warn"), ("always", "ok")])
def test_only_appendfsync_always_keeps_every_grant(fresh_server, tmp_path, fsync, verdict):
    _, checks = examined(fresh_server("valkey", options={"appendonly": "yes", "appendfsync": fsync}).url, tmp_path)
    assert checks["persistence"]["verdict"] == verdict
    assert ("set appendfsync always" in str(checks["persistence"].get("remedy"))) == (verdict == "warn")


@pytest.mark.parametrize("appendonly, verdict", [("no", "fail"), ("yes", "ok")])
def test_snapshots_without_aof_fail_because_a_restart_brings_back_old_data(fresh_server, tmp_path, appendonly, verdict):
    server = fresh_server("valkey", options={"save": "3600 1", "appendonly": appendonly, "appendfsync": "always"})
    result, checks = examined(server.url, tmp_path)
    assert (checks["persistence"]["verdict"], result.code) == (verdict, 6 if verdict == "fail" else 0)


def test_a_replica_that_grants_do_not_wait_for_is_a_warning(tmp_path: Path, fresh_server: FreshServer) -> None:
    master = fresh_server("valkey", tcp=True, options={"repl-diskless-sync-delay": "0"})
    fresh_server("valkey", options={"replicaof": f"127.0.0.1 {master.port}"})

    def finding(**variables: str) -> tuple[str, str]:
        check = examined(master.url, tmp_path, **variables)[1]["replicas"]
        return check["verdict"], check.get("remedy") or check["message"]

    with master.client() as admin:
        until(lambda: admin.set("started", 1) and admin.wait(1, 100), "the replica acknowledges")
        assert finding() == ("ok", "1 online; KONDUCTOR_MIN_REPLICAS is not set, so each grant waits for one")
        assert finding(KONDUCTOR_MIN_REPLICAS="0") == ("warn", "unset it")
        admin.execute_command("ACL", "SETUSER", "default", "-wait")
        assert finding() == ("warn", "allow +wait")
        admin.execute_command("ACL", "SETUSER", "default", "-info", "-role")
        assert finding() == ("warn", "if the server has replicas, allow +role")


def test_a_wrong_policy_without_a_limit_is_a_warning(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server("valkey", options={"maxmemory-policy": "volatile-ttl"})
    result, checks = examined(server.url, tmp_path)
    assert result.code == 0
    assert checks["memory"]["verdict"] == "warn"


def test_a_server_out_of_memory_fails(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server(options={"maxmemory": "1"})
    result, checks = examined(server.url, tmp_path)
    assert result.code == 6
    assert checks["memory"]["verdict"] == "fail"
    assert "raise maxmemory" in checks["memory"]["remedy"]


@pytest.mark.parametrize("kind", SERVERS)
def test_a_replica_is_no_place_for_konductor(fresh_server: FreshServer, tmp_path: Path, kind: Any) -> None:
    server = fresh_server(kind)
    with server.client() as client:
        client.execute_command("REPLICAOF", "127.0.0.1", "1")
    result, checks = examined(server.url, tmp_path)
    assert result.code == 6
    assert checks["topology"]["verdict"] == "fail"
    assert "redis+sentinel://" in checks["topology"]["remedy"]
    assert "read-only replica" in checks["rights"]["message"]


def test_fewer_replicas_than_required_fail(fresh_server: FreshServer, tmp_path: Path) -> None:
    result, checks = examined(fresh_server("valkey").url, tmp_path, KONDUCTOR_MIN_REPLICAS="1")
    assert result.code == 6
    assert checks["replicas"]["verdict"] == "fail"
    assert "KONDUCTOR_MIN_REPLICAS" in checks["replicas"]["remedy"]


@pytest.mark.server
def test_a_redis_that_is_not_there_ends_the_examination(tmp_path: Path) -> None:
    result, checks = examined("redis://127.0.0.1:1/0", tmp_path, **QUICK)
    assert result.code == 5
    assert checks["connection"]["verdict"] == "fail"
    assert set(verdicts(checks, *NAMES[1:])) == {"unknown"}
    with cli_on("redis://127.0.0.1:1/0", tmp_path) as cli:
        shown = cli("doctor", **QUICK)
    assert shown.code == 5
    assert len(shown.out.splitlines()) == 3


def test_a_redis_that_does_not_answer_ends_after_the_socket_timeout(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server("valkey")
    server.pause()
    result, checks = examined(server.url, tmp_path, KONDUCTOR_SOCKET_TIMEOUT="200ms", **QUICK)
    server.resume()
    assert result.code == 5
    assert "does not answer in time" in checks["connection"]["message"]


def test_a_wrong_password_is_named_and_not_shown(fresh_server: FreshServer, tmp_path: Path) -> None:
    locked = fresh_server("valkey", options={"requirepass": "sesame"})
    result, checks = examined(f"unix://:open@{locked.socket}", tmp_path)
    assert result.code == 5
    assert "refused the user name or password" in checks["connection"]["message"]
    assert "open" not in result.out
    result, checks = examined(f"unix://{locked.socket}", tmp_path)
    assert result.code == 5
    assert "wants a password" in checks["connection"]["message"]


@pytest.mark.parametrize("kind", SERVERS)
def test_a_confined_user_may_do_all_there_is_to_do_and_see_less(
    tmp_path: Path, kind: Any, fresh_server: FreshServer
) -> None:
    fresh_server(kind)  # skips where the server is missing
    with TenantServer(kind, directory()) as server:
        result, checks = examined(server.url, tmp_path)
        beyond, theirs = examined(server.url, tmp_path, "-n", "somebody-elses")
    assert result.code == 0, result
    assert checks["verdict"] == "unknown"
    assert set(verdicts(checks, "memory", "persistence", "replicas")) == {"unknown"}
    fine = ("connection", "server", "topology", "clock", "rights", "channel", "functions")
    assert set(verdicts(checks, *fine)) == {"ok"}
    assert checks["server"]["message"].lower().startswith(kind)
    assert beyond.code == 6
    assert theirs["rights"]["verdict"] == "fail"
    assert "~konductor:{somebody-elses}:*" in theirs["rights"]["remedy"]


def with_user(server: Server, *rules: str) -> str:
    with server.client() as client:
        client.function_load(read_source())
        client.execute_command("ACL", "SETUSER", "team", "reset", "on", ">team", *rules)
    return f"unix://team:team@{server.socket}"


@pytest.mark.parametrize(
    "is_installed, rules, remedies, unchecked",
    [
        (True, OF_A_NAMESPACE, [], HIDDEN),
        (True, [*OF_A_NAMESPACE, "resetchannels"], ["+publish"], HIDDEN),
        (True, [*acl.controller(), "-info"], ["+info", "+info", "+info", "controller's user", "without a URL"], ""),
        (False, OF_A_NAMESPACE, ["+info", "+info", "+info", "external-redis"], ""),
    ],
    ids=["healthy", "with a real lack", "the controller's user", "no installation"],
)
def test_what_an_installation_hides_from_a_namespace_is_one_line_without_a_remedy(
    fresh_server, tmp_path, *, is_installed, rules, remedies, unchecked
):
    server = fresh_server()
    url = with_user(server, *rules)
    if is_installed:
        with server.client() as admin:
            admin.set("konductor:installation", "blue")
    with cli_on(url, tmp_path) as cli:
        lines = cli.ok("doctor").out.splitlines()
        entries = {check["name"]: check for check in cli.ok("doctor", "-o", "json").json["checks"]}
    printed = [line for line in lines if "→" in line]
    assert all(remedy in line for remedy, line in zip(remedies, printed, strict=True)), printed
    expected = [f"unknown  not checked  {unchecked}: hidden from a namespace, as intended"] if unchecked else []
    assert [line for line in lines if line.startswith("unknown  not checked")] == expected
    assert set(NAMES) <= set(entries)
    assert "+info" in entries["memory"]["remedy"]


def test_the_help_names_every_check() -> None:
    of_the_installation = ["owner", "install", "namespace", "volume", "pod"]
    assert [name for name in (*NAMES, *of_the_installation) if f"({name})" not in str(doctor.help)] == []


@pytest.mark.parametrize("kind", SERVERS)
def test_each_missing_command_is_named(fresh_server: FreshServer, tmp_path: Path, kind: Any) -> None:
    url = with_user(fresh_server(kind), *acl.tenant("etl"), "-zadd", "-hset")
    result, checks = examined(url, tmp_path)
    assert result.code == 6
    assert checks["rights"]["message"] == "user team may not run hset, zadd"
    assert checks["rights"]["remedy"].startswith("ACL SETUSER team +hset +zadd")


@pytest.mark.parametrize("command", ["blpop", "smembers", "unlink"])
def test_a_missing_command_of_the_drivers_is_named(fresh_server: FreshServer, tmp_path: Path, command: str) -> None:
    server = fresh_server("valkey")
    result, checks = examined(with_user(server, *acl.tenant("etl"), f"-{command}"), tmp_path)
    assert result.code == 6
    assert checks["rights"]["message"] == f"user team may not run {command}"
    with server.client() as client:
        assert client.keys("*") == []


@pytest.mark.parametrize("hidden, code", [("EVAL", 0), ("INFO", 0), ("FCALL", 6), ("BLPOP", 6)])
def test_a_command_that_the_server_hides_fails_only_if_it_is_needed(
    fresh_server: FreshServer, tmp_path: Path, hidden: str, code: int
) -> None:
    server = fresh_server("valkey", options=LASTING | {"rename-command": f'{hidden} ""'})
    result, checks = examined(server.url, tmp_path)
    assert result.code == code, checks
    failures = [each["message"] for each in checks.values() if isinstance(each, dict) and each["verdict"] == "fail"]
    assert all(hidden in message.upper() for message in failures)


@pytest.mark.parametrize("kind", SERVERS)
def test_a_user_without_the_channel_works_slowly(fresh_server: FreshServer, tmp_path: Path, kind: Any) -> None:
    url = with_user(fresh_server(kind), *acl.tenant("etl"), "resetchannels")
    result, checks = examined(url, tmp_path)
    assert result.code == 0
    assert verdicts(checks, "rights", "channel") == ["ok", "warn"]
    assert "&konductor:{etl}:*" in checks["channel"]["remedy"]


def test_every_command_of_the_functions_is_tried() -> None:
    assert {words.split()[0] for words in TRIED} | {"publish"} >= set(acl.FUNCTION_COMMANDS)


def test_behind_sentinels_the_master_is_examined(tmp_path: Path, fresh_server: FreshServer) -> None:
    fresh_server("valkey")
    with SentinelSet("valkey", directory()) as servers:
        result, checks = examined(servers.url, tmp_path, KONDUCTOR_MIN_REPLICAS="1")
        port = servers.sentinel.port
        asked, sentinel = examined(f"redis://127.0.0.1:{port}/0", tmp_path)
    assert result.code == 0, checks
    assert checks["topology"]["verdict"] == "warn"
    assert "three or more" in checks["topology"]["remedy"]
    assert checks["replicas"]["message"].startswith("1 online")
    assert asked.code == 6
    assert "redis+sentinel://" in sentinel["topology"]["remedy"]


def test_of_a_cluster_the_namespaces_node_is_examined(tmp_path: Path, fresh_server: FreshServer) -> None:
    fresh_server("valkey")
    with ClusterSet("valkey", directory()) as cluster:
        result, checks = examined(cluster.url, tmp_path)
        node = cluster.owner("etl")
        alone, one = examined(f"redis://127.0.0.1:{node.port}/0", tmp_path)
    assert result.code == 0, checks
    assert checks["topology"]["verdict"] == "ok"
    assert "3 masters" in checks["topology"]["message"]
    assert alone.code == 6
    assert "redis+cluster://" in one["topology"]["remedy"]


def test_a_clock_that_jumps_is_told_from_one_that_runs() -> None:
    even = [(1_000.0 + at, at, at + 1.0) for at in (0.0, 30.0, 60.0)]
    assert _judge(even, 5.0).verdict == "ok"
    assert _judge([*even[:2], (900.0, 60.0, 61.0)], 0.0).verdict == "fail"
    assert _judge([*even[:2], (9_000.0, 60.0, 61.0)], 0.0).verdict == "warn"


def test_the_verdict_is_the_worst_of_all() -> None:
    found = [good("a"), hidden("b", "x"), doubtful("c", "x"), bad("d", "x")]
    assert [worst(found[:count]) for count in (1, 2, 3, 4)] == ["ok", "unknown", "warn", "fail"]


def test_a_bad_url_is_a_line(cli: Cli) -> None:
    refused = cli("doctor", "--redis-url", "http://x")
    assert refused.code == 64
    assert refused.error


def test_missing_functions_are_told_with_the_one_who_loads_them(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server("valkey")
    url = with_user(server, *acl.tenant("etl"))
    with server.client() as client:
        client.function_flush()
    result, checks = examined(url, tmp_path)
    assert result.code == 6
    assert f"lacks the functions of this release, {NAME}" in checks["functions"]["message"]
    assert "a controller of this release loads them" in checks["functions"]["remedy"]


def test_each_missing_administrative_command_is_named_with_its_effect(fresh_server, tmp_path):
    options = {"rename-command": 'ROLE ""', "user": "default on nopass ~* &* +@all -acl|setuser", **LASTING}
    result, checks = examined(fresh_server(options=options).url, tmp_path)
    assert (result.code, checks["verdict"]) == (0, "warn")
    assert checks["controller"]["message"] == (
        "without ACL SETUSER, namespaces get no Redis users, so set controller.tenancy=shared; "
        "without ROLE, only the master gets the users of namespaces"
    )


@pytest.mark.parametrize(
    "rules, verdict, text",
    [
        ("-scard", "fail", "SCARD"),
        ("-exists", "fail", "EXISTS"),
        ("resetkeys ~konductor:{*", "fail", "konductor:election"),
        ("resetkeys ~konductor:{* %R~konductor:*", "fail", "konductor:installation"),
        ("-psubscribe", "warn", "PSUBSCRIBE"),
        ("resetchannels &konductor:*", "warn", "PSUBSCRIBE"),
        ("resetkeys ~konductor:{etl}:*", "unknown", "not a user for the controller"),
        ("-exists -scard", "unknown", "not a user for the controller"),
        ("-client|setname", "ok", ""),
    ],
)
def test_it_tries_what_the_controller_needs(fresh_server, tmp_path, rules, verdict, text):
    url = with_user(fresh_server(), *acl.controller(), *rules.split())
    result, checks = examined(f"{url}?client_name=doctor", tmp_path)
    assert (checks["controller"]["verdict"], result.code) == (verdict, 6 if verdict == "fail" else 0)
    assert text in checks["controller"]["message"]


def test_a_server_without_the_commands_of_the_controller_fails(fresh_server, tmp_path):
    result, checks = examined(fresh_server(options={"rename-command": ['EXISTS ""', 'SCARD ""']}).url, tmp_path)
    assert (result.code, checks["controller"]["message"]) == (6, "the controller cannot work without EXISTS, SCARD")


def test_a_server_without_subscribe_fails_with_the_remedy(fresh_server, tmp_path):
    _, checks = examined(fresh_server(options={"rename-command": 'SUBSCRIBE ""'}).url, tmp_path)
    assert (checks["channel"]["verdict"], "rename-command" in checks["channel"]["remedy"]) == ("fail", True)
