"""TLS of the Redis in the chart: its certificate is renewed while it runs, and pods from before TLS keep their port."""

import asyncio
import ssl
import tempfile
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from cryptography import x509
from redis.exceptions import RedisError

from konductor_core import Konductor
from konductor_core.certificates.bundle import CertificateBundle, renewed
from konductor_core.controller.datastore import redis_tls
from konductor_core.pods.annotations import REDIS_CERTIFICATE, SYSTEM_NAMESPACE, TLS_SINCE
from konductor_core.settings.config import Settings
from tests.controller.emulation import pods
from tests.controller.emulation.api import NAMESPACES, SECRETS
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import NAME, connected, label, secret
from tests.support.servers import Server, free_port

if TYPE_CHECKING:
    from collections.abc import Iterator

LIFETIME = redis_tls.LIFETIMES.server


class Bundled(Server):
    """Redis as in the chart, with a port for TLS and another one. `mount` writes the files of its Secret."""

    def __init__(self, directory: Path) -> None:
        self.tls_port = free_port()
        files = {f"tls-{name}-file": str(directory / file) for name, file in FILES.items()}
        super().__init__(
            "redis", directory, tcp=True, options={"tls-port": str(self.tls_port), "tls-auth-clients": "no", **files}
        )

    @property
    def tls_url(self) -> str:
        return f"rediss://localhost:{self.tls_port}/0?ssl_ca_certs={self.directory / 'ca.crt'}"

    def mount(self, material: CertificateBundle) -> None:
        data = material.to_secret()
        for name in FILES.values():
            (self.directory / name).write_bytes(data[name])

    def shown(self) -> x509.Certificate:
        """Return the certificate that a client gets to see."""
        text = ssl.get_server_certificate(("localhost", self.tls_port))
        return x509.load_pem_x509_certificate(text.encode())

    def is_open(self) -> bool:
        """Tell if a client without TLS can connect."""
        try:
            with self.client(unix_socket_path=None, port=self.port, retry=None) as client:
                return bool(client.ping())
        except RedisError:
            return False


FILES = {"cert": "tls.crt", "key": "tls.key", "ca-cert": "ca.crt"}


@pytest.fixture
def bundled(redis_server: object) -> Iterator[Bundled]:  # without Redis, that fixture skips
    with tempfile.TemporaryDirectory(prefix="konductor-") as directory:
        yield Bundled(Path(directory))


async def shows(server: Bundled, material: CertificateBundle) -> bool:
    """Tell if clients get to see this certificate. The controller runs on meanwhile, in this event loop."""
    return await asyncio.to_thread(server.shown) == material.certificate


def present(stage: Stage) -> CertificateBundle:
    """Return what the Secret has now."""
    found = stage.api.get_object(SECRETS, SYSTEM_NAMESPACE, REDIS_CERTIFICATE)
    assert found is not None
    return CertificateBundle.from_secret({name: b64decode(text) for name, text in found["data"].items()})


def made(at: datetime, before: CertificateBundle | None = None) -> CertificateBundle:
    """Return the certificate that a controller has at a moment."""
    return renewed(before, redis_tls.names_of(SYSTEM_NAMESPACE), redis_tls.LIFETIMES, at)


async def put(stage: Stage, material: CertificateBundle) -> None:
    """Create the Secret with the certificate."""
    data = {name: b64encode(text).decode() for name, text in material.to_secret().items()}
    await stage.api.add(NAMESPACES, SYSTEM_NAMESPACE)
    await stage.api.add(SECRETS, REDIS_CERTIFICATE, SYSTEM_NAMESPACE, data=data)


def now() -> datetime:
    return datetime.now(UTC)  # noqa: TID251 - certificates have calendar dates


