"""Creates, checks and renews a certificate authority and a server certificate. Does no I/O.

Clients trust a bundle of authorities, and learn of a new one with a delay. So a new authority is in the bundle for the
time `overlap` before it signs a certificate, and the old one stays in the bundle until it expires. Thus every client
trusts each certificate that a server shows, even a client that still has the previous bundle.
"""

import os
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["CertificateBundle", "Lifetimes", "renewed", "server_names"]

_CLOCK_SKEW: Final = timedelta(days=1)
"""How far a client's clock may be behind. A node that takes local time for UTC is wrong by hours."""

_PEM: Final = serialization.Encoding.PEM


@dataclass(frozen=True, slots=True)
class Lifetimes:
    """How long certificates are valid. A certificate is renewed when a third of its validity is left."""

    authority: timedelta = timedelta(days=5 * 365)
    server: timedelta = timedelta(days=90)
    overlap: timedelta = timedelta(hours=1)
    """The time between the publication of an authority and its first signature. It must be below a third of
    `server`."""


@dataclass(frozen=True, slots=True)
class CertificateBundle:
    """The authorities, the server's certificate and their keys, as one Secret stores them."""

    authorities: tuple[x509.Certificate, ...]
    """The newest first."""
    authority_key: ec.EllipticCurvePrivateKey
    """The private key of the newest authority."""
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey
    """The private key of the server."""

    @property
    def ca_bundle(self) -> bytes:
        """All authorities to trust, as PEM."""
        return b"".join(authority.public_bytes(_PEM) for authority in self.authorities)

    def to_secret(self) -> dict[str, bytes]:
        """Return the Secret's data."""
        return {
            "ca.crt": self.ca_bundle,
            "ca.key": _key_pem(self.authority_key),
            "tls.crt": self.certificate.public_bytes(_PEM),
            "tls.key": _key_pem(self.key),
        }

    @classmethod
    def from_secret(cls, data: Mapping[str, bytes]) -> CertificateBundle:
        """Parse the Secret's data. Raises `ValueError` if they are malformed or don't match each other."""
        try:
            authorities = x509.load_pem_x509_certificates(data["ca.crt"])
            certificate = x509.load_pem_x509_certificate(data["tls.crt"])
            keys = [serialization.load_pem_private_key(data[name], None) for name in ("ca.key", "tls.key")]
        except (KeyError, TypeError, UnsupportedAlgorithm) as error:
            raise ValueError(f"the Secret is malformed: {error}") from None
        authority_key, key = keys
        if not isinstance(authority_key, ec.EllipticCurvePrivateKey) or not isinstance(key, ec.EllipticCurvePrivateKey):
            raise ValueError("the Secret has keys that are not for elliptic curves")  # noqa: TRY004 - it is the value that is wrong
        if authority_key.public_key() != authorities[0].public_key() or key.public_key() != certificate.public_key():
            raise ValueError("the Secret's keys do not match its certificates")
        return cls(tuple(authorities), authority_key, certificate, key)


def server_names(service: str, namespace: str) -> tuple[str, ...]:
    """Return the DNS names of a Service, with the complete ones first."""
    return (f"{service}.{namespace}.svc", f"{service}.{namespace}.svc.cluster.local", f"{service}.{namespace}", service)


