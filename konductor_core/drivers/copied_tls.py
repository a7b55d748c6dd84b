"""Applies the rule of `values.older_certificates` to connections that Konductor copies from a user's redis-py client.

That rule turns off the *strict flag*, `VERIFY_X509_STRICT`, with which Python refuses older certificates that
kubectl and redis-cli accept, such as those of Memorystore.

redis-py creates the TLS context of such a connection. Newer versions share that context with the user's own
connections, so it must not be changed. They take a list of verify flags to exclude instead. Older versions have no
such list, but create a context for each connection, which is safe to change.

Both functions take a connection that is not connected yet, and leave one without TLS as it is.
"""

from __future__ import annotations

__lazy_modules__ = ["redis.asyncio.connection"]  # koncli has no memory to spare; Python 3.15 imports it at first use

import socket
from typing import TYPE_CHECKING, Any

import redis
from redis.asyncio.connection import RedisSSLContext

from konductor_core.values.older_certificates import STRICT_FLAG, accept_older_certificates

if TYPE_CHECKING:
    import ssl

__all__ = ["relax_for_asyncio", "relax_for_threads"]


def relax_for_threads(connection: Any, *, has_plain_handshake: bool) -> None:  # noqa: ANN401 - redis-py's
    """Let a connection for threads accept older certificates, unless the user's client asks for the strict flag.

    `has_plain_handshake` is false if the connection checks OCSP, or if its class wraps sockets in its own way.
    """
    if not isinstance(connection, redis.SSLConnection):
        return
    if hasattr(connection, "ssl_exclude_verify_flags"):
        connection.ssl_exclude_verify_flags = _flags_to_exclude(
            connection.ssl_include_verify_flags, connection.ssl_exclude_verify_flags
        )
    elif has_plain_handshake:
        _relax_older_redis_py(connection)


def relax_for_asyncio(connection: Any) -> None:  # noqa: ANN401 - redis-py's
    """Let a connection for asyncio accept older certificates, unless the user's client asks for the strict flag.

    Raises `OSError` if a file with certificates cannot be used.
    """
    factory: Any = getattr(connection, "ssl_context", None)
    # A user's connection class may bring a context of its own, which stays as the user made it.
    if type(factory) is not RedisSSLContext or factory.context is not None:
        return
    if hasattr(factory, "exclude_verify_flags"):
        factory.exclude_verify_flags = _flags_to_exclude(factory.include_verify_flags, factory.exclude_verify_flags)
    else:
        accept_older_certificates(factory.get())


def _flags_to_exclude(
    included: list[ssl.VerifyFlags] | None, excluded: list[ssl.VerifyFlags] | None
) -> list[ssl.VerifyFlags] | None:
    """Return the flags that the user excludes, with the strict flag unless the user includes it."""
    if any(flags & STRICT_FLAG for flags in included or ()):
        return excluded
    return [*(excluded or ()), STRICT_FLAG]


def _relax_older_redis_py(connection: Any) -> None:  # noqa: ANN401 - redis-py's
    """Replace the method with which an older redis-py creates a context and shakes hands in one step."""
    original = connection._wrap_socket_with_ssl  # noqa: SLF001

    def wrap(connected: socket.socket) -> ssl.SSLSocket:
        # On a socket that is not connected, the method creates the context, and there is no handshake.
        with socket.socket() as unconnected, original(unconnected) as wrapped:
            context: ssl.SSLContext = wrapped.context
        accept_older_certificates(context)
        return context.wrap_socket(connected, server_hostname=connection.host)

    connection._wrap_socket_with_ssl = wrap  # noqa: SLF001
