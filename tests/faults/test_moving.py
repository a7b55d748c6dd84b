"""The connection of containers changes while their programs run: other password, TLS, or another server."""

import asyncio
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core import AsyncKonductor, Konductor, Unavailable
from konductor_core.settings import connection
from konductor_core.settings.config import Settings
from tests.support.certificates import Authority
from tests.support.sentinels import SentinelSet
from tests.support.servers import Server, free_port, until

if TYPE_CHECKING:
    from tests.conftest import FreshServer


@pytest.fixture(autouse=True)
def _look_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "LOOK_INTERVAL", 0.2)


class Container:
    """A container whose variables were set at its start, and whose files the kubelet updates."""

    def __init__(self, directory: Path, server: Server, url: str = "") -> None:
        self._directory = directory
        self.mount(url or server.tcp_url)
        self.settings = Settings.load(
            None,
            {
                "KONDUCTOR_REDIS_URL": url or server.tcp_url,
                "KONDUCTOR_CONNECTION_DIR": str(directory),
                "KONDUCTOR_NAMESPACE": "etl",
                "HOSTNAME": "pod",
            },
        )

    def mount(self, url: str) -> None:
        """Change the file as the kubelet does: all at once."""
        new = self._directory / "new"
        new.write_text(url)
        new.rename(self._directory / "redis-url")


def hand_over(former: Server, later: Server) -> None:
    """Move everything to another server, which then is the master, as docs/external-redis.md says."""
    with former.client(decode_responses=True) as old, later.client(decode_responses=True) as new:
        new.execute_command("REPLICAOF", "127.0.0.1", former.port)
        until(lambda: new.info("replication")["master_link_status"] == "up", "the new server has all data")
        old.execute_command("FAILOVER", "TO", "127.0.0.1", later.port)
        until(lambda: new.info("replication")["role"] == "master", "the new server is the master")


def replicas_after_a_call(k):
    k.mutex("m").status()
    return k.driver.deployment.options.replicas


def test_under_load_holders_keep_waiters_go_on_and_nothing_is_held_twice(
    fresh_server: FreshServer, tmp_path: Path
) -> None:
    former, later = fresh_server("redis", tcp=True), fresh_server("redis", tcp=True)
    container = Container(tmp_path, former)
    inside, overlaps, rounds = 0, 0, 0
    stop = threading.Event()
    problems: list[BaseException] = []

    def work() -> None:
        nonlocal inside, overlaps, rounds
        try:
            with Konductor(settings=container.settings) as k:
                while not stop.is_set():
                    with k.mutex("m").lock(ttl="1m", renew=True):
                        inside += 1
                        overlaps += inside > 1
                        stop.wait(0.002)
                        inside -= 1
                        rounds += 1
        except BaseException as error:  # noqa: BLE001 - reported below
            problems.append(error)

    with Konductor(settings=container.settings) as k:
        k.mutex("m").define()
        k.semaphore("s").define(1)
        held = k.semaphore("s").acquire(ttl="15s", renew=True)
        workers = [threading.Thread(target=work) for _ in range(4)]
        for worker in workers:
            worker.start()
        until(lambda: rounds > 20 or problems, "all work")
        assert problems == []
        hand_over(former, later)
        container.mount(later.tcp_url)
        before = rounds
        until(lambda: rounds > before + 20, "all work on at the new server", timeout=30)
        former.kill()
        before = rounds
        until(lambda: rounds > before + 20, "the former server is not needed", timeout=30)
        stop.set()
        for worker in workers:
            worker.join(30)
        assert problems == []
        assert overlaps == 0
        assert not held.lost.is_set()
        assert held.release() == "released"


def rotate(server: Server, container: Container) -> None:
    """Change the password, and end all connections that were made with the former one."""
    with server.client() as admin:
        admin.config_set("requirepass", "two")
        container.mount(server.tcp_url.replace("one", "two"))
        admin.execute_command("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")


