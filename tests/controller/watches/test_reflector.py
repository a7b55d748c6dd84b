"""Lists and watches of the API: nothing is missed when a watch ends, breaks, or is too old to continue."""

import asyncio
import json
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any

import pytest
from aiohttp import web
from kubernetes.aio.client import Configuration

from konductor_core.controller.watches.cluster_cache import Namespace, Table
from konductor_core.controller.watches.reflector import NAMESPACES, NamespaceReflectors, Reflector
from konductor_core.kube_client import Scope, rules
from konductor_core.kube_http import HttpKubernetesClient
from tests.controller.stage import eventually
from tests.support.http_servers import AbruptServer

if TYPE_CHECKING:
    from collections.abc import AsyncIterator


def body(name: str, version: int, **labels: str) -> dict[str, Any]:
    return {"metadata": {"name": name, "uid": name, "resourceVersion": str(version), "labels": labels}}


class Script:
    """An API that answers each list and each watch with the next line of a script, and the last watch with silence.

    A list is its version and its names. A watch is its events, then `end`, `break` or an HTTP status.
    """

    def __init__(self, lists: list[tuple[int, str]], watches: list[list[Any]]) -> None:
        self.lists, self.watches = iter(lists), iter(watches)
        self.asked: list[str] = []

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        if "watch" not in request.query:
            version, names = next(self.lists)
            self.asked.append("list")
            items = [body(name, version) for name in names]
            return web.json_response({"metadata": {"resourceVersion": str(version)}, "items": items})
        self.asked.append(f"watch from {request.query['resourceVersion']}")
        events = next(self.watches, [])
        if events and isinstance(events[0], int):
            return web.json_response({"message": "refused"}, status=events[0])
        stream = web.StreamResponse()
        await stream.prepare(request)
        for event in events:
            if event == "end":
                return stream
            if event == "break":
                assert request.transport is not None
                request.transport.abort()
                return stream
            change, found = event
            await stream.write(json.dumps({"type": change, "object": found}).encode() + b"\n")
        await asyncio.Event().wait()
        return stream


@asynccontextmanager
async def followed(script: Script) -> AsyncIterator[Table[str, Namespace]]:
    """Yield a table that a reflector keeps like the API of the script."""
    table: Table[str, Namespace] = Table()
    async with AbruptServer(script.answer) as server:
        server.runner._shutdown_timeout = 0.05  # type: ignore[union-attr]  # it waits for watches otherwise
        configuration = Configuration(host=str(server.make_url("")).rstrip("/"))
        async with HttpKubernetesClient(
            configuration, "tester", rules("list watch", "Namespace"), backoff=()
        ) as client:
            task = asyncio.create_task(Reflector(client, Scope("Namespace"), table, Namespace.of).run())
            try:
                yield table
            finally:
                task.cancel()
                await asyncio.gather(task, return_exceptions=True)


@pytest.mark.server
async def test_changes_after_the_list_arrive_in_the_table() -> None:
    script = Script([(5, "ab")], [[("ADDED", body("c", 6)), ("DELETED", body("a", 7)), ("MODIFIED", body("b", 8))]])
    async with followed(script) as table:
        await eventually(
            lambda: {name: each.version for name, each in table.items.items()} == {"b": "8", "c": "6"}, "so"
        )
        await eventually(lambda: script.asked == ["list", "watch from 5"], "it continues")


@pytest.mark.server
async def test_a_watch_that_the_server_ends_or_that_breaks_continues_where_it_was() -> None:
    bookmark = {"metadata": {"resourceVersion": "90"}}
    first = [("ADDED", body("b", 6)), ("BOOKMARK", bookmark), "end"]
    script = Script([(5, "a")], [first, [("ADDED", body("c", 91)), "break"], [("ADDED", body("d", 92))]])
    async with followed(script) as table:
        await eventually(lambda: set(table.items) == {*"abcd"}, "all are there")
        await eventually(
            lambda: script.asked == ["list", "watch from 5", "watch from 90", "watch from 91"], "it continues"
        )


@pytest.mark.parametrize("forgotten", [410, ("ERROR", {"kind": "Status", "code": 410, "message": "too old"})])
@pytest.mark.server
async def test_a_version_that_the_server_has_forgotten_leads_to_a_list_that_shows_what_was_deleted(
    forgotten: Any,
) -> None:
    script = Script([(5, "ab"), (50, "bc")], [[forgotten]])
    async with followed(script) as table:
        await eventually(lambda: set(table.items) == {*"bc"}, "the second list counts")
        await eventually(lambda: script.asked == ["list", "watch from 5", "list", "watch from 50"], "it continues")


@pytest.mark.server
async def test_it_lists_again_after_an_outage_and_logs_that_once(caplog: pytest.LogCaptureFixture) -> None:
    script = Script([(5, "ab"), (3, "b")], [[503], [503]])  # restored from a backup, so that versions are smaller
    async with followed(script) as table:
        await eventually(lambda: set(table.items) == {"b"}, "the second list counts")
        await eventually(
            lambda: script.asked == ["list", "watch from 5", "watch from 5", "list", "watch from 3"], "it continues"
        )
    assert len(caplog.records) == 1


async def test_of_many_namespaces_the_whole_cluster_is_watched_at_once() -> None:
    scopes = NamespaceReflectors(None, Table(), {})  # type: ignore[arg-type]  # it is not run
    scopes.want("Job", ["a", "b"])
    assert scopes._scopes() == {Scope("Job", "a"), Scope("Job", "b")}
    scopes.want("Job", [str(number) for number in range(NAMESPACES + 1)])
    assert scopes._scopes() == {Scope("Job")}
    scopes.want("Job", [str(number) for number in range(NAMESPACES)])
    assert scopes._scopes() == {Scope("Job")}
    scopes.want("Job", ["a"])
    assert scopes._scopes() == {Scope("Job", "a")}
    scopes.want("Job", [])
    assert scopes._scopes() == set()


async def test_a_watch_that_is_wanted_during_the_shutdown_is_not_started(monkeypatch):
    started = []

    async def run(reflector):
        started.append(reflector)
        await asyncio.Event().wait()

    monkeypatch.setattr(Reflector, "run", run)
    scopes = NamespaceReflectors(None, Table(), {"Job": dict})
    scopes.want("Job", ["a"])
    running = asyncio.create_task(scopes.run())
    await eventually(lambda: started, "the first watch runs")
    running.cancel()
    await asyncio.sleep(0)  # the first watch has yet to end
    scopes.want("Job", ["a", "b"])
    with pytest.raises(asyncio.CancelledError):
        await running
    assert len(started) == 1


@pytest.mark.server
async def test_an_object_of_the_largest_size_arrives():
    """The API server takes 3 MB, and writes six bytes for some characters."""
    large = body("b", 6, text="x" * 18 * 2**20)
    async with followed(Script([(5, "a")], [[("ADDED", large), ("ADDED", body("c", 7))]])) as table:
        await eventually(lambda: set(table.items) == {*"abc"}, "all are there")


@pytest.mark.parametrize("event", [("ADDED", {"metadata": {"resourceVersion": "6"}}), ("ADDED", []), ("ERROR", None)])
@pytest.mark.server
async def test_an_event_that_cannot_be_read_ends_nothing(event):
    later = ("ADDED", body("c", 7))
    async with followed(Script([(5, "a"), (6, "a")], [[event, later], [later]])) as table:
        await eventually(lambda: set(table.items) == {*"ac"}, "the others are there")
