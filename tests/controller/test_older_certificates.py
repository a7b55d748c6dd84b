"""The clients of the Kubernetes API accept a cluster's CA that only `VERIFY_X509_STRICT` refuses, and no other CA."""

import asyncio
import contextlib
import ssl
from types import SimpleNamespace

import aiohttp
import kopf
import pytest
from aiohttp import web
from kubernetes.aio.client import Configuration

from konductor_core.controller.handlers import login
from konductor_core.kube_client import ApiUnavailable, Scope, rules
from konductor_core.kube_http import HttpKubernetesClient
from tests.support.certificates import FLAWS, Authority
from tests.support.servers import free_port

pytestmark = pytest.mark.server


@contextlib.asynccontextmanager
async def api_server(authority):
    """Serve an empty list, and a watch without events, with a certificate for 127.0.0.1. Yield the port."""

    async def answer(request):
        return web.Response() if "watch" in request.query else web.json_response({"items": []})

    pair = authority.issue("kube-apiserver", "127.0.0.1")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.certificate, pair.key)
    runner, port = web.ServerRunner(web.Server(answer)), free_port()
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", port, ssl_context=context).start()
        yield port
    finally:
        await runner.cleanup()


def own_client(configuration):
    """Return the client of the controller and of the webhook."""
    return HttpKubernetesClient(configuration, "tests", rules("list watch", "Pod"), backoff=())


async def call(configuration):
    async with own_client(configuration) as client:
        assert not await client.has_any("Pod")


async def watch(configuration):
    async with own_client(configuration) as client:
        assert [change async for change in client.watch(Scope("Pod"), "1")] == []


async def call_as_kopf(configuration):
    served = asyncio.Event()
    served.set()
    controller = SimpleNamespace(configuration=configuration, kinds_served=served)
    info = await login(memo=kopf.Memo(controller=controller, logins=0))
    async with aiohttp.ClientSession() as session, session.get(info.server, ssl=info.as_ssl_context()) as reply:
        assert await reply.json() == {"items": []}


def trusting(authority, host, port):
    return Configuration(host=f"https://{host}:{port}", ssl_ca_cert=str(authority.certificate))


@pytest.mark.parametrize("connect", [call, watch, call_as_kopf])
@pytest.mark.parametrize("flaw", FLAWS)
async def test_the_older_ca_of_a_cluster_is_trusted(tmp_path, flaw, connect):
    authority = Authority(tmp_path, flaw)
    async with api_server(authority) as port:
        await connect(trusting(authority, "127.0.0.1", port))


@pytest.mark.parametrize("connect", [call, watch, call_as_kopf])
async def test_the_chain_and_the_host_name_are_still_verified(tmp_path, tmp_path_factory, connect):
    authority = Authority(tmp_path, FLAWS[0])
    stranger = Authority(tmp_path_factory.mktemp("stranger"), FLAWS[0])
    async with api_server(authority) as port:
        for configuration in (trusting(stranger, "127.0.0.1", port), trusting(authority, "localhost", port)):
            with pytest.raises((ApiUnavailable, aiohttp.ClientError), match="CERTIFICATE_VERIFY_FAILED"):
                await connect(configuration)
