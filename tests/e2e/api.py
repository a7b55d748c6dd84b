"""A client of the API server for thousands of requests, which would each cost a start of kubectl."""

import asyncio
import json
import re
import subprocess
from contextlib import asynccontextmanager, contextmanager
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import aiohttp

from tests.support import needs

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterator
    from pathlib import Path

    from tests.e2e.cluster import Document

_RESOURCES: Final = {
    "Namespace": ("api/v1", "namespaces"),
    "Event": ("api/v1", "events"),
    "Pod": ("api/v1", "pods"),
    "ResourceQuota": ("api/v1", "resourcequotas"),
    "Secret": ("api/v1", "secrets"),
    "ServiceAccount": ("api/v1", "serviceaccounts"),
    "Job": ("apis/batch/v1", "jobs"),
    "Barrier": ("apis/konductor.io/v1", "barriers"),
    "Gate": ("apis/konductor.io/v1", "gates"),
    "Mutex": ("apis/konductor.io/v1", "mutexes"),
    "RWMutex": ("apis/konductor.io/v1", "rwmutexes"),
    "Semaphore": ("apis/konductor.io/v1", "semaphores"),
    "WaitGroup": ("apis/konductor.io/v1", "waitgroups"),
}


class Api:
    """One namespace. `store` gets each object that a reply or a watch shows, not always the newest version last."""

    def __init__(self, session: aiohttp.ClientSession, namespace: str, store: Callable[[Document], None]) -> None:
        self._session = session
        self._namespace = namespace
        self._store = store
        self._gone: set[str] = set()

    def is_gone(self, resource: Document) -> bool:
        return resource["metadata"]["uid"] in self._gone

    async def create(self, manifest: Document) -> None:
        assert await self.request("POST", manifest["kind"], "", manifest), "the namespace is gone"

    async def request(self, method: str, kind: str, path: str, body: Document | None = None) -> Document | None:
        """Make a request for `NAME` or `NAME/SUBRESOURCE`, and store the reply. Return None if the object is gone."""
        media_type = "application/json"
        if method == "PATCH":
            is_custom = _RESOURCES[kind][0] == "apis/konductor.io/v1"
            media_type = "application/merge-patch+json" if is_custom else "application/strategic-merge-patch+json"
        url, data = f"{self._url(kind)}/{path}".rstrip("/"), None if body is None else json.dumps(body)
        async with self._session.request(method, url, data=data, headers={"Content-Type": media_type}) as response:
            if response.status == HTTPStatus.NOT_FOUND:
                return None
            assert response.ok, f"{method} {url}: {await response.text()}"
            reply: Document = await response.json()
        if reply["kind"] == kind and "resourceVersion" in reply["metadata"]:  # the reply to a DELETE may lack it
            self._store(reply)
        return reply

    @asynccontextmanager
    async def watching(self, *kinds: str) -> AsyncIterator[None]:
        """Store all changes of these kinds from now on."""
        async with asyncio.TaskGroup() as tasks:
            watches = [tasks.create_task(self._watch(kind, await self._version(kind))) for kind in kinds]
            yield
            for watch in watches:
                watch.cancel()

    async def _version(self, kind: str) -> str:
        return (await self.request("GET", kind, ""))["metadata"]["resourceVersion"]

    async def _watch(self, kind: str, version: str) -> None:
        while True:
            query = {"watch": "true", "allowWatchBookmarks": "true", "resourceVersion": version}
            async with self._session.get(self._url(kind), params=query, raise_for_status=True) as response:
                async for line in response.content:
                    event = json.loads(line)
                    assert event["type"] != "ERROR", event
                    version = event["object"]["metadata"]["resourceVersion"]
                    if event["type"] == "DELETED":
                        self._gone.add(event["object"]["metadata"]["uid"])
                    if event["type"] != "BOOKMARK":
                        self._store(event["object"])

    def _url(self, kind: str) -> str:
        group, plural = _RESOURCES[kind]
        if kind == "Namespace":
            return f"http://localhost/{group}/{plural}"
        return f"http://localhost/{group}/namespaces/{self._namespace}/{plural}"


@contextmanager
def serving(*arguments: str) -> Iterator[str]:
    """Run `kubectl proxy` or `kubectl port-forward`; yield the address on which it listens."""
    with subprocess.Popen([needs.program("kubectl"), *arguments], stdout=subprocess.PIPE, text=True) as process:
        try:
            listening = re.search(r"(?:serve on|Forwarding from) (\S+)", process.stdout.readline())
            assert listening, f"kubectl {' '.join(arguments)} has not started"
            yield listening[1]
        finally:
            process.kill()


@asynccontextmanager
async def connect(folder: Path) -> AsyncIterator[aiohttp.ClientSession]:
    """Connect through `kubectl proxy`, which knows every way to log in. Only this user can reach its socket."""
    with serving("proxy", f"--unix-socket={folder / 'api'}") as socket:
        connector, no_timeout = aiohttp.UnixConnector(socket, limit=0), aiohttp.ClientTimeout()
        async with aiohttp.ClientSession(connector=connector, timeout=no_timeout, read_bufsize=2**20) as session:
            yield session
