"""The Airflow connection type `konductor`: makes clients from it, and changes barriers for operators and callbacks."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from airflow.sdk import BaseHook, Connection, get_current_context
from asgiref.sync import sync_to_async

from konductor_core import flows
from konductor_core.aio import AsyncKonductor
from konductor_core.airflow import templates, tries
from konductor_core.client import Konductor
from konductor_core.errors import BarrierFailed, Denied, InvalidInput, KonductorError, instead, one_line
from konductor_core.settings.config import CONNECTION_SETTINGS, SOURCES, Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.names import split_key
from konductor_core.values.participants import Participant
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from collections.abc import Iterator

    from airflow.sdk import Context

    from konductor_core.flows.protocol.steps import Flow, Progress
    from konductor_core.handles._sync.latches import Barrier

__all__ = ["KonductorHook"]

_SETTING_BY_EXTRA: Final = {setting.removesuffix("_ms"): setting for setting in SOURCES}
"""The name of a connection's extra, such as `redis_ca` → the setting that it sets."""


class KonductorHook(BaseHook):
    """Makes clients of the library from an Airflow connection.

    The connection's host is the Redis URL, its schema the namespace, and its extras are other settings, such as
    `redis_ca`. Without a host, the `KONDUCTOR_*` variables say where Redis is.

    `run` is the key of keyed objects. Its default is the setting `run`, else the ID of the calling task's DAG run. Pass
    `konductor_core.airflow.DAY` to use the day of that DAG run.
    """

    conn_name_attr = "konductor_conn_id"
    default_conn_name = "konductor_default"
    conn_type = "konductor"
    hook_name = "Konductor"

    def __init__(self, konductor_conn_id: str = default_conn_name, *, run: str | None = templates.RUN) -> None:
        super().__init__()
        self.konductor_conn_id = konductor_conn_id
        self.run = run

    def get_conn(self, holder: str | None = None) -> Konductor:
        """Return a new client that logs its waits. Close it, or use it as a context manager.

        In a task, the client's holders are named after the task. If an earlier try of the task was killed on this
        machine, the locks of its `with` blocks are released first.
        """
        client = self.plain_client(holder)
        client.driver.run(self._prepare(client))
        return client

    async def aget_conn(self, holder: str | None = None) -> AsyncKonductor:
        """Return a new client for asyncio, which is set up like that of `get_conn`."""
        if hasattr(Connection, "aextra_dejson"):
            connection = await self.aget_connection(self.konductor_conn_id)
            settings = self._settings(connection, await connection.aextra_dejson())
        else:  # earlier versions of Airflow read a connection only in a thread
            settings = await sync_to_async(self._read_settings)()
        client = AsyncKonductor(settings=settings, run=self._run_key(settings), holder=holder)
        await client.driver.run(self._prepare(client))
        return client

    def plain_client(self, holder: str | None = None) -> Konductor:
        """Return a client for sensors and callbacks. They take no locks, so the locks of killed tries are not read."""
        settings = self._read_settings()
        return Konductor(settings=settings, run=self._run_key(settings), holder=holder)

    def test_connection(self) -> tuple[bool, str]:
        """Return whether the namespace can be read, and a message. `airflow connections test` calls this."""
        try:
            with self.get_conn() as client:
                client.objects()
                return True, f"connected to namespace {client.namespace}"
        except KonductorError as error:
            return False, error.message

    def arrive(self, barrier: str, arrival_id: str) -> None:
        """Arrive at the barrier `NAME` or `NAME/KEY`. Raises `NotFound`.

        A failed barrier stays failed, but keeps the arrival, which counts once the barrier is reopened.
        """
        with self._barrier(barrier) as (client, handle):
            try:
                arrival = handle.arrive(arrival_id, name=arrival_id)
            except BarrierFailed as error:
                # The task's work is done and will not run again. `has_ended=True` makes the failed barrier store the
                # arrival, which then counts when the barrier is reopened.
                participant = Participant(arrival_id, arrival_id, attempt=new_request_id())
                arrival = client.driver.run(flows.barriers.arrive(_keys_of(handle), participant, 0, has_ended=True))
                self.log.warning("%s. It keeps this arrival, but stays failed; hint: %s", error.message, error.hint)
            self.log.info("%s arrived at %s: %s%s", arrival_id, handle.resolve().id, arrival.summary, arrival.remark)

    def withdraw(self, barrier: str, arrival_id: str) -> None:
        """Take an arrival back, unless the barrier has opened."""
        with self._barrier(barrier) as (client, handle):
            keys = _keys_of(handle)
            if client.driver.run(flows.barriers.withdraw(keys, Participant(arrival_id, arrival_id))):
                self.log.info("%s was cleared, so its arrival at %s is withdrawn", arrival_id, keys.id)

    def fail(self, barrier: str, reason: str) -> None:
        """Fail the barrier, unless it has opened. Raises `NotFound`."""
        with self._barrier(barrier) as (_, handle):
            try:
                status = handle.fail(one_line(f"{reason}; clear the failed task in Airflow, and reopen"))
            except Denied as error:
                self.log.warning("%s", error)
            else:
                self.log.info("%s has failed: %s", handle.resolve().id, status.reason)

    @contextmanager
    def _barrier(self, barrier: str) -> Iterator[tuple[Konductor, Barrier]]:
        """Yield a new client and its handle of `NAME` or `NAME/KEY`. Add an error's hint to Airflow's log."""
        name, key = split_key(barrier, "barrier")
        try:
            with self.plain_client() as client:
                yield client, client.barrier(name, key=key or None)
        except KonductorError as error:
            if error.hint:
                error.add_note(f"hint: {error.hint}")  # Airflow logs the notes of an exception
            raise

    def _run_key(self, settings: Settings) -> str | None:
        """Return the client's run, or None to leave it to the settings."""
        context = _task_context()
        if self.run == templates.RUN:
            if settings.run or context is None:
                return None
            return str(context["run_id"])
        if self.run == templates.DAY:
            if context is None:
                raise InvalidInput("DAY is known only in a running task", hint="give KonductorHook the date itself")
            return _render(templates.DAY, context)
        # Never render other text as a template: it may come from whoever has triggered the DAG run.
        if "{{" in str(self.run):
            self.log.warning("the hook does not render the run %s: pass it as an argument of the task", self.run)
        return self.run

    def _prepare(self, client: Konductor | AsyncKonductor) -> Flow[None]:
        """Make a client log its waits. In a task, also name its holders, and release the locks of killed tries."""
        client.driver.on_progress = self._log_progress
        context = _task_context()
        if context is None:
            return
        task = tries.task_name(_render(templates.TASK, context), context["run_id"])
        client._caller = client._caller._replace(task=task)  # noqa: SLF001 - the client is of this package
        if context["ti"].try_number > 1:
            try:
                released_objects = yield from tries.release_killed(client.namespace, task)
                for ref in released_objects:
                    self.log.info("released %s for an earlier try, whose process has ended", ref)
            except KonductorError as error:
                self.log.warning("the locks of earlier tries stay until their TTL: %s", error)

    def _log_progress(self, progress: Progress) -> None:
        self.log.info("waiting for %s: %s", progress.what, progress.text)

    def _read_settings(self) -> Settings:
        connection = self.get_connection(self.konductor_conn_id)
        return self._settings(connection, connection.extra_dejson)

    def _settings(self, connection: Connection, extras: dict[str, object]) -> Settings:
        """Return the settings of a connection. An unknown extra is logged and ignored."""
        values: dict[str, object] = {
            "redis_url": _redis_url(connection.host, connection.port),
            "redis_username": connection.login or None,
            "redis_password": connection.password or None,
            "namespace": connection.schema or None,
        }
        for name, value in extras.items():
            if setting := _SETTING_BY_EXTRA.get(name.replace("-", "_")):
                values[setting] = value
            else:
                text = "connection %s has the unknown extra %s, which is ignored: %s"
                self.log.warning(text, self.konductor_conn_id, name, instead(name, _SETTING_BY_EXTRA))
        if not values["redis_url"]:
            return Settings.load(values)
        # The credentials in a worker's own variables may be those of another server or namespace.
        settings = Settings.load(values, ignore=CONNECTION_SETTINGS)
        return settings._replace(url_from=f"the Airflow connection {self.konductor_conn_id}")


def _task_context() -> Context | None:
    try:
        return get_current_context()
    except RuntimeError:  # no task runs, as in the triggerer
        return None


def _render(template: str, context: Context) -> str:
    return str(context["task"].render_template(template, context))


def _keys_of(barrier: Barrier) -> ObjectKeys:
    """Return the Redis keys of a barrier. If it has copies, such as one for each run, those of the handle's copy."""
    ref = barrier.resolve()
    return ObjectKeys(ref.namespace, barrier.kind, ref.name, ref.key)


def _redis_url(host: str | None, port: int | None) -> str | None:
    """Join host and port, into which Airflow splits a connection that is given as a URI."""
    if not host:
        return None
    url = host if "://" in host else f"redis://{host}"
    if not port:
        return url
    parts = urlsplit(url)
    netloc_without_port = parts.netloc.removesuffix(f":{port}")
    return parts._replace(netloc=f"{netloc_without_port}:{port}").geturl()
