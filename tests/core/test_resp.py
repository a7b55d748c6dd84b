"""Replies of Redis are read right, in whatever pieces they arrive."""

from __future__ import annotations

import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.drivers.connection import PING, Connection
from konductor_core.drivers.credentials import of_server
from konductor_core.drivers.failures import is_full
from konductor_core.drivers.options import options_of
from konductor_core.drivers.refusals import InvalidResponse, NoPermissionError, RedisError
from konductor_core.drivers.resp import INCOMPLETE, Reader
from konductor_core.settings.config import Settings
from tests.certificates import Authority

if TYPE_CHECKING:
    from pathlib import Path

REPLIES: dict[bytes, Any] = {
    b"+OK\r\n": "OK",
    b":-7\r\n": -7,
    b"$5\r\nhello\r\n": "hello",
    b"$0\r\n\r\n": "",
    b"$-1\r\n": None,
    b"*-1\r\n": None,
    b"*0\r\n": [],
    b"$7\r\na\r\n\r\n:1\r\n": "a\r\n\r\n:1",
    b"$4\r\nab\r\n\r\n": "ab\r\n",
    "$7\r\nzoë→\r\n".encode(): "zoë→",
    b"$2\r\n\xffx\r\n": "\\xffx",
    b"*3\r\n$7\r\ngranted\r\n:30000\r\n*2\r\n:1\r\n$-1\r\n": ["granted", 30_000, [1, None]],
}


@pytest.mark.parametrize("data", REPLIES)
def test_a_reply_is_the_same_in_one_piece_and_in_any_two(data: bytes) -> None:
    for cut in range(len(data)):
        reader = Reader()
        reader.feed(data[:cut])
        assert reader.gets() is INCOMPLETE
        reader.feed(data[cut:])
        assert reader.gets() == REPLIES[data]
        assert reader.gets() is INCOMPLETE


def test_replies_that_arrive_together_are_read_one_by_one() -> None:
    reader = Reader()
    reader.feed(b"".join(REPLIES))
    assert [reader.gets() for _ in REPLIES] == list(REPLIES.values())


def test_an_error_has_a_class_and_other_protocols_are_refused() -> None:
    reader = Reader()
    reader.feed(b"-NOPERM this user may not\r\n%1\r\n")
    assert isinstance(reader.gets(), NoPermissionError)
    with pytest.raises(InvalidResponse, match="%1"):
        reader.gets()


def test_an_alert_of_tls_is_refused_before_it_ends() -> None:
    reader = Reader()
    reader.feed(b"\x15\x03\x03")
    with pytest.raises(InvalidResponse):
        reader.gets()


def test_a_reply_that_comes_after_a_timeout_can_still_be_read(tmp_path: Path) -> None:
    path = str(tmp_path / "redis.sock")
    settings = Settings.load({"redis_url": f"unix://{path}"})
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        connection = Connection(options_of(settings, settings.redis, of_server(settings, None)), path)
        connection.open()
        with listener.accept()[0] as server:
            server.sendall(b"$5\r\nhe")
            with pytest.raises(TimeoutError):
                connection.read(0.001)
            server.sendall(b"llo\r\n")
            assert connection.read() == "hello"
        with pytest.raises(ConnectionError, match="closed by server"):
            connection.read()
        connection.close()


def test_a_full_server_is_recognised_also_if_it_has_closed_before_the_first_command(tmp_path):
    path = str(tmp_path / "redis.sock")
    settings = Settings.load({"redis_url": f"unix://{path}"})
    with socket.create_server(path, family=socket.AF_UNIX) as listener:
        connection = Connection(options_of(settings, settings.redis, of_server(settings, None)), path)
        connection.open()
        with listener.accept()[0] as server:
            server.sendall(b"-ERR max number of clients reached\r\n")
        with pytest.raises((OSError, RedisError)) as caught:
            connection.exchange(PING)
        connection.close()
    assert is_full(caught.value)


def test_a_connection_with_tls_that_another_thread_ends_is_closed(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    pair = authority.issue("server", "localhost")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(pair.certificate, pair.key)
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool:
        port = listener.getsockname()[1]
        accepted = pool.submit(lambda: context.wrap_socket(listener.accept()[0], server_side=True))
        settings = Settings.load(
            {"redis_url": f"rediss://localhost:{port}", "redis_ca_file": str(authority.certificate)}
        )
        connection = Connection(options_of(settings, settings.redis, of_server(settings, None)), ("localhost", port))
        connection.open()
        with accepted.result():  # the server has sent session tickets, which are not read yet
            connection.shut_down()
            with pytest.raises(ConnectionError):  # an end of file, or since Python 3.13 a reset
                connection.read()
        connection.close()


@pytest.mark.parametrize("data", [b":many\r\n", b"$long\r\n", b"*1\r\n$-\r\n", b"-MOVED away\r\n"])
def test_a_reply_with_a_malformed_number_is_refused(data: bytes) -> None:
    reader = Reader()
    reader.feed(data)
    with pytest.raises(InvalidResponse):
        reader.gets()
