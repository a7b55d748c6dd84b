"""Forged reviews from the pod network: the webhook asks for no password, so it bounds its work."""

import asyncio
from typing import TYPE_CHECKING

import aiohttp
import pytest

from konductor_webhook.injection.inject import MAX_CONTAINERS
from konductor_webhook.server.budget import Budget
from konductor_webhook.server.rotation import Certificate
from tests.support.certificates import Authority
from tests.support.servers import PATIENCE
from tests.webhook.pods import pod
from tests.webhook.serving import Served, material, review, serving, strict

if TYPE_CHECKING:
    from pathlib import Path

    from tests.support.certificates import Pair


@pytest.mark.server
async def test_a_pod_with_more_containers_than_a_node_runs_is_refused_before_any_work() -> None:
    forged = pod({"konductor.io/wait-barrier": "b"})
    forged["spec"]["containers"] = [{"name": f"c{i}"} for i in range(MAX_CONTAINERS + 1)]
    async with serving() as served:
        response = await served.ask("/mutate", review(forged))
    assert response["allowed"] is False
    assert f"has {MAX_CONTAINERS + 1} containers" in response["status"]["message"]


async def test_reviews_wait_unread_until_their_size_fits_in_the_order_of_their_arrival() -> None:
    budget, order, leave = Budget(10), list[str](), asyncio.Event()

    async def use(name: str, size: int) -> None:
        async with budget.reserve(size):
            order.append(name)
            await leave.wait()

    async with asyncio.TaskGroup() as tasks:
        for name, size in (("first", 6), ("too large for now", 8), ("small, but later", 1)):
            tasks.create_task(use(name, size))
        await asyncio.sleep(0)
        gone = tasks.create_task(use("gives up", 10))
        await asyncio.sleep(0)
        assert order == ["first"]
        gone.cancel()
        leave.set()
    assert order == ["first", "too large for now", "small, but later"]
    async with asyncio.timeout(PATIENCE), budget.reserve(10):  # all of it is free again
        pass


@pytest.mark.server
async def test_only_clients_with_a_certificate_of_the_given_authority_connect(tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    ours, other = Authority(tmp_path), Authority(tmp_path / "other")
    server = material()
    certificate = Certificate(ours.certificate.read_text())
    data = server.to_secret()
    certificate.load(data["tls.crt"], data["tls.key"])
    async with serving(certificate, server.ca_bundle) as served:
        assert await _status(served, ours.issue("api-server")) == 200
        for pair in (None, other.issue("api-server")):
            with pytest.raises(aiohttp.ClientError):
                await _status(served, pair)


async def _status(served: Served, pair: Pair | None) -> int:
    """Send a review as a client with this certificate."""
    context = strict(served.ca_bundle)
    if pair is not None:
        context.load_cert_chain(pair.certificate, pair.key)
    connector = aiohttp.TCPConnector(ssl=context)
    url = f"https://localhost:{served.port}/mutate"
    async with aiohttp.ClientSession(connector=connector) as session, session.post(url, json=review(pod())) as answer:
        return answer.status
