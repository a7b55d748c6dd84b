"""Builds the TLS context that a client's connections share. If the user names a CA, only that one is trusted."""

import os
import re
import ssl
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from konductor_core.errors import InvalidInput, quoted, refuse_unknown
from konductor_core.values.older_certificates import accept_older_certificates

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from konductor_core.settings.config import Settings
    from konductor_core.settings.redis_url import RedisUrl

__all__ = ["SharedContext", "authority", "context", "files_of"]


class SharedContext:
    """Keeps one TLS context for all connections, because creating one takes many milliseconds, and megabytes.

    The context is replaced when one of `files` changes, or when gevent replaces `ssl.SSLContext`. Without `create`, the
    next connection creates the context and passes it to `share`. The constructor raises what `create` raises.
    """

    def __init__(self, files: Iterable[Any], create: Callable[[], ssl.SSLContext] | None = None) -> None:
        self._files = [file for file in files if file]
        self._create = create
        self._version = self._present_version()
        self._context = create() if create else None

    def get(self) -> ssl.SSLContext | None:
        """Return the context, or None if the caller must create one."""
        version = self._present_version()
        if version != self._version:
            with suppress(InvalidInput):  # a certificate was replaced, and its key not yet
                new_context = self._create() if self._create else None
                self._context, self._version = new_context, version
        return self._context

    def share(self, created: ssl.SSLContext) -> None:
        """Let later connections use a context."""
        self._context = created

    def _present_version(self) -> list[object]:
        """Return a value that changes whenever the context must be replaced."""
        version: list[object] = [ssl.SSLContext]
        for file in self._files:
            with suppress(OSError):
                version.append(os.stat(file).st_ctime_ns)  # noqa: PTH116 - pathlib is slow to import
        return version


def files_of(settings: Settings, url: RedisUrl) -> list[Any]:
    """Return the paths that `context` may read."""
    options = [url.options.get(f"ssl_{name}") for name in ("ca_certs", "ca_path", "certfile", "keyfile")]
    return [settings.redis_ca_file, settings.redis_cert_file, settings.redis_key_file, *options]


def context(settings: Settings, url: RedisUrl) -> ssl.SSLContext:
    """Return a new TLS context. The settings override the URL's options. Raises `InvalidInput`."""
    option = url.options.get
    tls_context = _trusting_context(
        settings.redis_ca_file or option("ssl_ca_certs"), option("ssl_ca_path"), _ca_text(settings)
    )
    if version := option("ssl_min_version"):
        tls_context.minimum_version = ssl.TLSVersion[str(version)]
    if option("ssl_cert_reqs") == "none":
        tls_context.check_hostname = False
        tls_context.verify_mode = ssl.CERT_NONE
    elif option("ssl_check_hostname") is False:
        tls_context.check_hostname = False
    accept_older_certificates(tls_context)  # before the URL's flags, which may ask for the strict one
    _apply_ciphers_and_flags(tls_context, url)
    certificate = settings.redis_cert_file or option("ssl_certfile")
    key = settings.redis_key_file or option("ssl_keyfile")
    if certificate or key:
        _load_client_certificate(
            tls_context, str(certificate or key), str(key or certificate), str(option("ssl_password", ""))
        )
    return tls_context


def authority(settings: Settings) -> str:
    """Return the trusted certificates as PEM, or nothing if they are the system's.

    Raises `InvalidInput`.
    """
    file = settings.redis_ca_file or settings.redis.options.get("ssl_ca_certs")
    if not file:
        return _ca_text(settings) or ""
    try:
        with open(str(file), encoding="utf-8-sig") as opened:  # noqa: PTH123 - pathlib is slow to import
            return opened.read()
    except (OSError, UnicodeDecodeError) as error:
        raise InvalidInput(f"the CA of the Redis connection, {quoted(file)}, cannot be read: {error}") from None


def _ca_text(settings: Settings) -> str | None:
    return settings.redis_ca or str(settings.redis.options.get("ssl_ca_data", "")) or None


def _apply_ciphers_and_flags(tls_context: ssl.SSLContext, url: RedisUrl) -> None:
    """Apply the URL's ciphers and verify flags. Raises `InvalidInput`."""
    for name in ("ssl_include_verify_flags", "ssl_exclude_verify_flags"):
        for word in re.findall(r"\w+", str(url.options.get(name, ""))):
            refuse_unknown([word], list(ssl.VerifyFlags.__members__), f"{name} of the Redis URL", "flag")
            flag = ssl.VerifyFlags[word]
            tls_context.verify_flags = (
                tls_context.verify_flags | flag if "include" in name else tls_context.verify_flags & ~flag
            )
    if ciphers := url.options.get("ssl_ciphers"):
        try:
            tls_context.set_ciphers(str(ciphers))
        except ssl.SSLError:
            raise InvalidInput(f"ssl_ciphers {quoted(ciphers)} selects no cipher: see openssl ciphers") from None


def _trusting_context(file: Any, folder: Any, text: str | None) -> ssl.SSLContext:  # noqa: ANN401 - paths, if any
    """Return a context that trusts the file or folder, else the certificates in `text`, else the system's."""
    if folder and not os.path.isdir(folder):  # noqa: PTH112 - pathlib is slow to import
        raise InvalidInput(f"the CA directory of the Redis connection, {quoted(folder)}, is no directory")
    try:
        return ssl.create_default_context(cafile=file, capath=folder, cadata=None if file or folder else text)
    except OSError as error:  # SSLError is one
        reason = "it has no certificate" if isinstance(error, ssl.SSLError) else error.strerror
        named = quoted(file or folder) if file or folder else "given as text"
        raise InvalidInput(f"the CA of the Redis connection, {named}, cannot be used: {reason}") from None


def _load_client_certificate(tls_context: ssl.SSLContext, certificate: str, key: str, passphrase: str) -> None:
    """Load the client's certificate and key from their files. Raises `InvalidInput`."""

    def refuse() -> str:  # without this callback, OpenSSL would prompt for the passphrase
        raise InvalidInput(f"the key of the Redis connection, {quoted(key)}, has a passphrase: give it as ssl_password")

    try:
        tls_context.load_cert_chain(certificate, key, passphrase or refuse)
    except OSError as error:
        reason = error.strerror
        if isinstance(error, ssl.SSLError):
            reason = "they do not fit" if "MISMATCH" in str(error) else "there must be one of each, in PEM"
            reason += ", or ssl_password is wrong" if passphrase else ""
        files = quoted(certificate) if certificate == key else f"{quoted(certificate)} and {quoted(key)}"
        raise InvalidInput(f"the client certificate and key, {files}, cannot be used: {reason}") from None
