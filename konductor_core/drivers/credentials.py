"""User name and password of connections. Each new connection reads them again, because they may change."""

__lazy_modules__ = ["asyncio"]  # koncli has no memory to spare; Python 3.15 imports it at first use

import asyncio
import os
from typing import TYPE_CHECKING, Protocol

from redis import credentials
from redis.exceptions import AuthenticationError

from konductor_core.errors import KonductorError
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.settings.config import Settings

__all__ = ["CredentialProvider", "Credentials", "NoCredentialsError", "fixed", "of_sentinels", "of_server", "provided"]


class NoCredentialsError(AuthenticationError):
    """The provider has failed. The text says why."""


class CredentialProvider(Protocol):
    """Returns a password, or a user name and a password, as the credential providers of redis-py do.

    If the provider has a method `get_credentials_async`, the client for asyncio calls that instead.
    """

    def get_credentials(self) -> tuple[str, ...]:
        """Return the arguments of AUTH."""


class _FromSettings:
    """Credentials from a function that returns the user name and the password. Either may be None."""

    def __init__(self, get: Callable[[], tuple[str | None, str | None]]) -> None:
        self._get = get

    def read(self) -> tuple[str, ...]:
        """Return the arguments of AUTH: none without a password. Raises `AuthenticationError`."""
        try:
            username, password = self._get()
        except KonductorError as error:
            raise NoCredentialsError(error.message) from None
        if username:
            return (username, password or "")
        return (password,) if password else ()

    async def read_async(self) -> tuple[str, ...]:
        """Return the arguments of AUTH, as `read` does."""
        return self.read()


class _Provided:
    """Credentials from the user's provider.

    An error of the provider counts as a refused password, so it is retried while a lease lasts.
    """

    def __init__(self, provider: CredentialProvider) -> None:
        self._provider = provider

    def read(self) -> tuple[str, ...]:
        """Return what the provider returns. Raises `AuthenticationError`."""
        try:
            return self._provider.get_credentials()
        except Exception as error:
            raise _provider_failure(error) from error

    async def read_async(self) -> tuple[str, ...]:
        """Return what the provider returns. A provider without an async method runs in a thread."""
        method = getattr(type(self._provider), "get_credentials_async", None)
        if method in {None, credentials.CredentialProvider.get_credentials_async}:
            return await asyncio.to_thread(self.read)
        try:
            auth_arguments: tuple[str, ...] = await method(self._provider)
        except Exception as error:
            raise _provider_failure(error) from error
        return auth_arguments


type Credentials = _FromSettings | _Provided
"""The source of the arguments of AUTH."""


def _provider_failure(error: Exception) -> AuthenticationError:
    reraise_interruption(error)  # do not swallow what a signal handler has raised
    return NoCredentialsError(f"{type(error).__name__}: {error}")


def provided(provider: CredentialProvider) -> Credentials:
    """Return the credentials of a provider."""
    return _Provided(provider)


def fixed(username: str | None, password: str | None) -> Credentials:
    """Return credentials that never change."""
    return _FromSettings(lambda: (username, password))


def of_server(settings: Settings) -> Credentials:
    """Return the credentials for servers with data."""
    password = _reader("KONDUCTOR_REDIS_PASSWORD", settings.redis_password)

    def get() -> tuple[str | None, str | None]:
        url = settings.redis  # reads the password file
        if settings.redis_password_file:
            return url.username, url.password
        return url.username, password() or url.password

    return _FromSettings(get)


def of_sentinels(settings: Settings) -> Credentials:
    """Return the credentials for Sentinels, which have users of their own."""
    password = _reader("KONDUCTOR_SENTINEL_PASSWORD", settings.sentinel_password)
    return _FromSettings(lambda: (settings.sentinel_username, password()))


def _reader(variable: str, value: str | None) -> Callable[[], str | None]:
    """Return a function that returns a setting. If its value came from `variable`, the function reads that again."""
    if value is None or os.environ.get(variable) != value:
        return lambda: value
    return lambda: os.environ.get(variable) or value
