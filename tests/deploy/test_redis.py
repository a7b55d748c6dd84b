"""The Redis of the chart, run from the very files that its pod gets."""

import re
import subprocess
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
import redis

from konductor_core import Konductor, Unavailable, WouldBlock
from konductor_core.certificates.bundle import Lifetimes, renewed
from konductor_core.certificates.secret import now
from konductor_core.storage import acl
from konductor_core.storage.library import NAME
from konductor_core.storage.source import read_source
from tests.deploy.rendering import containers, named, pods, render
from tests.support import needs
from tests.support.servers import executable, free_port, until, version

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

PATH = "/usr/bin:/bin"


class Pod:
    """Redis as its pod runs it, with a folder in place of the volume."""

    def __init__(self, data: Path, kind="redis") -> None:
        self.data = data
        self._settings = () if kind == "redis" else ("redis.tls.enabled=false",)  # the Valkey of the tests has no TLS
        self._environment = {"PATH": f"{data}:{PATH}"}
        (data / "redis-server").symlink_to(executable(kind))
        self.port = free_port()
        self._process: subprocess.Popen[bytes] | None = None
        self._paths = {
            "/etc/redis-functions": str(data),
            "/etc/redis-tls": str(data),
            "/etc/redis/": f"{data}/chart-",
            "/data": str(data),
            "6379": str(free_port() if kind == "redis" else self.port),
            "6380": str(self.port),
        }
        for name, content in renewed(None, ["localhost"], Lifetimes(), now()).to_secret().items():
            (data / name).write_bytes(content)
        for name in named(render(), "ConfigMap", "konductor-redis")["data"]:
            (data / f"chart-{name}").write_text(self.file(name), encoding="utf-8")

    def file(self, name: str) -> str:
        """Return a file of the pod, with the paths and ports of this machine."""
        text: str = named(render("", *self._settings), "ConfigMap", "konductor-redis")["data"][name]
        return re.sub("|".join(self._paths), lambda found: self._paths[found[0]], text)

    def run(self, script: str, password: str) -> int:
        """Run a script as a container or a probe does, and return its exit code."""
        environment = {"REDISCLI_AUTH": password, **self._environment}
        return subprocess.run(["sh", "-c", self.file(script)], env=environment, check=False).returncode

    def start(self, password: str, *, is_probed=True) -> None:
        """Run the init container, then the server and its readiness probe, with that password in the Secret."""
        assert self.run("users.sh", password) == 0
        command = ["sh", self.data / "chart-server.sh"]
        self._process = subprocess.Popen(command, env=self._environment, stdout=subprocess.DEVNULL)
        until(lambda: self._answers(password), "Redis answers")
        assert not is_probed or self.run("ready.sh", password) == 0

    def client(self, user: str, password: str) -> redis.Redis:
        authority = str(self.data / "ca.crt")
        return redis.Redis(
            "localhost",
            self.port,
            username=user,
            password=password,
            decode_responses=True,
            ssl=not self._settings,
            ssl_ca_certs=authority,
        )

    def _answers(self, password: str) -> bool:
        try:
            with self.client("default", password) as client:
                return bool(client.ping())
        except redis.ConnectionError:
            return False

    def load_functions(self, password: str) -> None:
        """Run the hook that the kubelet runs after the start."""
        for name, text in named(render(), "ConfigMap", "konductor-functions")["data"].items():
            (self.data / name).write_text(text, encoding="utf-8")
        assert self.run("functions.sh", password) == 0

    def stop(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait()


def _hang(client: redis.Redis) -> None:
    with suppress(redis.ResponseError):  # it is killed
        client.eval("while true do end", 0)


@pytest.fixture
def pod(redis_server: object, tmp_path: Path) -> Iterator[Pod]:  # without Redis, that fixture skips
    made = Pod(tmp_path)
    yield made
    made.stop()


def test_it_starts_from_nothing_and_asks_for_the_password_of_the_secret(pod: Pod) -> None:
    pod.start("first")
    with pod.client("default", "wrong") as client, pytest.raises(redis.AuthenticationError):
        client.ping()


def test_it_keeps_what_it_holds_and_its_users_when_the_pod_and_the_password_are_new(pod: Pod) -> None:
    pod.start("first")
    with pod.client("default", "first") as admin:
        admin.execute_command("ACL", "SETUSER", "team-a", "on", ">secret", *acl.tenant("team-a"))
        admin.execute_command("ACL", "SAVE")
        admin.set("konductor:{team-a}:index", "kept")
    pod.stop()
    pod.start("second")
    with pod.client("team-a", "secret") as tenant:
        assert tenant.get("konductor:{team-a}:index") == "kept"
    with pod.client("default", "first") as client, pytest.raises(redis.AuthenticationError):
        client.ping()


@pytest.mark.extended
def test_the_tests_run_the_major_version_of_the_charts_valkey():
    (image,) = {each["image"] for each in containers(pods(render())["konductor-redis"])}
    assert image.partition("valkey/valkey:")[2].split(".")[0] == version("valkey").split(".")[0]


def test_an_older_server_reads_the_volume_after_a_rollback(pod, fresh_server):
    """Redis 7.0 is older than the Valkey of any release. The Valkey of the tests has no TLS."""
    assert pod.run("users.sh", "first") == 0
    lines = [
        line.split(" ", 1) for line in pod.file("redis.conf").splitlines() if not line.startswith(("#", "tls", "port"))
    ]
    newer = fresh_server("valkey", options=dict(lines))
    with newer.client(password="first") as admin:
        admin.execute_command("ACL", "SETUSER", "team-a", "on", ">secret", *acl.tenant("team-a"))
        admin.execute_command("ACL", "SAVE")
        admin.function_load(read_source())
        with Konductor(f"unix://team-a:secret@{newer.socket}", namespace="team-a") as k:
            k.semaphore("s").define(2)
            tokens = {k.semaphore("s").acquire(ttl="1h").token}
            admin.bgrewriteaof()
            until(lambda: not admin.info("persistence")["aof_rewrite_in_progress"], "the file is rewritten")
            tokens.add(k.semaphore("s").acquire(ttl="1h").token)
    newer.kill()
    pod.start("first")
    url = f"rediss://team-a:secret@localhost:{pod.port}?ssl_ca_certs={pod.data / 'ca.crt'}"
    with Konductor(url, namespace="team-a") as k:
        assert {each.token for each in k.semaphore("s").status().holders} == tokens


def test_the_controller_has_a_user_with_its_own_commands_and_the_present_password(pod):
    pod.start("first")
    pod.stop()
    pod.start("second")
    with pod.client("controller", "second") as client:
        assert client.config_get("maxmemory")
        assert client.execute_command("ACL", "SETUSER", "konductor-a", "on", *acl.tenant("a"))
        for command in ("FLUSHALL", "SHUTDOWN", "REPLICAOF NO ONE", "KEYS *", "GET other", "MONITOR"):
            with pytest.raises(redis.exceptions.NoPermissionError):
                client.execute_command(*command.split())
    with pod.client("controller", "first") as client, pytest.raises(redis.AuthenticationError):
        client.ping()


def test_the_password_is_on_the_volume_only_as_a_hash_that_nobody_else_can_read(pod: Pod) -> None:
    pod.start("first")
    file = pod.data / "users.acl"
    assert "first" not in file.read_text(encoding="utf-8")
    assert file.stat().st_mode & 0o077 == 0


def test_a_full_redis_refuses_to_write_instead_of_forgetting(pod: Pod) -> None:
    pod.start("first")
    with pod.client("default", "first") as admin:
        assert admin.config_get("maxmemory-policy") == {"maxmemory-policy": "noeviction"}
        assert admin.config_get("appendonly") == {"appendonly": "yes"}


def test_it_is_alive_unless_it_hangs_in_a_script(pod: Pod) -> None:
    pod.start("first")
    assert pod.run("alive.sh", "first") == 0
    with pod.client("default", "first") as client, pod.client("default", "first") as other:
        client.config_set("busy-reply-threshold", 1)
        hanging = threading.Thread(target=_hang, args=(client,))
        hanging.start()
        until(lambda: pod.run("alive.sh", "first") != 0, "the probe fails")
        other.script_kill()
        hanging.join()
        assert pod.run("alive.sh", "first") == 0


@pytest.mark.parametrize("kind", ["redis", "valkey"], ids=["tls", "plain"])
def test_a_server_at_maxclients_is_alive_and_a_stopped_server_is_not(redis_server, tmp_path, kind):
    pod = Pod(tmp_path, kind)
    try:
        pod.start("first")
        with pod.client("default", "first") as client:
            client.config_set("maxclients", 1)
            assert pod.run("alive.sh", "first") == 0
            assert client.info("stats")["rejected_connections"]
    finally:
        pod.stop()
    assert pod.run("alive.sh", "first") != 0


def test_a_server_with_an_outdated_certificate_is_restarted(pod):
    pod.start("first")
    (pod.data / "ca.crt").write_bytes(renewed(None, ["localhost"], Lifetimes(), now()).to_secret()["ca.crt"])
    assert pod.run("alive.sh", "first") != 0


def test_pods_can_call_the_functions_before_any_controller_runs(pod: Pod) -> None:
    pod.start("first")
    pod.load_functions("first")
    with pod.client("default", "first") as admin:
        admin.execute_command("ACL", "SETUSER", "team-a", "on", ">secret", *acl.tenant("team-a"))
    url = f"rediss://team-a:secret@localhost:{pod.port}?ssl_ca_certs={pod.data / 'ca.crt'}"
    with Konductor(url, namespace="team-a") as k:
        k.semaphore("x").define(1)
        assert k.semaphore("x").acquire(timeout=0).release() == "released"


def test_a_full_redis_starts_with_the_functions_that_it_has(pod: Pod) -> None:
    pod.start("first")
    pod.load_functions("first")
    with pod.client("default", "first") as admin:
        admin.config_set("maxmemory", 1)
        pod.load_functions("first")
        assert len(admin.function_list(library=NAME)) == 1


@pytest.fixture
def valkey(redis_server, tmp_path):
    made = Pod(tmp_path, "valkey")
    made.start("first")
    with Konductor(f"redis://:first@localhost:{made.port}", namespace="etl") as k:
        yield made, k
    made.stop()


@pytest.mark.parametrize("key", [None, "table/orders"])
def test_after_an_outage_a_holder_can_renew_before_another_gets_its_permits(valkey, key):
    pod, k = valkey
    k.mutex("m").define(**({"keyed": True, "key_ttl": "1s"} if key else {}))
    mutex = k.mutex("m", key=key)
    lease = mutex.lock(ttl="2s", holder="a")
    pod.stop()
    until(lambda: lease.expires_in <= 0, "the lease has ended")
    pod.start("first", is_probed=False)
    with Konductor(settings=k.settings._replace(retries=0)) as early, pytest.raises(Unavailable):
        early.mutex("m", key=key).lock(timeout=0, holder="b")
    assert pod.run("ready.sh", "first") == 0
    with pytest.raises(WouldBlock):
        mutex.lock(timeout=0, holder="b")
    assert mutex.renew("a", lease.token).token == lease.token
    assert mutex.lock(timeout=20, holder="b").token > lease.token, "keys expire again"


def test_a_lease_that_ended_before_the_outage_stays_ended(valkey):
    pod, k = valkey
    k.mutex("m").define()
    k.mutex("m").lock(ttl="100ms", holder="a")
    with pod.client("default", "first") as admin:
        admin.set("konductor:{etl}:junk:leases", "no sorted set")
        until(lambda: not admin.exists("konductor:{etl}:mutex:m:lease:a"), "the lease has ended")
    pod.stop()
    pod.start("first")
    assert k.mutex("m").lock(timeout=0, holder="b").token


def test_a_full_redis_opens_too(pod):
    pod.start("first", is_probed=False)
    with pod.client("default", "first") as admin:
        admin.config_set("maxmemory", 1)
        assert pod.run("ready.sh", "first") == 0
        assert admin.delete("anything") == 0


def test_it_serves_a_pod_over_ipv6_under_the_name_in_its_certificate(pod: Pod) -> None:
    needs.ipv6()
    pod.start("first")
    url = f"rediss://:first@[::1]:{pod.port}/0?ssl_ca_certs={pod.data}/ca.crt&ssl_server_name=localhost"
    with Konductor(url, namespace="etl") as k:
        k.mutex("m").define()
        assert k.mutex("m").lock().release() == "released"
