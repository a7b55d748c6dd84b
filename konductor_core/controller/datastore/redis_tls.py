"""TLS of the Redis in the chart: its certificate, and its port without TLS.

Redis reads a certificate when it starts or is told to. The kubelet updates the files some time after the Secret, so the
controller tells it regularly, and renews long before the end.

The port without TLS is for pods that were started before Redis had TLS. They know no other one. Redis opens it at each
start, and the controller closes it if no such pod is left.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING, Final

from redis.exceptions import RedisError

from konductor_core.certificates.bundle import Lifetimes, server_names
from konductor_core.certificates.secret import CertificateSecret
from konductor_core.controller.datastore.functions import fields_of
from konductor_core.controller.watches.cluster_cache import moment_ms
from konductor_core.drivers.tls import authority
from konductor_core.errors import KonductorError
from konductor_core.flows.protocol.steps import Command
from konductor_core.pods.annotations import REDIS_CERTIFICATE, REDIS_SERVICE
from konductor_core.settings.connection import present
from konductor_core.values.durations import MINUTE, rfc3339
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.controller.datastore.redis_servers import RedisServers
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.settings import ControllerSettings
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient

__all__ = ["RedisTls", "certificate_of"]

log = logging.getLogger(__name__)

LIFETIMES: Final = Lifetimes(authority=timedelta(days=10 * 365), server=timedelta(days=365), overlap=timedelta(days=90))
"""Pods get the authority as they start, so a new one must be known for long before it signs."""
RENEW_INTERVAL: Final = 3600.0
"""Seconds between checks of the certificate."""
PORT_INTERVAL: Final = 30.0
"""Seconds between checks of the port without TLS."""
CERTIFICATE: Final = "tls-cert-file"
PLAIN_PORT: Final = "6379"
CLOCKS: Final = MINUTE
"""Milliseconds by which the clocks of Redis and the API server may differ."""


def names_of(namespace: str) -> tuple[str, ...]:
    """Return the DNS names of the Redis in this namespace, and that of the local end of a port-forward."""
    pod = f"{REDIS_SERVICE}-0.{REDIS_SERVICE}.{namespace}.svc"
    return (*server_names(REDIS_SERVICE, namespace), pod, "localhost")


def certificate_of(api: KubernetesClient, namespace: str) -> CertificateSecret:
    """Return the Secret with the certificate of the Redis in this namespace."""
    return CertificateSecret(api, ObjectRef("Secret", namespace, REDIS_CERTIFICATE), names_of(namespace), LIFETIMES)


class RedisTls:
    """Renews the certificate if it is the controller's own, has Redis load it, and closes the port without TLS.

    Without TLS, and for a Redis that is not the chart's, it does nothing.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        redis_servers: RedisServers,
        settings: ControllerSettings,
    ) -> None:
        self._redis_servers = redis_servers
        self._cache = cache
        self._store = store
        self._settings = settings.redis
        self._is_on = settings.redis_tls != "none"
        self._secret = certificate_of(api, settings.redis.namespace) if settings.redis_tls == "own" else None
        self._bundle = ""
        self._waited_for: set[str] = set()  # namespaces with pods from before TLS

    @property
    def authority(self) -> str:
        """The authorities that clients must trust, as PEM; empty for those of their system."""
        return self._bundle or authority(present(self._settings))

    async def since(self, namespace: str, former_url: str, noted: str) -> str | None:
        """Return the annotation `TLS_SINCE` for the Secret of a namespace: None if no pod from before TLS is left.

        The Secret has this URL and annotation now.
        """
        since_ms = 0
        with suppress(ValueError):  # users may edit it
            since_ms = moment_ms(noted)
        if self._is_on and former_url.startswith("redis://"):
            since_ms = await self._store.now_ms() + CLOCKS
        if self._is_on and self._cache.has_connected_pod(since_ms, namespace):
            self._waited_for.add(namespace)
            return rfc3339(since_ms)
        self._waited_for.discard(namespace)
        return None

    def waits_for(self, namespace: str) -> bool:
        """Tell if a namespace had pods from before TLS when `since` was last called for it."""
        return namespace in self._waited_for

    async def run(self) -> None:
        """Renew, reload and close until cancelled."""
        if self._is_on:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._keep_certificate())
                tasks.create_task(self._keep_port())

    async def _keep_certificate(self) -> None:
        while True:
            try:
                if self._secret is not None:
                    self._bundle = (await self._secret.current()).ca_bundle.decode()
                await self._reload()
            except (KonductorError, RedisError, OSError) as error:
                log.warning("the certificate of Redis could not be checked: %s", error)
            await asyncio.sleep(RENEW_INTERVAL)

    async def _keep_port(self) -> None:
        while True:
            await asyncio.sleep(PORT_INTERVAL)  # first all namespaces are looked at
            port = PLAIN_PORT if self._waited_for & self._cache.namespaces.items.keys() else "0"
            with suppress(RedisError, OSError):  # Redis restarts, perhaps
                await self._redis_servers.run("CONFIG", "SET", "port", port)

    async def _reload(self) -> None:
        """Have each server load its certificate, key and authority again, as setting the path of one does."""
        for server in (await self._redis_servers.servers()).values():
            found = (await server.perform(Command(("CONFIG", "GET", CERTIFICATE)))).reply
            await server.perform(Command(("CONFIG", "SET", CERTIFICATE, fields_of(found)[CERTIFICATE])))
