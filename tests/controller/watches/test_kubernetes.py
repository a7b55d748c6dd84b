"""The Kubernetes API client: permissions, names in paths, and lists in pages."""

import asyncio
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from typing import TYPE_CHECKING, Any

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from kubernetes.aio.client import Configuration

from konductor_core.errors import KonductorError
from konductor_core.kube_client import ApiUnavailable, KubernetesClient, Scope, rules
from konductor_core.kube_http import HttpKubernetesClient
from konductor_core.values.identity import ObjectRef
from tests.controller.emulation import pods
from tests.controller.stage import Stage
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable


@asynccontextmanager
async def client_of(answer: Callable[[web.BaseRequest], tuple[int, dict[str, Any]]]) -> AsyncIterator[KubernetesClient]:
    """Yield a client that may get and list pods, of an API that answers every request with `answer`."""

    async def handle(request: web.BaseRequest) -> web.Response:
        found = answer(request)
        return found if isinstance(found, web.Response) else web.json_response(found[1], status=found[0])

    async with RawTestServer(handle) as server:
        configuration = Configuration(host=str(server.make_url("")).rstrip("/"))
        async with HttpKubernetesClient(configuration, "tester", rules("get list", "Pod")) as client:
            yield client


@pytest.mark.server
async def test_a_call_without_a_rule_is_refused_before_it_is_sent() -> None:
    def answer(_: web.BaseRequest) -> tuple[int, dict[str, Any]]:
        raise AssertionError

    async with client_of(answer) as client:
        with pytest.raises(KonductorError, match="tester has no rule to delete pods"):
            await client.delete(ObjectRef("Pod", "etl", "p"), "uid")


async def test_a_deletion_spares_a_later_object_of_the_same_name(any_server):
    ref = ObjectRef("Pod", "etl", "p")
    async with (
        Stage(any_server.url) as stage,
        HttpKubernetesClient(Configuration(host=stage.api_url), "tester", rules("get delete", "Pod")) as client,
    ):
        uid = await pods.new(stage, "p")
        assert not await client.delete(ref, "the uid of its predecessor")
        assert await client.get(ref) is not None
        assert await client.delete(ref, uid)
        assert await client.get(ref) is None


@pytest.mark.parametrize("name", ["../secrets/s", "victim/eviction", "..", ".", "x%2Fy"])
@pytest.mark.server
async def test_a_name_cannot_lead_to_another_path(name: str) -> None:
    def answer(_: web.BaseRequest) -> tuple[int, dict[str, Any]]:
        raise AssertionError

    async with client_of(answer) as client:
        assert await client.get(ObjectRef("Pod", "etl", name)) is None
        assert await client.get(ObjectRef("Pod", name, "x")) is None


@pytest.mark.server
async def test_a_list_that_expires_between_two_pages_is_read_again() -> None:
    def page(name: str, token: str = "") -> tuple[int, dict[str, Any]]:
        return 200, {"metadata": {"continue": token}, "items": [{"name": name}]}

    answers = iter([page("outdated", "next"), (410, {"message": "expired"}), page("a", "next"), page("b")])
    async with client_of(lambda _: next(answers)) as client:
        assert await client.list("Pod", lambda body: body["name"]) == ["a", "b"]


@pytest.mark.parametrize("direct", ["127.0.0.1", "example.com, 127.0.0.0/8", "::1/128,127.0.0.1/31"])
@pytest.mark.server
async def test_the_proxy_of_the_environment_is_used_except_for_the_hosts_of_no_proxy(
    monkeypatch: pytest.MonkeyPatch, direct: str
) -> None:
    async def handle(request: web.BaseRequest) -> web.Response:
        return web.json_response({"asked": request.headers["Host"]})

    async def asked(server: str) -> dict[str, Any] | None:
        async with HttpKubernetesClient(Configuration(host=server), "tester", rules("get", "Pod")) as client:
            return await client.get(ObjectRef("Pod", "etl", "p"))

    async with RawTestServer(handle) as proxy:
        own = str(proxy.make_url("")).rstrip("/")
        monkeypatch.setenv("http_proxy", own)
        monkeypatch.setenv("no_proxy", direct)
        assert await asked("http://cluster.invalid") == {"asked": "cluster.invalid"}
        monkeypatch.setenv("http_proxy", "http://proxy.invalid")
        assert await asked(own) == {"asked": own.removeprefix("http://")}


@pytest.mark.parametrize("status", [429, 503])
@pytest.mark.server
async def test_the_next_attempt_comes_after_retry_after(status):
    moments = []

    def answer(_):
        moments.append(asyncio.get_running_loop().time())
        return web.json_response({}, status=status if len(moments) == 1 else 200, headers={"Retry-After": "1"})

    async with client_of(answer) as client:
        await client.get(ObjectRef("Pod", "etl", "p"))
    assert moments[1] - moments[0] >= 1


@pytest.mark.parametrize("text", ["<html>Please log in</html>", "[]", "{}", ""])
@pytest.mark.server
async def test_a_reply_that_is_no_list_is_not_taken_for_an_empty_one(text):
    async with client_of(lambda _: web.Response(text=text)) as client:
        with pytest.raises(ApiUnavailable):
            await client.list("Pod", dict)


@pytest.mark.server
async def test_watches_leave_the_connections_of_calls_free():
    ended = asyncio.Event()

    async def handle(request):
        if "watch" not in request.query:
            return web.json_response({"kind": "Pod"})
        stream = web.StreamResponse()
        await stream.prepare(request)
        await stream.write(b'{"type": "BOOKMARK", "object": {}}\n')
        await ended.wait()
        return stream

    async with RawTestServer(handle) as server, AsyncExitStack() as stack, asyncio.timeout(PATIENCE):
        configuration = Configuration(host=str(server.make_url("")).rstrip("/"))
        configuration.connection_pool_maxsize = 2
        client = await stack.enter_async_context(
            HttpKubernetesClient(configuration, "tester", rules("get watch", "Pod"))
        )
        stack.callback(ended.set)
        for _ in range(3):
            await anext(await stack.enter_async_context(aclosing(client.watch(Scope("Pod"), "1"))))
        assert await client.get(ObjectRef("Pod", "etl", "p")) == {"kind": "Pod"}
