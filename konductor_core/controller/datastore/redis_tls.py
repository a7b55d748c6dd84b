"""Looks after the TLS of the Redis that the chart installs: its certificate, and its port without TLS.

Redis reads its certificate only when it starts, or when it is told to. The kubelet updates the mounted files some time
after the Secret has changed. So the controller tells Redis at intervals, and renews the certificate long before it
expires.

The port without TLS is for pods that were started before Redis had TLS, and so have no other address. Redis opens that
port at each start, and the controller closes it if no such pod is left.
"""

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
"""Pods get the certificate authority when they start, so a new one must be handed out long before it signs."""
RENEW_INTERVAL: Final = 3600.0
"""Seconds between checks of the certificate."""
PORT_INTERVAL: Final = 30.0
"""Seconds between checks of the port without TLS."""
CERTIFICATE: Final = "tls-cert-file"
"""The setting of Redis that has the path of its certificate."""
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
    """Renews Redis' certificate if it is the controller's own, has Redis load it, and closes the port without TLS.

    It does nothing if Redis has no TLS, or is not the chart's.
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
        self._has_tls = settings.redis_tls != "none"
        self._secret = certificate_of(api, settings.redis.namespace) if settings.redis_tls == "own" else None
        self._ca_bundle = ""
        self._namespaces_with_old_pods: set[str] = set()
        """The namespaces that still have pods from before TLS was turned on."""

    @property
    def authority(self) -> str:
        """The CA certificates that clients must trust, as PEM. Empty if they are to use those of their system."""
        return self._ca_bundle or authority(present(self._settings))

    async def since(self, namespace: str, former_url: str, noted: str) -> str | None:
        """Return the new value of the annotation `TLS_SINCE` on a namespace's connection Secret, or None to remove it.

        The annotation says since when the namespace's new pods use TLS, and is needed while an older pod is left.
        `former_url` and `noted` are the Redis URL and the annotation that the Secret has now.
        """
        since_ms = 0
        with suppress(ValueError):  # users may edit it
            since_ms = moment_ms(noted)
        if self._has_tls and former_url.startswith("redis://"):
            # The Secret is changing to TLS now.
            since_ms = await self._store.now_ms() + CLOCKS
        if self._has_tls and self._cache.has_connected_pod(since_ms, namespace):
            self._namespaces_with_old_pods.add(namespace)
            return rfc3339(since_ms)
        self._namespaces_with_old_pods.discard(namespace)
        return None

    def waits_for(self, namespace: str) -> bool:
        """Return whether a namespace had pods from before TLS when `since` was last called for it."""
        return namespace in self._namespaces_with_old_pods

    async def run(self) -> None:
        """Renew, reload and close until cancelled."""
        if self._has_tls:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._keep_certificate_current())
                tasks.create_task(self._manage_plain_port())

    async def _keep_certificate_current(self) -> None:
        while True:
            try:
                if self._secret is not None:
                    self._ca_bundle = (await self._secret.current()).ca_bundle.decode()
                await self._reload_certificates()
            except (KonductorError, RedisError, OSError) as error:
                log.warning("the certificate of Redis could not be checked: %s", error)
            await asyncio.sleep(RENEW_INTERVAL)

    async def _manage_plain_port(self) -> None:
        """Keep the port without TLS open while a namespace has pods from before TLS, and closed otherwise."""
        while True:
            await asyncio.sleep(PORT_INTERVAL)  # sleep first, so that `since` has been called for all namespaces
            is_needed = bool(self._namespaces_with_old_pods & self._cache.namespaces.items.keys())
            port = PLAIN_PORT if is_needed else "0"  # 0 closes the port
            with suppress(RedisError, OSError):  # Redis may be restarting
                await self._redis_servers.run("CONFIG", "SET", "port", port)

    async def _reload_certificates(self) -> None:
        """Have each server load its certificate, key and authority again. Setting the certificate's path does that."""
        for server in (await self._redis_servers.servers()).values():
            reply = (await server.perform(Command(("CONFIG", "GET", CERTIFICATE)))).reply
            await server.perform(Command(("CONFIG", "SET", CERTIFICATE, fields_of(reply)[CERTIFICATE])))
