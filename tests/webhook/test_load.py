"""Certificates change under load without failed requests."""

import asyncio
import itertools
import json
from datetime import timedelta
from typing import TYPE_CHECKING

import aiohttp
import pytest

from konductor_core.certificates.bundle import Lifetimes
from konductor_core.certificates.secret import now
from konductor_webhook.server.rotation import Certificate, SharedCertificate, keep_loaded
from tests.support.servers import PATIENCE
from tests.webhook.api import Api, cluster_of
from tests.webhook.pods import pod
from tests.webhook.serving import NAMES, review, serving, strict

if TYPE_CHECKING:
    import ssl
    from datetime import datetime

pytestmark = [pytest.mark.extended, pytest.mark.server]

RATE = 200
DAYS = 145
LOOKS = 16
LIFETIMES = Lifetimes(authority=timedelta(days=180), server=timedelta(days=150), overlap=timedelta(days=8))
"""Within DAYS the server's certificate is renewed, then the authority, then what the new authority signs is shown."""

BODY = json.dumps(review(pod({"wait-barrier": "a"}))).encode()


class Calendar:
    """A clock on which DAYS pass in LOOKS looks, up to the present, so that OpenSSL finds everything valid."""

    def __init__(self) -> None:
        self._present = now()
        self.left = LOOKS

    def __call__(self) -> datetime:
        day = self._present - timedelta(days=DAYS * max(0, self.left) / LOOKS)
        self.left -= 1
        return day


async def ask(session: aiohttp.ClientSession, port: int) -> None:
    url, headers = f"https://localhost:{port}/mutate", {"Content-Type": "application/json"}
    async with session.post(url, data=BODY, headers=headers) as answer:
        assert answer.status == 200
        assert (await answer.json())["response"]["allowed"] is True


def connected(trusted: ssl.SSLContext) -> aiohttp.ClientSession:
    return aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=trusted))


async def shown(port: int, bundle: str) -> str:
    """Ask over a new connection, as an API server does that has just seen this bundle; returns the serial number."""
    _, writer = await asyncio.open_connection("localhost", port, ssl=strict(bundle))
    serial = str(writer.get_extra_info("peercert")["serialNumber"])
    writer.close()
    await writer.wait_closed()
    async with connected(strict(bundle)) as session:
        await ask(session, port)
    return serial


async def test_200_requests_a_second_go_on_while_authority_and_certificate_are_replaced() -> None:
    loop = asyncio.get_running_loop()
    certificate = Certificate()
    async with cluster_of(api := Api()) as cluster:
        calendar = Calendar()
        source = SharedCertificate(cluster, NAMES, LIFETIMES, calendar)
        keeping = asyncio.create_task(keep_loaded(certificate, source, 0.1))
        await asyncio.wait_for(certificate.loaded.wait(), PATIENCE)
        first = api.ca_bundle
        trusted = strict(first)
        async with serving(certificate) as served, asyncio.TaskGroup() as requests, connected(trusted) as session:
            begun, bundles, looks = loop.time(), {first}, []
            for number in itertools.takewhile(lambda _: calendar.left > -3, itertools.count()):
                await asyncio.sleep(max(0.0, begun + number / RATE - loop.time()))
                trusted.load_verify_locations(cadata=api.ca_bundle)  # for connections that open late
                requests.create_task(ask(session, served.port))
                if number % 20 == 0:
                    bundles.add(api.ca_bundle)
                    looks.append(requests.create_task(shown(served.port, api.ca_bundle)))
            looks.append(requests.create_task(shown(served.port, api.ca_bundle)))
            serials = [await look for look in looks]
        assert not keeping.done()
        keeping.cancel()
    assert len(set(serials)) == 3
    assert len(bundles) == 2
