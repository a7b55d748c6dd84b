"""A client of the API server for thousands of requests, which would each cost a start of kubectl."""

from __future__ import annotations

import asyncio
import json
import re
import subprocess
from collections import defaultdict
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
    "Pod": ("api/v1", "pods"),
    "Job": ("apis/batch/v1", "jobs"),
    "Barrier": ("apis/konductor.io/v1", "barriers"),
    "WaitGroup": ("apis/konductor.io/v1", "waitgroups"),
}


class Api:
    """One namespace. Its cache has the newest version of each object, and the last of each that is gone."""

    def __init__(self, session: aiohttp.ClientSession, namespace: str) -> None:
        self._session = session
        self._namespace = namespace
        self._cache: defaultdict[str, dict[tuple[str, str], Document]] = defaultdict(dict)
        """The name of a Job → the Job, its pods and the object of the same name, by kind and name."""
        self._gone: set[str] = set()
        self._changed: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)

    def cached(self, kind: str, name: str) -> Document:
        return self._cache[name][kind, name]

    def pods(self, job: str) -> list[Document]:
        """Return the pods that a Job still has, the oldest first."""
        return [pod for (kind, _), pod in self._cache[job].items() if kind == "Pod" and not self.is_gone(pod)]

    def states(self, job: str) -> Document:
        """Return the status of all that exists under a Job's name."""
        existing = (resource for resource in self._cache[job].values() if not self.is_gone(resource))
        return {f"{resource['kind']}/{resource['metadata']['name']}": resource.get("status") for resource in existing}

    def is_gone(self, resource: Document) -> bool:
        return resource["metadata"]["uid"] in self._gone

    async def until(self, job: str, condition: Callable[[], object], seconds: float) -> None:
        """Wait for a condition on what is cached under a Job's name. Raises `TimeoutError`."""
        async with asyncio.timeout(seconds):
            while not condition():
                self._changed[job].clear()
                await self._changed[job].wait()

    async def create(self, manifest: Document) -> None:
        assert await self.request("POST", manifest["kind"], "", manifest), "the namespace is gone"

    async def request(self, method: str, kind: str, path: str, body: Document | None = None) -> Document | None:
        """Make a request for `NAME` or `NAME/SUBRESOURCE`, and cache the reply. Return None if the object is gone."""
        media_type = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        url, data = f"{self._url(kind)}/{path}".rstrip("/"), None if body is None else json.dumps(body)
        async with self._session.request(method, url, data=data, headers={"Content-Type": media_type}) as response:
            if response.status == HTTPStatus.NOT_FOUND:
                return None
            assert response.ok, f"{method} {url}: {await response.text()}"
            reply: Document = await response.json()
        if reply["kind"] == kind and "resourceVersion" in reply["metadata"]:  # the reply to a DELETE may lack it
            self._store(reply)
        return reply

    async def version(self, kind: str) -> str:
        return (await self.request("GET", kind, ""))["metadata"]["resourceVersion"]

    async def watch(self, kind: str, version: str) -> None:
        """Cache all changes after a version, until cancelled."""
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
        return f"http://localhost/{group}/namespaces/{self._namespace}/{plural}"

    def _store(self, resource: Document) -> None:
        metadata = resource["metadata"]
        job = metadata["ownerReferences"][0]["name"] if resource["kind"] == "Pod" else metadata["name"]
        known = self._cache[job].setdefault(key := (resource["kind"], metadata["name"]), resource)
        if int(metadata["resourceVersion"]) > int(known["metadata"]["resourceVersion"]):
            self._cache[job][key] = resource
        self._changed[job].set()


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
async def connect(namespace: str, folder: Path) -> AsyncIterator[Api]:
    """Connect through `kubectl proxy`, which knows every way to log in. Only this user can reach its socket."""
    with serving("proxy", f"--unix-socket={folder / 'api'}") as socket:
        connector, no_timeout = aiohttp.UnixConnector(socket), aiohttp.ClientTimeout()
        async with aiohttp.ClientSession(connector=connector, timeout=no_timeout, read_bufsize=2**20) as session:
            api = Api(session, namespace)
            async with asyncio.TaskGroup() as tasks:
                watches = [tasks.create_task(api.watch(kind, await api.version(kind))) for kind in _RESOURCES]
                yield api
                for watch in watches:
                    watch.cancel()