async def test_redis_shows_a_renewed_certificate_without_a_restart(
    bundled: Bundled, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(redis_tls, "RENEW_INTERVAL", 0.2)
    bundled.mount(before := made(now() - LIFETIME * 0.7))
    async with Stage(bundled.tls_url, redis_tls="own") as stage:
        await put(stage, before)
        with bundled:
            async with stage.controller():
                await eventually(lambda: present(stage).certificate != before.certificate, "the certificate is renewed")
                assert bundled.shown() == before.certificate
                bundled.mount(after := present(stage))  # as the kubelet does some time later
                await eventually(lambda: shows(bundled, after), "Redis shows it")
    assert after.authorities == before.authorities


async def test_redis_loads_a_certificate_that_others_renew(bundled: Bundled, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(redis_tls, "RENEW_INTERVAL", 0.2)
    bundled.mount(before := made(now() - LIFETIME * 0.7))
    async with Stage(bundled.tls_url, redis_tls="given") as stage:
        await stage.api.add(NAMESPACES, SYSTEM_NAMESPACE)
        with bundled:
            async with stage.controller():
                bundled.mount(after := made(now(), before))
                assert after.certificate != before.certificate
                await eventually(lambda: shows(bundled, after), "Redis shows it")


async def test_pods_get_the_authority_of_the_certificate(bundled: Bundled) -> None:
    bundled.mount(material := made(now()))
    async with Stage(bundled.tls_url, redis_tls="own") as stage:
        await put(stage, material)
        with bundled:
            async with stage.controller():
                await label(stage, "etl")
                await eventually(
                    lambda: secret(stage).get("ca.crt") == material.ca_bundle.decode(), "the Secret has it"
                )


def test_a_client_that_runs_trusts_a_new_authority(bundled: Bundled, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("konductor_core.settings.connection.LOOK_INTERVAL", 0.0)
    bundled.mount(before := made(now()))
    variables = {
        "KONDUCTOR_REDIS_URL": f"rediss://localhost:{bundled.tls_port}",
        "KONDUCTOR_REDIS_CA": before.ca_bundle.decode(),
        "KONDUCTOR_CONNECTION_DIR": str(bundled.directory),  # without a URL, as the controller has it
        "KONDUCTOR_NAMESPACE": "etl",
        "HOSTNAME": "controller",
    }
    with bundled, Konductor(settings=Settings.load(None, variables)) as k, bundled.client() as admin:
        assert k.objects() == []
        bundled.mount(made(now()))
        admin.config_set("tls-cert-file", FILES["cert"])
        admin.execute_command("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
        assert k.objects() == []


async def test_the_port_without_tls_is_open_until_the_last_pod_from_before_has_ended(
    bundled: Bundled, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.tenants.tenancy.SECRETS_INTERVAL", 0.2)
    monkeypatch.setattr(redis_tls, "PORT_INTERVAL", 0.2)
    monkeypatch.setattr(redis_tls, "PLAIN_PORT", str(bundled.port))
    bundled.mount(material := made(now()))
    async with Stage(bundled.tcp_url) as stage:
        await put(stage, material)
        with bundled:
            async with stage.controller():
                await label(stage, "etl")
                former = await connected(stage)
            reference = {"secretKeyRef": {"name": NAME, "key": "redis-url"}}
            containers = [{"name": "app", "env": [{"name": "KONDUCTOR_REDIS_URL", "valueFrom": reference}]}]
            created = {"creationTimestamp": "2026-01-01T00:00:00Z"}
            await pods.new(stage, "old", spec={"containers": containers}, metadata=created)
            stage.redis_url = bundled.tls_url
            async with stage.controller(redis_tls="own"):
                await eventually(lambda: secret(stage)["redis-url"].startswith("rediss://"), "new pods use TLS")
                calls = _calls(bundled)
                await eventually(lambda: _calls(bundled) > calls + 1, "the controller has looked at the port")
                with Konductor(former, namespace="etl") as old:
                    assert old.objects() == []
                await pods.end(stage, "old")
                await eventually(lambda: not bundled.is_open(), "the port is closed")
                await eventually(lambda: TLS_SINCE not in _notes(stage), "nothing is noted any more")


def _calls(server: Server) -> int:
    """Return how often a setting of the server was written."""
    with server.client() as client:
        found: dict[str, Any] = client.info("commandstats")
    return int(found.get("cmdstat_config|set", {"calls": 0})["calls"])


def _notes(stage: Stage) -> dict[str, str]:
    found = stage.api.get_object(SECRETS, "etl", NAME) or {}
    return found["metadata"].get("annotations") or {}


def test_a_new_authority_is_known_to_pods_long_before_it_signs() -> None:
    assert redis_tls.LIFETIMES.overlap >= timedelta(days=90)
    assert redis_tls.LIFETIMES.overlap < LIFETIME / 3
