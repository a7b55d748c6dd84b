"""A controller under test, in the test's event loop, with an emulated Kubernetes API and a real Redis."""

import asyncio
import contextlib
import contextvars
import signal
from typing import TYPE_CHECKING, Any, Self

import aiohttp
import kmock
import kopf
from kubernetes.aio.client import Configuration

from konductor_core import AsyncKonductor
from konductor_core.controller.controller import Controller
from konductor_core.controller.handlers import operator_arguments
from konductor_core.controller.settings import ControllerSettings
from konductor_core.settings.config import Settings
from konductor_core.values.identity import Kind
from konductor_core.values.installation import ID_NAMESPACE
from tests.controller.emulation.api import NAMESPACES, Api
from tests.support.http_servers import AbruptServer
from tests.support.servers import Server, eventually, free_port

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterator

__all__ = ["Stage", "eventually", "paced"]


_DESCENDANTS = contextvars.ContextVar("descendants", default=None)


def _tracked_task(loop, coroutine, **options):
    task = asyncio.Task(coroutine, loop=loop, **options)
    if (descendants := _DESCENDANTS.get()) is not None:
        descendants.add(task)
        task.add_done_callback(descendants.discard)
    return task


async def _spawn(descendants, **arguments):
    """Start kopf, and keep all tasks that follow from it in a set. Those of its discovery outlive their parent."""
    asyncio.get_running_loop().set_task_factory(_tracked_task)
    _DESCENDANTS.set(descendants)
    return await kopf.spawn_tasks(**arguments)


class Stage:
    """The API, Redis and a controller. The namespace `etl` exists."""

    def __init__(self, redis_url: str, **settings: Any) -> None:
        self.redis_url = redis_url
        self.api = Api()
        self.port = free_port()
        self.konductor = AsyncKonductor(redis_url, namespace="etl", holder="tester")
        self._settings = settings
        self._stack = contextlib.AsyncExitStack()
        self._server: contextlib.AsyncExitStack | None = None

    async def __aenter__(self) -> Self:
        await self._stack.enter_async_context(self.api)
        await self.open_api()
        for name in (ID_NAMESPACE, "etl"):
            await self.api.add(NAMESPACES, name)
        await self._stack.enter_async_context(self.konductor)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close_api()
        await self._stack.aclose()

    def namespace(self, name: str) -> AsyncKonductor:
        """Return a client of another namespace."""
        return AsyncKonductor(self.redis_url, namespace=name, holder="tester")

    async def open_api(self) -> None:
        """Start the API."""
        self._server = contextlib.AsyncExitStack()
        await self._server.enter_async_context(kmock.Server(self.api, port=self.port, server_cls=AbruptServer))

    async def close_api(self) -> None:
        """Stop the API and close all connections to it."""
        if self._server is not None:
            server, self._server = self._server, None
            await server.aclose()

    @property
    def installation(self) -> str:
        """The ID of this cluster."""
        return str(self.api.objects[NAMESPACES, None, ID_NAMESPACE].raw["metadata"]["uid"])

    @property
    def api_url(self) -> str:
        """The URL of the API."""
        return f"http://127.0.0.1:{self.port}"

    def settings(self, redis_namespace: str = "konductor-system", **more: Any) -> ControllerSettings:
        """Return the settings of a controller."""
        redis = Settings.load({"redis_url": self.redis_url, "namespace": redis_namespace, "holder": "controller-0"})
        given = {"instance": "controller-0", "host": "127.0.0.1", "port": 0, **self._settings, **more}
        return ControllerSettings(redis=redis, **given)

    @contextlib.asynccontextmanager
    async def controller(
        self, configuration: Configuration | None = None, **settings: Any
    ) -> AsyncIterator[Controller]:
        """Run a controller and cancel it at the end, as a signal does."""
        controller = Controller(self.settings(**settings), configuration or Configuration(host=self.api_url))
        arguments, started = operator_arguments(controller), asyncio.Event()
        # At its end, `kopf.operator` would also cancel the tasks of the test, of the API and of other replicas.
        descendants = set()
        tasks = await asyncio.create_task(_spawn(descendants, **arguments, ready_flag=started))
        for number in (signal.SIGINT, signal.SIGTERM):  # they are for pytest
            asyncio.get_running_loop().remove_signal_handler(number)
        await started.wait()
        replica = arguments["memo"].replica
        try:
            yield controller
            assert not any(task.done() for task in (replica, *tasks)), "the controller has ended early"
        finally:
            for stopped in ([replica], tasks, descendants):
                for task in stopped:
                    task.cancel()
                await asyncio.gather(*stopped, return_exceptions=True)

    async def get(self, controller: Controller, path: str) -> tuple[int, str]:
        """Return HTTP status and body of a request to a controller."""
        port = await controller.listening
        async with aiohttp.ClientSession() as client, client.get(f"http://127.0.0.1:{port}{path}") as answer:
            return answer.status, await answer.text()

    async def shown(self, name: str, kind: Kind = Kind.BARRIER, **wanted: Any) -> None:
        """Wait until the status of a resource has these fields."""
        await eventually(
            lambda: wanted.items() <= self.api.status(kind, name).items(),
            f"{name} shows {wanted}: {self.api.status(kind, name)}",
        )


@contextlib.contextmanager
def paced(stage: Stage, controller: Controller, name: str) -> Iterator[None]:
    """Assert that a status gets at most one patch for each turn that the work queue allows during the block.

    A slower machine has more turns, so its speed decides nothing. `benchmarks/controller.py` counts the patches.
    """
    loop = asyncio.get_running_loop()
    before, began = stage.api.patches(name), loop.time()
    yield
    turns = 2 + (loop.time() - began) / controller.queue._spacing  # one may be under way, and one begins at once
    assert stage.api.patches(name) - before <= turns


def wipe(server: Server) -> None:
    with server.client() as admin:
        admin.flushall()
