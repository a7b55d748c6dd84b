"""URLs of redis-py, valkey-py and Celery lead to the server that they lead to there."""

from urllib.parse import quote

import pytest

from konductor_core import Konductor, Unavailable
from tests.deployments.tour import tour, tour_async
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import free_port
from tests.support.topologies import ESCAPED, TcpServer, TlsServer

pytestmark = [pytest.mark.connections, pytest.mark.server]


@pytest.mark.parametrize(
    "form",
    [
        "valkey://:{password}@127.0.0.1:{port}/2?protocol=3&decode_responses=True&retry_on_timeout=true",
        "redis://:{port}?password={password}&username=default&db=2&socket_keepalive=Y&socket_read_size=8",
        "redis+socket://:{password}@{socket}?virtual_host=2",
        "unix:{socket}?password={password}&db=2",
    ],
)
def test_a_url_of_another_library_has_the_same_login_and_database(made, form):
    server = made(TcpServer, "valkey")
    url = form.format(password=ESCAPED, port=server.port, socket=server.socket)
    tour(url)
    tour_async(url)
    with server.client() as client:
        assert list(client.info("keyspace")) == ["db2"]


def test_tls_options_are_taken_as_redis_py_and_celery_write_them(made):
    server = made(TlsServer, "redis", **{"tls-auth-clients": "no"})
    authority = quote(server.authority.certificate.read_text())
    options = (
        "ssl_cert_reqs=CERT_REQUIRED&ssl_min_version=771&ssl_ciphers=HIGH&ssl_exclude_verify_flags=VERIFY_X509_STRICT"
    )
    tour(f"valkeys://localhost:{server.tls_port}?{options}&ssl_ca_data={authority}")
    with Konductor(f"{server.bare_url}?{options}") as k, pytest.raises(Unavailable, match="not trusted"):
        k.objects()


def test_celerys_sentinels_lead_to_their_only_master_or_the_named_one(made, monkeypatch):
    monkeypatch.setenv("KONDUCTOR_RETRIES", "0")
    servers, other = made(SentinelSet, "valkey"), made(TcpServer, "valkey")
    url = f"sentinel://127.0.0.1:{free_port()};sentinel://127.0.0.1:{servers.sentinel.port}"
    tour(url)
    tour_async(url)
    with servers.sentinel.client() as client:
        client.execute_command("SENTINEL", "MONITOR", "other", "127.0.0.1", other.port, 1)
    with Konductor(url) as k, pytest.raises(Unavailable, match="several") as caught:
        k.objects()
    assert "?master_name=" in caught.value.hint
    tour(f"{url}?master_name={SERVICE}")
