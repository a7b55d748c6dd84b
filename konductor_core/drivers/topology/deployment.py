"""The Redis deployment that settings or a user's client describe: standalone, Unix socket, Sentinel or cluster."""

from typing import TYPE_CHECKING

from konductor_core.drivers import credentials
from konductor_core.drivers.failures import for_client, translate
from konductor_core.drivers.options import options_of
from konductor_core.drivers.topology.reload import ConnectionReloader
from konductor_core.settings.connection import is_managed, present, require_connection

if TYPE_CHECKING:
    from konductor_core.drivers.clients import ClientDescription
    from konductor_core.drivers.credentials import CredentialProvider
    from konductor_core.drivers.options import Options, Target
    from konductor_core.drivers.topology.sentinels import SentinelList
    from konductor_core.errors import KonductorError
    from konductor_core.settings.config import Settings

__all__ = ["Deployment"]


class Deployment:
    """The addresses and connection options of a client's servers. Raises `InvalidInput`.

    `provider` replaces the user name and password. `client` describes a user's own redis-py client to copy.
    """

    def __init__(
        self, settings: Settings, provider: CredentialProvider | None, client: ClientDescription | None
    ) -> None:
        self.given = (settings, provider, client)
        """The constructor's arguments, from which another process can make the same deployment."""
        self._settings = settings = present(settings)
        self._client = client
        self._reloads = bool(settings.connection_dir) and not (provider or client)
        self.url = settings.redis
        if client:
            self.options = client.options(settings, provider)
        elif provider:
            self.options = options_of(settings, self.url, credentials.provided(provider))
        else:
            require_connection(settings)
            self.options = options_of(settings, self.url, credentials.of_server(settings))

    def failure(self, error: Exception) -> KonductorError:
        """Return the Konductor error to raise for an error of a connection or server."""
        settings, _, _ = self.given
        failure = translate(error, present(settings).redis, managed=is_managed(settings))
        return for_client(failure, is_fake=self.options.is_fake) if self._client else failure

    def target(self, sentinels: type[SentinelList]) -> Target | SentinelList:
        """Return the one server of a deployment without Redis Cluster, or the Sentinels that name it."""
        if self.url.topology == "sentinel":
            return sentinels(self.url.hosts, self.url.service, self._for_sentinels())
        path: str = self.options.arguments.get("path") or self.url.path  # that of a client may be relative
        return path or self.url.hosts[0]

    def reloader(self, sentinels: type[SentinelList]) -> ConnectionReloader | None:
        """Return a reloader for the mounted connection Secret.

        Return None if there is no such Secret, or if the user has passed a credential provider or a client.
        """

        def adopt(settings: Settings) -> tuple[Options, Target | SentinelList]:
            self.options = options_of(settings, settings.redis, credentials.of_server(settings))
            self._settings, self.url = settings, settings.redis
            return self.options, self.target(sentinels)

        given_settings, _, _ = self.given
        return ConnectionReloader(given_settings, adopt) if self._reloads else None

    def _for_sentinels(self) -> Options:
        """Return the options of connections to Sentinels, which have users of their own, and no databases."""
        if self._client and self._client.sentinels:
            options = self._client.sentinels.options(self._settings, None)
        else:
            arguments = {**self.options.arguments, "db": 0}
            options = self.options._replace(credentials=credentials.of_sentinels(self._settings), arguments=arguments)
        if call_timeout_ms := self._settings.call_timeout_ms:  # a silent Sentinel must leave time for the next
            half_call_seconds = call_timeout_ms / 2000
            options = options._replace(
                connect_timeout=min(half_call_seconds, options.connect_timeout),
                timeout=min(half_call_seconds, options.timeout),
            )
        return options