def renewed(
    present: CertificateBundle | None, names: Sequence[str], lifetimes: Lifetimes, now: datetime
) -> CertificateBundle:
    """Return the bundle to use from now on: `present` itself, or a copy after the next step of a renewal.

    Publish the result's authorities before you call this function for the following step.
    """
    # Without a valid authority, no client can trust the server anyway. So nothing needs an overlap.
    if present is None or present.authorities[0].not_valid_after_utc <= now:
        authority, authority_key = _new_authority(lifetimes, now)
        certificate, key = _new_server_certificate(authority, authority_key, names, lifetimes, now)
        return CertificateBundle((authority, *_unexpired_authorities(present, now)), authority_key, certificate, key)

    # Step 1: publish a new authority beside the old one.
    newest = present.authorities[0]
    if _is_due(newest, now):
        authority, authority_key = _new_authority(lifetimes, now)
        return replace(
            present, authorities=(authority, *_unexpired_authorities(present, now)), authority_key=authority_key
        )

    # Step 2: let the newest authority sign the server's certificate, once the clients have had time to learn of it.
    has_expired = present.certificate.not_valid_after_utc <= now
    is_newest_trusted = (
        len(present.authorities) == 1 or now >= newest.not_valid_before_utc + _CLOCK_SKEW + lifetimes.overlap
    )
    if (has_expired or is_newest_trusted) and (_is_due(present.certificate, now) or not _fits(present, names)):
        certificate, key = _new_server_certificate(newest, present.authority_key, names, lifetimes, now)
        present = replace(present, certificate=certificate, key=key)

    # Step 3: drop the authorities that have expired.
    unexpired = _unexpired_authorities(present, now)
    if len(unexpired) < len(present.authorities):
        present = replace(present, authorities=unexpired)
    return present


def _unexpired_authorities(bundle: CertificateBundle | None, now: datetime) -> tuple[x509.Certificate, ...]:
    return tuple(authority for authority in bundle.authorities if authority.not_valid_after_utc > now) if bundle else ()


def _is_due(certificate: x509.Certificate, now: datetime) -> bool:
    """Return whether less than a third of the certificate's validity is left."""
    issued_at = certificate.not_valid_before_utc + _CLOCK_SKEW
    expires_at = certificate.not_valid_after_utc
    return expires_at - now < (expires_at - issued_at) / 3


def _fits(bundle: CertificateBundle, names: Sequence[str]) -> bool:
    """Return whether the newest authority has signed the server's certificate for these names."""
    try:
        bundle.certificate.verify_directly_issued_by(bundle.authorities[0])
        alternative_names = bundle.certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except Exception:  # noqa: BLE001 - an invalid certificate is replaced
        return False
    return alternative_names.get_values_for_type(x509.DNSName) == list(names)


def _new_authority(lifetimes: Lifetimes, now: datetime) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    key = ec.generate_private_key(ec.SECP256R1())
    name = _name(f"konductor-ca-{os.urandom(4).hex()}")  # distinct from the other authorities in the bundle
    usage = _usage(key_cert_sign=True, crl_sign=True)
    builder = _builder(name, name, key, now, lifetimes.authority)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    builder = builder.add_extension(usage, critical=True)
    issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key())
    return builder.add_extension(issuer, critical=False).sign(key, hashes.SHA256()), key


def _new_server_certificate(
    authority: x509.Certificate,
    authority_key: ec.EllipticCurvePrivateKey,
    names: Sequence[str],
    lifetimes: Lifetimes,
    now: datetime,
) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    key = ec.generate_private_key(ec.SECP256R1())
    builder = _builder(_name("konductor"), authority.subject, key, now, lifetimes.server)
    builder = builder.add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
    builder = builder.add_extension(_usage(digital_signature=True), critical=True)
    builder = builder.add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
    alternatives = x509.SubjectAlternativeName([x509.DNSName(name) for name in names])
    builder = builder.add_extension(alternatives, critical=False)
    issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(authority_key.public_key())
    return builder.add_extension(issuer, critical=False).sign(authority_key, hashes.SHA256()), key


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePrivateKey, now: datetime, life: timedelta
) -> x509.CertificateBuilder:
    """Return a builder with what the certificates of an authority and of a server have in common."""
    builder = x509.CertificateBuilder().subject_name(subject).issuer_name(issuer).public_key(key.public_key())
    builder = builder.serial_number(x509.random_serial_number())
    builder = builder.not_valid_before(now - _CLOCK_SKEW).not_valid_after(now + life)
    return builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)


def _usage(*, digital_signature: bool = False, key_cert_sign: bool = False, crl_sign: bool = False) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=digital_signature,
        key_cert_sign=key_cert_sign,
        crl_sign=crl_sign,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
