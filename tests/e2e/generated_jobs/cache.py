"""A client of the API server that keeps each Job together with its pods and its barrier or wait group."""

import asyncio
from collections import defaultdict
from typing import TYPE_CHECKING

from tests.e2e.api import Api

if TYPE_CHECKING:
    from collections.abc import Callable

    import aiohttp

    from tests.e2e.cluster import Document


class JobCache(Api):
    """Has the newest version of each object, and the last of each that is gone."""

    def __init__(self, session: aiohttp.ClientSession, namespace: str) -> None:
        super().__init__(session, namespace, self._keep)
        self._cache: defaultdict[str, dict[tuple[str, str], Document]] = defaultdict(dict)
        """The name of a Job → the Job, its pods and the object of the same name, by kind and name."""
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

    async def until(self, job: str, condition: Callable[[], object], seconds: float) -> None:
        """Wait for a condition on what is cached under a Job's name. Raises `TimeoutError`."""
        async with asyncio.timeout(seconds):
            while not condition():
                self._changed[job].clear()
                await self._changed[job].wait()

    def _keep(self, resource: Document) -> None:
        metadata = resource["metadata"]
        job = metadata["ownerReferences"][0]["name"] if resource["kind"] == "Pod" else metadata["name"]
        known = self._cache[job].setdefault(key := (resource["kind"], metadata["name"]), resource)
        if int(metadata["resourceVersion"]) > int(known["metadata"]["resourceVersion"]):
            self._cache[job][key] = resource
        self._changed[job].set()
