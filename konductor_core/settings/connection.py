"""Follows the connection to Redis that a container gets from Konductor's webhook, as variables and as files.

Variables stay as they were when the container started. The kubelet updates the files about a minute after the Secret
changes. By reading the files, a running program follows a new password, certificate or server.
"""

import os
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.settings.config import IN_CLUSTER_URL
from konductor_core.settings.redis_url import parse_redis_url
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.settings.config import Settings

__all__ = [
    "ALLOW_EVICTION_KEY",
    "CA_KEY",
    "MIN_REPLICAS_KEY",
    "SENTINEL_KEYS",
    "URL_KEY",
    "ConnectionFiles",
    "is_managed",
    "present",
    "require_connection",
]

URL_KEY: Final = "redis-url"
"""The file, and the key of the Secret, with the URL. That URL has the user and the password of the namespace."""
CA_KEY: Final = "ca.crt"
"""The file with the certificate authority of Redis, as PEM. It is absent without TLS, or with a public authority."""
MIN_REPLICAS_KEY: Final = "min-replicas"
"""The file with the number of replicas that must acknowledge a write; absent if nobody has set one."""
ALLOW_EVICTION_KEY: Final = "allow-eviction"
"""The file that says `true` if the controller has `KONDUCTOR_ALLOW_EVICTION`; otherwise absent."""
SENTINEL_KEYS: Final = ("sentinel-username", "sentinel-password")
"""The files with the credentials for Sentinels; absent where they need none."""
LOOK_INTERVAL: Final = 5.0
"""Seconds between two looks at the files, while the connection works."""


def present(settings: Settings) -> Settings:
    """Return the settings with the connection that the files have now.

    If the settings are for another Redis user than the files, the user has chosen another Redis, and the settings stay
    as they are. If the files have no URL, only their certificate authority is taken.
    """
    if settings.connection_dir is None or settings.url_from != "KONDUCTOR_REDIS_URL":
        return settings
    url_text = _read(settings.connection_dir, URL_KEY)
    authority = _read(settings.connection_dir, CA_KEY)
    if authority and not url_text:
        return settings._replace(redis_ca=authority)
    try:
        url = parse_redis_url(url_text)
    except InvalidInput:  # not mounted yet
        return settings
    given = parse_redis_url(settings.redis_url)
    if url.username != given.username:
        return settings
    replicas_text = _read(settings.connection_dir, MIN_REPLICAS_KEY)
    username, password = (_read(settings.connection_dir, name) for name in SENTINEL_KEYS)
    # After a change of the topology, the variable's number was meant for the former servers.
    required_replicas = settings.min_replicas if url.topology == given.topology else None
    return settings._replace(
        redis_url=url.url,
        redis_ca=authority or None,
        min_replicas=_strictest(required_replicas, int(replicas_text) if replicas_text.isdecimal() else None),
        allow_eviction=settings.allow_eviction or _read(settings.connection_dir, ALLOW_EVICTION_KEY) == "true",
        sentinel_username=(username or None) if password else settings.sentinel_username,
        sentinel_password=password or settings.sentinel_password,
    )


def _strictest(*min_replicas: int | None) -> int | None:
    """Return the greatest of those values of `min_replicas` that are set, or None if none is."""
    return max((number for number in min_replicas if number is not None), default=None)


def is_managed(settings: Settings) -> bool:
    """Return whether the URL in the files applies. The controller then creates its user on any Redis that lacks it."""
    if settings.connection_dir is None or not _read(settings.connection_dir, URL_KEY):
        return False
    return present(settings) is not settings


def _read(directory: str, name: str) -> str:
    """Return the text of a file, or "" if it cannot be read."""
    try:
        with open(os.path.join(directory, name), encoding="utf-8") as file:  # noqa: PTH118, PTH123 - pathlib is slow to import
            return file.read()
    except (OSError, UnicodeDecodeError) as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return ""


class ConnectionFiles:
    """Tells a client when the files with its connection have changed."""

    def __init__(self, settings: Settings) -> None:
        self._given = settings
        self._present = present(settings)
        self._next_look_at = boottime() + LOOK_INTERVAL

    def doubt(self) -> None:
        """Note that the connection has failed, so that the next call of `changed` reads the files at once."""
        self._next_look_at = 0.0

    def changed(self) -> Settings | None:
        """Return the settings if the files have changed since the last call, else None."""
        now = boottime()
        if now < self._next_look_at:
            return None
        self._next_look_at = now + LOOK_INTERVAL
        settings = present(self._given)
        if settings == self._present:
            return None
        self._present = settings
        return settings


def require_connection(settings: Settings) -> None:
    """Raise `InvalidInput` in a container that was given neither a URL nor a password for the cluster's Redis."""
    if settings.url_from or settings.redis_url != IN_CLUSTER_URL:
        return
    if settings.redis_password is None and settings.redis_password_file is None:
        raise InvalidInput(
            "this container has no connection to Redis: KONDUCTOR_REDIS_URL is not set",
            hint="name each container that needs Redis in the annotation konductor.io/connect of its pod, "
            "or label the namespace with konductor.io/enabled=true; then create the pod again",
        )
