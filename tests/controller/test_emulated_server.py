"""The server of the emulated API leaves no socket open, which would fail whichever test collects it."""

import asyncio
import gc
import socket
from contextlib import suppress

import pytest

from tests.support.http_servers import AbruptServer
from tests.support.servers import PATIENCE


@pytest.mark.parametrize("turns", range(5))
@pytest.mark.server
async def test_a_connection_that_comes_while_the_server_closes_is_closed(turns):
    async with AbruptServer(None) as server:
        client = socket.create_connection((server.host, server.port), PATIENCE)
        for _ in range(turns):
            await asyncio.sleep(0)
    with client:
        await asyncio.sleep(0)
        gc.collect()  # warns of an open socket, which is an error
        with suppress(ConnectionResetError):
            assert client.recv(1) == b""
