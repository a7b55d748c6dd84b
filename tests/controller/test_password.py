"""The password of Redis is created once."""

import asyncio
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import kmock
import pytest
from kubernetes.aio.client import Configuration

from konductor_core.controller.password import KEY, ensure
from konductor_core.controller.watches.access import connect
from konductor_core.pods.annotations import SYSTEM_NAMESPACE
from konductor_core.values.identity import ObjectRef
from tests.controller.emulation.api import NAMESPACES, SECRETS, Api

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from konductor_core.kube_client import KubernetesClient

pytestmark = pytest.mark.server


@asynccontextmanager
async def _cluster() -> AsyncIterator[tuple[KubernetesClient, Api]]:
    """Yield a client and its API."""
    async with Api() as api, kmock.Server(api) as server:
        await api.add(NAMESPACES, SYSTEM_NAMESPACE)
        async with connect(Configuration(host=str(server.url).rstrip("/"))) as client:
            yield client, api


@pytest.mark.smoke
async def test_the_secret_is_created_with_a_long_random_password() -> None:
    async with _cluster() as (client, _):
        passwords = set()
        for name in ("first", "second"):
            assert await ensure(client, SYSTEM_NAMESPACE, name)
            secret = await client.get(ObjectRef("Secret", SYSTEM_NAMESPACE, name))
            assert secret is not None
            passwords.add(secret["stringData"][KEY])
        assert len(passwords) == 2
        assert all(len(password) >= 40 for password in passwords)


async def test_an_existing_secret_is_not_changed() -> None:
    async with _cluster() as (client, api):
        await api.add(SECRETS, "konductor-redis", SYSTEM_NAMESPACE, data={KEY: "b3du"})
        assert not await ensure(client, SYSTEM_NAMESPACE, "konductor-redis")
        secret = await client.get(ObjectRef("Secret", SYSTEM_NAMESPACE, "konductor-redis"))
        assert secret is not None
        assert secret["data"] == {KEY: "b3du"}


async def test_the_password_of_a_faster_replica_is_used() -> None:
    async with _cluster() as (client, api):
        api.refuse = lambda request: 409 if request.action is kmock.action.CREATE else None
        assert not await ensure(client, SYSTEM_NAMESPACE, "konductor-redis")


async def test_a_call_is_retried_while_the_api_is_unavailable() -> None:
    async with _cluster() as (client, api):
        answers = iter([503, 503])
        api.refuse = lambda _: next(answers, None)
        assert await asyncio.wait_for(ensure(client, SYSTEM_NAMESPACE, "konductor-redis"), 20)
