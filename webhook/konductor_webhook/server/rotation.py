"""Keeps the server's TLS certificate current: from the Secret that all replicas share and renew, or from files."""

import asyncio
import logging
import os
import ssl
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from konductor_core.certificates.secret import CertificateSecret, now
from konductor_core.kube_client import ApiError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from datetime import datetime

    from konductor_core.certificates.bundle import Lifetimes
    from konductor_webhook.kube.cluster import Cluster

__all__ = ["Certificate", "CertificateFiles", "CertificateSource", "SharedCertificate", "keep_loaded"]

log = logging.getLogger(__name__)

LOOK_INTERVAL: Final = 2.0
"""Seconds between two checks of `caBundle`. A tool that replaces the webhook configurations from git removes it."""


class CertificateSource(Protocol):
    """Where the server gets its certificate and key."""

    async def pair(self) -> tuple[bytes, bytes]:
        """Return the current certificate chain and key as PEM. Raises `ApiError`, `OSError` or `ValueError`."""
        ...

    async def pause(self, seconds: float) -> None:
        """Wait until `pair` should be called again, for about `seconds` at most."""
        await asyncio.sleep(seconds)


class CertificateFiles(CertificateSource):
    """`tls.crt` and `tls.key` in a directory, such as a mounted Secret of cert-manager."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    async def pair(self) -> tuple[bytes, bytes]:
        """Read both files."""
        return (self._directory / "tls.crt").read_bytes(), (self._directory / "tls.key").read_bytes()


class SharedCertificate(CertificateSource):
    """The certificate in the Secret that all replicas share and renew.

    Its certificate authorities are written to `caBundle` in the webhook configurations, so that the API server trusts
    it.
    """

    def __init__(
        self,
        cluster: Cluster,
        names: Sequence[str],
        lifetimes: Lifetimes,
        clock: Callable[[], datetime] = now,
    ) -> None:
        self._cluster = cluster
        self._secret = CertificateSecret(cluster.api, cluster.secret, names, lifetimes, clock)
        self._bundle = b""
        """The certificate authorities that were last published, as PEM."""

    async def pair(self) -> tuple[bytes, bytes]:
        """Renew the certificate if it is due, publish its authorities, and return the chain and key."""
        bundle = await self._secret.current()
        self._bundle = bundle.ca_bundle
        await self._cluster.publish(bundle.ca_bundle)
        data = bundle.to_secret()
        return data["tls.crt"], data["tls.key"]

    async def pause(self, seconds: float) -> None:
        """Wait for `seconds`, or until a configuration has other authorities than those that were published last."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while True:
                    await asyncio.sleep(LOOK_INTERVAL)
                    with suppress(ApiError):
                        if not await self._cluster.is_published(self._bundle):
                            return


class Certificate:
    """The server's TLS context. A new certificate applies to new connections only.

    If `client_ca` has certificate authorities as PEM, a client must present a certificate that one of them has signed.
    Raises `ValueError` if `client_ca` cannot be parsed.
    """

    def __init__(self, client_ca: str = "") -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.minimum_version = ssl.TLSVersion.TLSv1_2
        if client_ca:
            x509.load_pem_x509_certificates(client_ca.encode())
            self.context.load_verify_locations(cadata=client_ca)
            self.context.verify_mode = ssl.CERT_REQUIRED
        self.loaded = asyncio.Event()
        """Set once the context has a certificate."""
        self.expires: datetime | None = None
        self.looked_at = 0.0
        """The time of the last check of the source, by the event loop's clock."""
        self._chain = b""

    def load(self, chain: bytes, key: bytes) -> bool:
        """Serve this chain from now on, and return whether it is new. Raises `ValueError` for an invalid pair."""
        if chain == self._chain:
            return False
        certificate = x509.load_pem_x509_certificate(chain)
        try:
            public_key = load_pem_private_key(key, None).public_key()
        except (TypeError, UnsupportedAlgorithm) as error:
            raise ValueError(f"the key cannot be used: {error}") from None
        if public_key != certificate.public_key():
            raise ValueError("the key does not match the certificate")  # perhaps only one file is new yet
        with tempfile.TemporaryDirectory() as directory:  # the ssl module takes files only
            file = Path(directory) / "pair.pem"
            descriptor = os.open(file, os.O_CREAT | os.O_WRONLY | os.O_EXCL, 0o600)
            with os.fdopen(descriptor, "wb") as pair:
                pair.write(key + b"\n" + chain)
            self.context.load_cert_chain(file)
        self._chain = chain
        self.expires = certificate.not_valid_after_utc
        self.loaded.set()
        return True


async def keep_loaded(certificate: Certificate, source: CertificateSource, interval_s: float) -> None:
    """Check the source periodically and load a new certificate, until cancelled."""
    clock = asyncio.get_running_loop().time
    while True:
        try:
            certificate.load(*await source.pair())
        except (ApiError, OSError, ValueError) as error:
            log.warning("the certificate could not be checked: %s", error)
        certificate.looked_at = clock()
        await source.pause(interval_s if certificate.loaded.is_set() else min(interval_s, 1.0))
