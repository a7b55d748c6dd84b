"""The connection type `konductor`, and what operators and callbacks do through it."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from airflow.sdk import BaseHook

from konductor_core import flows
from konductor_core.aio import AsyncKonductor
from konductor_core.client import Konductor
from konductor_core.errors import Denied, KonductorError, instead, one_line
from konductor_core.settings.config import CONNECTION_SETTINGS, SOURCES, Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.names import split_key
from konductor_core.values.participants import Participant

if TYPE_CHECKING:
    from collections.abc import Iterator

    from airflow.sdk import Connection

    from konductor_core.handles._sync.latches import Barrier

__all__ = ["KonductorHook"]

_EXTRAS: Final = {setting.removesuffix("_ms"): setting for setting in SOURCES}


class KonductorHook(BaseHook):
    """Makes clients of the library from an Airflow connection.

    The connection's host is the Redis URL, its schema the namespace, and its extras are other settings, such as
    `redis_ca`. Without a host, the `KONDUCTOR_*` variables say where Redis is. `run` is the key of keyed objects.
    """

    conn_name_attr = "konductor_conn_id"
    default_conn_name = "konductor_default"
    conn_type = "konductor"
    hook_name = "Konductor"

    def __init__(self, konductor_conn_id: str = default_conn_name, *, run: str | None = None) -> None:
        super().__init__()
        self.konductor_conn_id = konductor_conn_id
        self.run = run

    def get_conn(self, holder: str | None = None) -> Konductor:
        """Return a new client. Close it, or use it as a context manager."""
        connection = self.get_connection(self.konductor_conn_id)
        settings = self._settings(connection, connection.extra_dejson)
        return Konductor(settings=settings, run=self.run, holder=holder)

    async def aget_conn(self, holder: str | None = None) -> AsyncKonductor:
        """Return a new client for asyncio."""
        connection = await self.aget_connection(self.konductor_conn_id)
        settings = self._settings(connection, await connection.aextra_dejson())
        return AsyncKonductor(settings=settings, run=self.run, holder=holder)

    def test_connection(self) -> tuple[bool, str]:
        """Tell if the namespace can be read, for `airflow connections test`."""
        try:
            with self.get_conn() as client:
                client.objects()
                return True, f"connected to namespace {client.namespace}"
        except KonductorError as error:
            return False, error.message

    def arrive(self, barrier: str, arrival_id: str) -> None:
        """Arrive at the barrier `NAME` or `NAME/KEY`. Raises `NotFound`, `BarrierFailed`."""
        with self._barrier(barrier) as (_, handle):
            arrived = handle.arrive(arrival_id, name=arrival_id)
            self.log.info("%s arrived at %s: %s%s", arrival_id, handle.resolve().id, arrived.summary, arrived.remark)

    def withdraw(self, barrier: str, arrival_id: str) -> None:
        """Take an arrival back, unless the barrier has opened."""
        with self._barrier(barrier) as (client, handle):
            ref = handle.resolve()
            keys = ObjectKeys(ref.namespace, handle.kind, ref.name, ref.key)
            if client.driver.run(flows.barriers.withdraw(keys, Participant(arrival_id, arrival_id))):
                self.log.info("%s runs again, so its arrival at %s is withdrawn", arrival_id, ref.id)

    def fail(self, barrier: str, reason: str) -> None:
        """Fail the barrier, unless it has opened. Raises `NotFound`."""
        with self._barrier(barrier) as (_, handle):
            try:
                failed = handle.fail(one_line(f"{reason}; after a reopen, clear the failed task in Airflow"))
            except Denied as error:
                self.log.warning("%s", error)
            else:
                self.log.info("%s has failed: %s", handle.resolve().id, failed.reason)

    @contextmanager
    def _barrier(self, barrier: str) -> Iterator[tuple[Konductor, Barrier]]:
        name, key = split_key(barrier, "barrier")
        try:
            with self.get_conn() as client:
                yield client, client.barrier(name, key=key or None)
        except KonductorError as error:
            if error.hint:
                error.add_note(f"hint: {error.hint}")  # Airflow logs the notes of an exception
            raise

    def _settings(self, connection: Connection, extras: dict[str, object]) -> Settings:
        values: dict[str, object] = {
            "redis_url": _redis_url(connection.host, connection.port),
            "redis_username": connection.login or None,
            "redis_password": connection.password or None,
            "namespace": connection.schema or None,
        }
        for name, value in extras.items():
            if setting := _EXTRAS.get(name.replace("-", "_")):
                values[setting] = value
            else:
                text = "connection %s has the unknown extra %s, which is ignored: %s"
                self.log.warning(text, self.konductor_conn_id, name, instead(name, _EXTRAS))
        if not values["redis_url"]:
            return Settings.load(values)
        # The credentials in a worker's own variables may be those of another server or namespace.
        settings = Settings.load(values, ignore=CONNECTION_SETTINGS)
        return settings._replace(url_from=f"the Airflow connection {self.konductor_conn_id}")


def _redis_url(host: str | None, port: int | None) -> str | None:
    """Join host and port, into which Airflow splits a connection that is given as a URI."""
    if not host:
        return None
    url = host if "://" in host else f"redis://{host}"
    if not port:
        return url
    parts = urlsplit(url)
    return parts._replace(netloc=f"{parts.netloc.removesuffix(f':{port}')}:{port}").geturl()
