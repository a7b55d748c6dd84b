"""Applies the rule of `values.older_certificates` to connections that Konductor copies from a user's redis-py client.

That rule turns off the *strict flag*, `VERIFY_X509_STRICT`, with which Python refuses older certificates that
kubectl and redis-cli accept, such as those of Memorystore.

redis-py creates the TLS context of such a connection, and shares it with the user's own connections. So the context
must not be changed, and the connection gets a list of verify flags to exclude instead.

Both functions take a connection that is not connected yet, and leave one without TLS as it is.
"""

__lazy_modules__ = ["redis.asyncio.connection"]  # koncli has no memory to spare; Python 3.15 imports it at first use

from typing import TYPE_CHECKING, Any

import redis
from redis.asyncio.connection import RedisSSLContext

from konductor_core.values.older_certificates import STRICT_FLAG

if TYPE_CHECKING:
    import ssl

__all__ = ["relax_for_asyncio", "relax_for_threads"]


def relax_for_threads(connection: Any) -> None:  # noqa: ANN401 - redis-py's
    """Let a connection for threads accept older certificates, unless the user's client asks for the strict flag."""
    if isinstance(connection, redis.SSLConnection):
        connection.ssl_exclude_verify_flags = _flags_to_exclude(
            connection.ssl_include_verify_flags, connection.ssl_exclude_verify_flags
        )


def relax_for_asyncio(connection: Any) -> None:  # noqa: ANN401 - redis-py's
    """Let a connection for asyncio accept older certificates, unless the user's client asks for the strict flag."""
    factory: Any = getattr(connection, "ssl_context", None)
    # A user's connection class may bring a context of its own, which stays as the user made it.
    if type(factory) is not RedisSSLContext or factory.context is not None:
        return
    factory.exclude_verify_flags = _flags_to_exclude(factory.include_verify_flags, factory.exclude_verify_flags)


def _flags_to_exclude(
    included: list[ssl.VerifyFlags] | None, excluded: list[ssl.VerifyFlags] | None
) -> list[ssl.VerifyFlags] | None:
    """Return the flags that the user excludes, with the strict flag unless the user includes it."""
    if any(flags & STRICT_FLAG for flags in included or ()):
        return excluded
    return [*(excluded or ()), STRICT_FLAG]
