"""A connection keeps its deadlines and names its errors, with a socket in place of the server."""

import random
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING

import pytest
from redis.exceptions import InvalidResponse, NoPermissionError, RedisError

from konductor_core.drivers.credentials import of_server
from konductor_core.drivers.failures import NoMasterError, is_full, no_answer
from konductor_core.drivers.options import options_of
from konductor_core.drivers.retries import RetryBudget
from konductor_core.drivers.thread_runtime.connection import Connection
from konductor_core.drivers.topology.open_files import end_reservation, reserve_file
from konductor_core.errors import Unavailable
from konductor_core.settings.config import Settings
from tests.support.certificates import Authority

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.connections


@pytest.mark.server
def test_a_reply_that_comes_after_a_timeout_can_still_be_read(tmp_path: Path) -> None:
    path = str(tmp_path / "redis.sock")
    settings = Settings.load({"redis_url": f"unix://{path}"})
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        connection = Connection(options_of(settings, settings.redis, of_server(settings)), path)
        connection.open(30)
        with listener.accept()[0] as server:
            server.sendall(b"$5\r\nhe")
            with pytest.raises(RedisError, match="timed out"):
                connection.read(0.001)
            server.sendall(b"llo\r\n")
            assert connection.read() == "hello"
        with pytest.raises(RedisError, match="closed by server"):
            connection.read()
        connection.close()


@pytest.mark.server
def test_a_full_server_is_recognised_also_if_it_has_closed_before_the_first_command(tmp_path):
    path = str(tmp_path / "redis.sock")
    settings = Settings.load({"redis_url": f"unix://{path}"})
    with socket.create_server(path, family=socket.AF_UNIX) as listener:
        connection = Connection(options_of(settings, settings.redis, of_server(settings)), path)
        connection.open(30)
        with listener.accept()[0] as server:
            server.sendall(b"-ERR max number of clients reached\r\n")
        with pytest.raises((OSError, RedisError)) as caught:
            connection.exchange(("PING",))
        connection.close()
    assert is_full(caught.value)


@contextmanager
def connection_with_tls(folder):
    """Yield an open connection, and the server's socket. The server has sent session tickets, which are not read."""
    folder.mkdir()
    authority = Authority(folder)
    pair = authority.issue("server", "localhost")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(pair.certificate, pair.key)
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool:
        port = listener.getsockname()[1]
        accepted = pool.submit(lambda: context.wrap_socket(listener.accept()[0], server_side=True))
        settings = Settings.load(
            {"redis_url": f"rediss://localhost:{port}", "redis_ca_file": str(authority.certificate)}
        )
        connection = Connection(options_of(settings, settings.redis, of_server(settings)), ("localhost", port))
        connection.open(30)
        with closing(connection), accepted.result() as server:
            yield connection, server


@pytest.mark.server
def test_a_connection_with_tls_that_another_thread_ends_is_closed(tmp_path: Path) -> None:
    with connection_with_tls(tmp_path / "tls") as (connection, _):
        connection.shut_down()
        with pytest.raises((RedisError, OSError)):  # an end of file, or a reset
            connection.read()


@pytest.mark.parametrize("use", [Connection.read, lambda connection: connection.send(("PING",))], ids=["read", "send"])
@pytest.mark.server
def test_a_broken_connection_with_tls_does_not_break_the_others_of_its_thread(tmp_path, use):
    with connection_with_tls(tmp_path / "a") as (broken, _), connection_with_tls(tmp_path / "b") as (healthy, server):
        server.sendall(b"+OK\r\n")
        assert healthy.read() == "OK"  # and the tickets: reading those would empty OpenSSL's queue of errors
        socket.socket.shutdown(broken._socket, socket.SHUT_RDWR)
        with pytest.raises(RedisError):
            use(broken)
        with pytest.raises(RedisError, match="timed out"):
            healthy.read(0.001)
        server.sendall(b"+PONG\r\n")
        assert healthy.read() == "PONG"


@pytest.mark.parametrize("data", [b":many\r\n", b"$long\r\n", b"*1\r\n$-\r\n", b"-MOVED away\r\n"])
@pytest.mark.server
def test_a_reply_with_a_malformed_number_is_refused(tmp_path, data):
    path = str(tmp_path / "redis.sock")
    settings = Settings.load({"redis_url": f"unix://{path}"})
    with socket.create_server(path, family=socket.AF_UNIX) as listener:
        connection = Connection(options_of(settings, settings.redis, of_server(settings)), path)
        connection.open(30)
        with listener.accept()[0] as server:
            server.sendall(data)
            with pytest.raises(InvalidResponse):
                connection.read(5)
        connection.close()


@pytest.mark.parametrize("chance,seconds", [(0.0, 0.75), (1.0, 2.25)])
def test_chance_does_not_use_up_the_retries_at_once(monkeypatch, chance, seconds):
    monkeypatch.setattr("konductor_core.values.jitter.JITTER.random", lambda: chance)
    attempts, error = RetryBudget(5), NoPermissionError("function|load")
    assert sum(attempts.pause(error, Unavailable("x", passing=True)) for _ in range(5)) == pytest.approx(seconds)


@pytest.mark.parametrize("seconds_left,reported", [(0.3, "is in a failover"), (3, "timed out")])
def test_a_last_attempt_that_had_no_time_does_not_hide_the_cause(monkeypatch, seconds_left, reported):
    monkeypatch.setattr("konductor_core.drivers.retries.boottime", lambda: now)
    now = 0
    attempts = RetryBudget(5)
    for _ in range(2):
        attempts.pause(NoMasterError([]), Unavailable("is in a failover", passing=True), seconds_left)
    now = seconds_left
    with pytest.raises(Unavailable, match=reported):
        attempts.pause(no_answer(), Unavailable("timed out", passing=True, answered=False), seconds_left)


def test_a_retry_leaves_the_programs_random_numbers_alone():
    before = random.getstate()
    RetryBudget(5).pause(NoPermissionError("function|load"), Unavailable("x", passing=True))
    assert random.getstate() == before


def test_connections_that_are_being_opened_leave_the_last_files_to_the_program(monkeypatch):
    def probe(descriptor):
        if descriptor not in {0, 1, 2, 4, 6}:
            raise OSError

    monkeypatch.setattr("konductor_core.drivers.topology.open_files._opening", set())
    monkeypatch.setattr("resource.getrlimit", lambda _: (8, 8))
    monkeypatch.setattr("os.get_inheritable", probe)
    assert [reserve_file(name) for name in "abc"] == [True, True, False]
    end_reservation("a")
    assert reserve_file("c")
