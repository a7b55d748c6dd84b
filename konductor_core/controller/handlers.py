"""The kopf operator: start-up, login, the events of the eight kinds, probes, and clean-up.

Resources have only `on.event` handlers, so kopf writes nothing: no finalizers, annotations, Events or peering objects.
kopf's indexes are not used, because with thousands of objects they take minutes to start.
"""

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import kopf

from konductor_core.controller.observability.monitoring import HttpServer
from konductor_core.controller.watches.cluster_cache import Resource
from konductor_core.controller.watches.watching import EndlessBackoffs, NoDiffBase, RestartingSettings
from konductor_core.kube_client import PAGE
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.identity import GROUP, VERSION, Kind
from konductor_core.values.older_certificates import accept_older_certificates

if TYPE_CHECKING:
    import ssl

    from konductor_core.controller.controller import Controller

LOGIN_PAUSE_SECONDS: Final = 1.0
"""The pause before a new login, after the API server has refused the credentials."""


class _ConnectionInfo(kopf.ConnectionInfo):
    """kopf's connection settings, with a TLS context that accepts the same CAs as the controller's own client."""

    def as_ssl_context(self) -> ssl.SSLContext:
        context = super().as_ssl_context()
        accept_older_certificates(context)
        return context


def operator_arguments(controller: Controller) -> dict[str, Any]:
    """Return the arguments with which `kopf.operator` runs a replica."""
    return {
        "memo": kopf.Memo(controller=controller, logins=0),
        "settings": RestartingSettings(
            before_restart=controller.before_watch_restarts, after_relist=controller.check_all
        ),
        "clusterwide": True,
        "standalone": True,  # the election is in Redis, and a standby watches too
        "identity": CONTROLLER,  # else kopf looks up the user's name, and the user of a pod has none
    }


@kopf.on.startup()
async def configure(settings: kopf.OperatorSettings, **_: object) -> None:
    """Configure kopf to write nothing to the cluster, and to retry through any outage of the API server."""
    settings.posting.enabled = False
    settings.persistence.diffbase_storage = NoDiffBase()
    settings.scanning.disabled = True  # it would need rights on all CRDs
    settings.watching.chunk_size = PAGE  # else lists of thousands of objects are in memory as a whole
    # The leader's renewals and the probes share kopf's event loop. Without a limit, each turn of the loop would handle
    # an event of every busy object first.
    settings.queueing.worker_limit = 16
    settings.queueing.idle_timeout = 0.002  # an idle worker counts against that limit; with 0, none would read an event
    settings.queueing.exit_timeout = 0.1  # the next leader does not need this replica's last events
    settings.networking.error_backoffs = EndlessBackoffs()
    settings.networking.connect_timeout = 5.0
    settings.networking.request_timeout = 60.0
    settings.process.ultimate_exiting_timeout = None  # main.py has a deadline that also works for PID 1


@kopf.on.startup()
async def start(memo: kopf.Memo, **_: object) -> None:
    """Start the HTTP server, the reflectors and the election, whose winner runs the work queue."""
    http = HttpServer(
        stuck=partial(stuck, memo=memo),
        unready=partial(unready, memo=memo),
        metrics=memo.controller.metrics_text,
        status=memo.controller.status_document,
    )
    memo.replica = asyncio.create_task(memo.controller.run(http))


@kopf.on.login()
async def login(memo: kopf.Memo, **_: object) -> kopf.ConnectionInfo:
    """Give kopf the connection of the controller's own client, with the current token. Runs again after a 401."""
    controller: Controller = memo.controller
    # kopf discovers the kinds once, after its first login, and would never watch a kind whose CRD comes later.
    await controller.kinds_served.wait()
    if memo.logins:
        await asyncio.sleep(LOGIN_PAUSE_SECONDS)
    memo.logins += 1
    configuration = controller.configuration
    auth = await configuration.auth_settings()
    authorization_header = str(auth["BearerToken"]["value"]) if "BearerToken" in auth else ""
    scheme, _space, token = authorization_header.partition(" ")
    return _ConnectionInfo(
        server=configuration.host,
        ca_path=configuration.ssl_ca_cert,
        ca_data=configuration.ca_cert_data,
        insecure=not configuration.verify_ssl,
        scheme=scheme.capitalize() or None,
        token=token or None,
        certificate_path=configuration.cert_file,
        private_key_path=configuration.key_file,
        proxy_url=configuration.proxy,
        priority=memo.logins,  # kopf never reuses refused credentials, so each login must differ
    )


@kopf.on.event(GROUP, VERSION, "barriers", param=Kind.BARRIER)
@kopf.on.event(GROUP, VERSION, "semaphores", param=Kind.SEMAPHORE)
@kopf.on.event(GROUP, VERSION, "leases", param=Kind.LEASE)
@kopf.on.event(GROUP, VERSION, "mutexes", param=Kind.MUTEX)
@kopf.on.event(GROUP, VERSION, "rwmutexes", param=Kind.RWMUTEX)
@kopf.on.event(GROUP, VERSION, "onces", param=Kind.ONCE)
@kopf.on.event(GROUP, VERSION, "waitgroups", param=Kind.WAITGROUP)
@kopf.on.event(GROUP, VERSION, "gates", param=Kind.GATE)
async def resource_changed(event: kopf.RawEvent, memo: kopf.Memo, param: Any = None, **_: object) -> None:  # noqa: ANN401 - kopf's type
    """Put a changed resource into the cache, whose event handler queues it for `Reconciler.reconcile`."""
    controller: Controller = memo.controller
    controller.watch.apply(Resource.of(param, event["object"]), event["type"])
    await asyncio.sleep(0)  # or kopf would handle all queued events of an object in one turn


# `HttpServer` calls the probes. kopf's own server has a single route, and repeats an answer for ten seconds.
@kopf.on.probe()
async def stuck(memo: kopf.Memo, **_: object) -> list[str]:
    """Return the reasons for which `/healthz` and `/readyz` fail."""
    controller: Controller = memo.controller
    return controller.stuck()


@kopf.on.probe()
async def unready(memo: kopf.Memo, **_: object) -> list[str]:
    """Return the reasons for which only `/readyz` fails."""
    controller: Controller = memo.controller
    return controller.unready()


@kopf.on.cleanup()
async def stop(memo: kopf.Memo, **_: object) -> None:
    """Stop the replica, and wait until it has released the leader's permit."""
    if not memo.replica.cancelling():  # a second cancellation would interrupt the release
        memo.replica.cancel()
    await asyncio.wait({memo.replica})
