"""Every kind of connection to Redis accepts a certificate that only `VERIFY_X509_STRICT` refuses, and no other."""

import asyncio
import ssl
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import redis
import redis.asyncio

from konductor_core.aio import AsyncKonductor
from konductor_core.client import Konductor
from konductor_core.errors import Unavailable
from tests.support.certificates import FLAWS, Authority
from tests.support.clusters import SLOTS
from tests.support.servers import Server, free_port, until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = [pytest.mark.extended, pytest.mark.connections]

in_both_packages = pytest.mark.parametrize("package", [redis, redis.asyncio], ids=["threads", "asyncio"])


class Site:
    """Starts servers whose certificate for 127.0.0.1 comes from an authority with a flaw."""

    def __init__(self, stack: ExitStack, flaw: str) -> None:
        self._stack = stack
        authority = Authority(self._directory(), flaw)
        self.ca = str(authority.certificate)
        self._pair = authority.issue("server", "127.0.0.1")

    def _directory(self) -> Path:
        return Path(self._stack.enter_context(tempfile.TemporaryDirectory(prefix="konductor-")))

    def start(self, options: dict[str, Any] | None = None, *, sentinel: bool = False) -> tuple[Server, int]:
        """Return a running server and its TLS port."""
        port = free_port()
        tls = {
            "tls-port": str(port),
            "tls-cert-file": str(self._pair.certificate),
            "tls-key-file": str(self._pair.key),
            "tls-ca-cert-file": self.ca,
            "tls-auth-clients": "no",
        }
        server = Server("redis", self._directory(), sentinel=sentinel, options=tls | (options or {}))
        return self._stack.enter_context(server), port


@pytest.fixture
def new_site() -> Iterator[Callable[[str], Site]]:
    with ExitStack() as stack:
        yield lambda flaw: Site(stack, flaw)


@pytest.fixture
def site(new_site) -> Site:
    return new_site(FLAWS[0])


def objects(package: Any, url_or_client: Any) -> list[Any]:
    """List a namespace with Konductor's client for threads or for asyncio."""

    async def with_asyncio() -> list[Any]:
        async with AsyncKonductor(url_or_client, namespace="n") as k:
            return list(await k.objects())

    if package is redis.asyncio:
        return asyncio.run(with_asyncio())
    with Konductor(url_or_client, namespace="n") as k:
        return list(k.objects())


def client(package: Any, port: int, ca: str, host: str = "127.0.0.1", **options: Any) -> Any:
    return package.Redis(host=host, port=port, ssl=True, ssl_ca_certs=ca, ssl_check_hostname=True, **options)


@in_both_packages
@pytest.mark.parametrize("flaw", FLAWS)
def test_an_older_certificate_is_accepted_unless_the_url_asks_for_the_strict_flag(new_site, package, flaw):
    site = new_site(flaw)
    _, port = site.start()
    url = f"rediss://127.0.0.1:{port}?ssl_ca_certs={site.ca}"
    assert objects(package, url) == []
    assert objects(package, client(package, port, site.ca)) == []
    with pytest.raises(Unavailable, match="not trusted"):
        objects(package, f"{url}&ssl_include_verify_flags=VERIFY_X509_STRICT")


@in_both_packages
def test_the_chain_and_the_host_name_are_still_verified(new_site, site, package):
    _, port = site.start()
    other_ca = new_site(FLAWS[0]).ca
    for host, ca, problem in (("127.0.0.1", other_ca, "not trusted"), ("localhost", site.ca, "another host")):
        with pytest.raises(Unavailable, match=problem):
            objects(package, f"rediss://{host}:{port}?ssl_ca_certs={ca}")
        with pytest.raises(Unavailable, match=problem):
            objects(package, client(package, port, ca, host))


@in_both_packages
def test_a_client_that_asks_for_the_strict_flag_gets_it(site, package):
    _, port = site.start()
    with pytest.raises(Unavailable, match="not trusted"):
        objects(package, client(package, port, site.ca, ssl_include_verify_flags=[ssl.VERIFY_X509_STRICT]))


def test_the_users_own_connections_stay_strict(site):
    _, port = site.start()
    for package in (redis, redis.asyncio):
        assert objects(package, client(package, port, site.ca)) == []
    own = {"host": "127.0.0.1", "port": port, "ssl_ca_certs": site.ca, "ssl_check_hostname": True}
    with pytest.raises(redis.ConnectionError, match="CERTIFICATE_VERIFY_FAILED"):
        redis.SSLConnection(**own).connect()
    with pytest.raises(redis.ConnectionError, match="CERTIFICATE_VERIFY_FAILED"):
        asyncio.run(redis.asyncio.SSLConnection(**own).connect())


def test_a_context_that_the_users_connection_class_brings_is_not_changed(site):
    _, port = site.start()
    context = ssl.create_default_context(cafile=site.ca)

    class WithOwnContext(redis.asyncio.SSLConnection):
        def __init__(self, **arguments: Any) -> None:
            super().__init__(**arguments)
            self.ssl_context.context = context

    pool = redis.asyncio.ConnectionPool(connection_class=WithOwnContext, host="127.0.0.1", port=port)
    with pytest.raises(Unavailable, match="not trusted"):
        objects(redis.asyncio, redis.asyncio.Redis(connection_pool=pool))
    assert context.verify_flags & ssl.VERIFY_X509_STRICT


@in_both_packages
def test_a_missing_ca_file_of_a_client_is_an_error_of_konductor(site, package):
    _, port = site.start()
    with pytest.raises(Unavailable):
        objects(package, client(package, port, f"{site.ca}.missing"))


@in_both_packages
def test_a_sentinel_and_its_master_may_have_older_certificates(site, package):
    _, master_port = site.start()
    _, port = site.start(
        {"tls-replication": "yes", "sentinel": [f"monitor main 127.0.0.1 {master_port} 1"]}, sentinel=True
    )
    assert objects(package, f"rediss+sentinel://127.0.0.1:{port}/main?ssl_ca_certs={site.ca}") == []
    tls = {"ssl": True, "ssl_ca_certs": site.ca}
    sentinel = package.Sentinel([("127.0.0.1", port)], sentinel_kwargs=tls, **tls)
    assert objects(package, sentinel.master_for("main")) == []


@in_both_packages
def test_a_cluster_may_have_older_certificates(site, package):
    cluster = {"cluster-enabled": "yes", "cluster-port": str(free_port()), "cluster-announce-ip": "127.0.0.1"}
    server, port = site.start(cluster | {"tls-cluster": "yes"})
    with server.client(decode_responses=True) as node:
        node.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
        until(lambda: "cluster_state:ok" in node.execute_command("CLUSTER", "INFO"), "the cluster works")
    assert objects(package, f"rediss+cluster://127.0.0.1:{port}?ssl_ca_certs={site.ca}") == []
