"""Namespaces on a stage, their connection Secrets and their Redis users."""

from base64 import b64decode
from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor
from tests.controller.emulation.api import SECRETS
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    import redis

    from tests.conftest import FreshServer
    from tests.support.servers import Server

NAME = "konductor-connection"


def secret(stage: Stage, namespace: str = "etl") -> dict[str, str]:
    """Return the content of the Secret, or nothing if it does not exist."""
    found = stage.api.get_object(SECRETS, namespace, NAME) or {}
    return {name: b64decode(text).decode() for name, text in (found.get("data") or {}).items()}


async def connected(stage: Stage, namespace: str = "etl") -> str:
    """Wait until the URL in the namespace's Secret works, and return it."""

    def works() -> bool:
        url = secret(stage, namespace).get("redis-url")
        if not url:
            return False
        with Konductor(url, namespace=namespace) as k:
            try:
                k.objects()
            except Exception:  # noqa: BLE001 - not yet
                return False
        return True

    await eventually(works, f"{namespace} has a connection that works")
    return secret(stage, namespace)["redis-url"]


async def label(stage: Stage, name: str, value: str | None = "true") -> None:
    body = {"metadata": {"labels": {"konductor.io/enabled": value}}}
    await stage.api._send("PATCH", f"/api/v1/namespaces/{name}", body)


@pytest.fixture
def guarded(fresh_server: FreshServer) -> Server:
    return fresh_server(options={"requirepass": "sesame"})


def usable(url: str) -> bool:
    with Konductor(url, namespace="etl") as k:
        try:
            k.objects()
        except Exception:  # noqa: BLE001 - not yet
            return False
    return True


def rights(client: redis.Redis) -> set[str]:
    """Return the rights of the namespace's user on a server, whose order has no meaning."""
    lines = map(str, client.acl_list())
    line = next((each for each in lines if " konductor-etl " in each), "")
    return set(line.split())
