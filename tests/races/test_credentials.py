"""Passwords change while clients run: each new connection begins with the present one."""

import asyncio
from typing import TYPE_CHECKING

import pytest
from redis.credentials import CredentialProvider

from konductor_core.aio import AsyncKonductor
from konductor_core.client import Konductor
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.flows.acquisition.permits import Released

if TYPE_CHECKING:
    from pathlib import Path

    from tests.conftest import FreshServer
    from tests.support.servers import Server

pytestmark = pytest.mark.connections


TTL = 4.0


class Token(CredentialProvider):
    """A provider as a user writes one, without an async method."""

    def __init__(self, password: str) -> None:
        self.password = password

    def get_credentials(self) -> tuple[str]:
        if not self.password:
            raise RuntimeError("no token yet")
        return (self.password,)


@pytest.fixture
def guarded(fresh_server: FreshServer) -> Server:
    server = fresh_server(options={"requirepass": "one"})
    with Konductor(server.url, namespace="races") as k:
        k.semaphore("one").define(permits=1)
    return server


def change_password(server: Server, password: str) -> None:
    """Change it, and cut all connections: a provider does so at the end of a token's life."""
    with server.client() as client:
        client.config_set("requirepass", password)
        server.options["requirepass"] = password
        client.client_kill_filter(_type="normal", skipme=True)


@pytest.mark.parametrize("source", ["variable", "file"])
def test_a_lease_outlives_a_new_password_that_the_client_hears_of_late(
    guarded: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, source: str
) -> None:
    file = tmp_path / "password"

    def tell(password: str) -> None:
        file.write_text(f"{password}\n")
        if source == "variable":
            monkeypatch.setenv("KONDUCTOR_REDIS_PASSWORD", password)

    tell("one")
    if source == "file":
        monkeypatch.setenv("KONDUCTOR_REDIS_PASSWORD_FILE", str(file))
    with Konductor(f"unix://{guarded.socket}", namespace="races") as k:
        lease = k.semaphore("one").acquire(ttl=TTL, renew=True)
        change_password(guarded, "two")
        assert not lease.lost.wait(TTL / 2)
        tell("two")
        assert not lease.lost.wait(TTL)
        assert lease.release() is Released.RELEASED


def test_a_credential_provider_is_asked_for_each_connection(guarded: Server) -> None:
    token = Token("one")
    with Konductor(f"unix://{guarded.socket}", namespace="races", credential_provider=token) as k:
        lease = k.semaphore("one").acquire()
        change_password(guarded, "two")
        token.password = "two"
        assert lease.release() is Released.RELEASED


def test_a_credential_provider_is_asked_for_each_connection_of_a_task(guarded: Server) -> None:
    async def main() -> None:
        token = Token("one")
        url = f"unix://{guarded.socket}"
        async with AsyncKonductor(url, namespace="races", credential_provider=token) as k:
            lease = await k.semaphore("one").acquire()
            await asyncio.to_thread(change_password, guarded, "two")
            token.password = "two"
            assert await lease.release() is Released.RELEASED

    asyncio.run(main())


def test_a_credential_provider_that_fails_is_named(guarded: Server) -> None:
    with Konductor(f"unix://{guarded.socket}", namespace="races", credential_provider=Token("")) as k:  # noqa: SIM117
        with pytest.raises(Unavailable, match="RuntimeError: no token yet"):
            k.semaphore("one").status()


def test_a_password_file_may_have_the_marks_of_a_windows_editor(
    guarded: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "password"
    file.write_bytes(b"\xef\xbb\xbfone\r\n")
    monkeypatch.setenv("KONDUCTOR_REDIS_PASSWORD_FILE", str(file))
    with Konductor(f"unix://{guarded.socket}", namespace="races") as k:
        assert k.semaphore("one").status().in_use == 0


@pytest.mark.parametrize("end", ["%0A", "%0D"])
def test_a_password_that_ends_with_a_line_break_gets_a_hint(guarded: Server, end: str) -> None:
    with Konductor(f"unix://:one{end}@{guarded.socket}", namespace="races") as k:
        with pytest.raises(Unavailable, match="refused") as refused:
            k.semaphore("one").status()
        assert "line break" in str(refused.value.hint)


def test_a_password_file_that_cannot_be_used_is_refused_by_its_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KONDUCTOR_REDIS_PASSWORD_FILE", "none")
    with pytest.raises(InvalidInput, match=r"^KONDUCTOR_REDIS_PASSWORD_FILE 'none' cannot be read: No such file"):
        Konductor("redis://h", namespace="races")
    (tmp_path / "none").write_text("\n")
    with pytest.raises(InvalidInput, match="is empty"):
        Konductor("redis://h", namespace="races")
