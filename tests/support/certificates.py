"""A certificate authority for tests: it signs certificates of servers and clients, as files.

ca = Authority(directory)
ca.certificate                     # what a client trusts
ca.issue("server", "localhost", "127.0.0.1")   # a Pair of files
"""

import ipaddress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["FLAWS", "Authority", "Pair"]

FLAWS: Final = ("no key identifiers", "no key usage", "constraints not critical")
"""What older authorities get wrong, each of which `ssl.VERIFY_X509_STRICT` refuses."""

BEGINNING: Final = datetime(2020, 1, 1, tzinfo=UTC)
LIFETIME: Final = timedelta(days=365 * 50)

SIGNING: Final = x509.KeyUsage(
    key_cert_sign=True,
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    crl_sign=False,
    encipher_only=False,
    decipher_only=False,
)
"""The use of an authority's key. A default context refuses an authority without it."""


@dataclass(frozen=True, slots=True)
class Pair:
    """The files of a certificate and of its key."""

    certificate: Path
    key: Path


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _alternative(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


class Authority:
    """One authority, with its files in `directory`; give another one its own directory. `flaw` is one of `FLAWS`."""

    def __init__(self, directory: Path, flaw: str = "") -> None:
        self._has_identifiers = flaw != "no key identifiers"
        self._directory = directory
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name("tests")
        key = self._key.public_key()
        constraints = x509.BasicConstraints(ca=True, path_length=None)
        builder = self._builder(self._name, key).add_extension(constraints, critical=flaw != "constraints not critical")
        if flaw != "no key usage":
            builder = builder.add_extension(SIGNING, critical=True)
        if self._has_identifiers:
            builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
        signed = builder.sign(self._key, hashes.SHA256())
        self.certificate = directory / "ca.crt"
        self.certificate.write_bytes(signed.public_bytes(serialization.Encoding.PEM))

    def _builder(self, subject: x509.Name, key: ec.EllipticCurvePublicKey) -> x509.CertificateBuilder:
        builder = (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key)
            .serial_number(x509.random_serial_number())
            .not_valid_before(BEGINNING)
            .not_valid_after(BEGINNING + LIFETIME)
        )
        if not self._has_identifiers:
            return builder
        identifier = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        return builder.add_extension(identifier, critical=False)

    def issue(self, name: str, *hosts: str) -> Pair:
        """Return a certificate for these hosts, good for either end of a connection."""
        key = ec.generate_private_key(ec.SECP256R1())
        builder = self._builder(_name(name), key.public_key())
        if hosts:
            alternatives = x509.SubjectAlternativeName([_alternative(host) for host in hosts])
            builder = builder.add_extension(alternatives, critical=False)
        pair = Pair(self._directory / f"{name}.crt", self._directory / f"{name}.key")
        pair.certificate.write_bytes(builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))
        pair.key.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
        )
        return pair