def test_a_new_password_is_used_as_soon_as_the_former_one_is_refused(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server(tcp=True, options={"requirepass": "one"})
    container = Container(tmp_path, server)

    async def in_tasks() -> None:
        async with AsyncKonductor(settings=container.settings) as k:
            assert await k.objects() == []
            rotate(server, container)
            assert await k.objects() == []

    asyncio.run(in_tasks())


def test_threads_use_a_new_password_too(fresh_server: FreshServer, tmp_path: Path) -> None:
    server = fresh_server(tcp=True, options={"requirepass": "one"})
    container = Container(tmp_path, server)
    with Konductor(settings=container.settings) as k:
        assert k.objects() == []
        rotate(server, container)
        assert k.objects() == []


def test_a_wait_that_begins_before_the_controller_has_made_its_user_goes_on(
    fresh_server: FreshServer, tmp_path: Path
) -> None:
    server = fresh_server(tcp=True)
    with Konductor(server.url, namespace="etl") as k:
        k.mutex("m").define()
    url = server.tcp_url.replace("redis://", "redis://konductor-etl:password@")
    container = Container(tmp_path, server, url)
    refused = threading.Event()
    with Konductor(settings=container.settings) as k, ThreadPoolExecutor(1) as threads:
        lease = threads.submit(k.mutex("m").lock, timeout="30s", on_progress=lambda _: refused.set())
        assert refused.wait(10)
        with server.client() as admin:
            admin.acl_setuser("konductor-etl", enabled=True, passwords="+password", keys="*", categories=["+@all"])
        lease.result().release()


def test_a_wait_goes_on_when_it_hears_late_of_a_new_authority(fresh_server: FreshServer, tmp_path: Path) -> None:
    for name in ("former", "present"):
        (tmp_path / name).mkdir()
    former, present = (Authority(tmp_path / name) for name in ("former", "present"))
    pair, port = present.issue("server", "127.0.0.1"), free_port()
    files = {"tls-cert-file": str(pair.certificate), "tls-key-file": str(pair.key)}
    server = fresh_server("redis", options={"tls-port": str(port), "tls-auth-clients": "no", **files})
    with Konductor(server.url, namespace="etl") as k:
        k.mutex("m").define()
    (tmp_path / "ca.crt").write_bytes(former.certificate.read_bytes())
    container = Container(tmp_path, server, f"rediss://127.0.0.1:{port}")
    refused = threading.Event()
    with Konductor(settings=container.settings) as k, ThreadPoolExecutor(1) as threads:
        lease = threads.submit(k.mutex("m").lock, timeout="30s", on_progress=lambda _: refused.set())
        assert refused.wait(10)
        (tmp_path / "ca.crt").write_bytes(present.certificate.read_bytes())
        lease.result().release()


def test_a_program_that_starts_later_uses_the_files(fresh_server: FreshServer, tmp_path: Path) -> None:
    former, later = fresh_server(tcp=True), fresh_server(tcp=True)
    container = Container(tmp_path, former)
    container.mount(later.tcp_url)
    former.kill()
    with Konductor(settings=container.settings) as k:
        assert k.objects() == []


def test_a_redis_that_the_user_has_chosen_stays(fresh_server: FreshServer, tmp_path: Path) -> None:
    own, konductors = fresh_server(tcp=True), fresh_server(tcp=True)
    container = Container(tmp_path, own)
    container.mount(konductors.tcp_url.replace("redis://", "redis://konductor-etl:password@"))
    with Konductor(settings=container.settings) as k:
        k.mutex("m").define()
    with own.client() as client:
        assert client.exists("konductor:{etl}:mutex:m")


def test_a_running_program_follows_to_sentinels_with_their_password_and_replicas(tmp_path):
    with SentinelSet("valkey", Path(tempfile.mkdtemp(prefix="konductor-"))) as sentinels:
        container = Container(tmp_path, sentinels.master)
        with Konductor(settings=container.settings) as k, sentinels.sentinel.client() as sentinel:
            k.mutex("m").define()
            held = k.mutex("m").lock()
            sentinel.execute_command("ACL", "SETUSER", "pods", "on", ">secret", "+@all", "&*")
            sentinel.execute_command("ACL", "SETUSER", "default", "-sentinel|masters")
            for name, text in {"min-replicas": "1", "sentinel-username": "pods", "sentinel-password": "secret"}.items():
                (tmp_path / name).write_text(text)
            container.mount(sentinels.url)
            until(lambda: replicas_after_a_call(k) == 1, "the files are read")
            (tmp_path / "min-replicas").unlink()  # the new master will have no replica
            former = sentinels.master
            former.kill()
            sentinels.await_other_master(former)
            until(lambda: replicas_after_a_call(k) is None, "the files are read again")
            assert held.release() == "released"


@pytest.mark.parametrize("before, after", [("1", ""), ("", "1")])
def test_a_waiter_needs_the_replicas_of_the_moment_of_its_grant(fresh_server, tmp_path, before, after):
    server = fresh_server("valkey", tcp=True)
    container = Container(tmp_path, server)
    (tmp_path / "min-replicas").write_text(before)
    settings = container.settings._replace(socket_timeout_ms=400)
    with (
        Konductor(server.url, namespace="etl") as other,
        Konductor(settings=settings) as k,
        ThreadPoolExecutor() as pool,
    ):
        other.mutex("m").define()
        held = other.mutex("m").lock()
        wait = pool.submit(k.mutex("m").lock, timeout=20)
        until(lambda: other.mutex("m").status().waiting, "it waits")
        (tmp_path / "min-replicas").write_text(after)
        until(
            lambda: replicas_after_a_call(k) == (1 if after else None),
            "the files are read",
        )
        held.release()
        if after:
            with pytest.raises(Unavailable, match="0 of 1 replicas"):
                wait.result()
            assert not other.mutex("m").status().holders
        else:
            assert wait.result().token > held.token
