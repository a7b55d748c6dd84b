"""A webhook outside a cluster: Konductor's own, or one that only allows, on the same HTTP server and with the same TLS.

    python -m benchmarks.webhooks PORT HEALTH_PORT [CERTIFICATES]

Konductor's webhook uses the cluster of KUBECONFIG. With the directory of a certificate, the other one is served.
"""

import asyncio
import json
import sys
from pathlib import Path

from aiohttp import web

from konductor_core.certificates.bundle import Lifetimes, server_names
from konductor_core.controller.watches.access import configuration
from konductor_core.pods.annotations import SYSTEM_NAMESPACE, WEBHOOK
from konductor_webhook.injection.containers import SLIM_IMAGE, Defaults
from konductor_webhook.kube.cluster import Cluster
from konductor_webhook.kube.lookups import GateLookup, JobLookup
from konductor_webhook.kube.references import NamespaceLimits, ObjectLookup
from konductor_webhook.server.configuration import MUTATE
from konductor_webhook.server.rotation import Certificate, CertificateFiles, SharedCertificate
from konductor_webhook.server.serve import ServerOptions, serve


async def konductor(port: int, health_port: int) -> None:
    """Serve what `konductor-webhook` serves."""
    async with Cluster(await configuration(), SYSTEM_NAMESPACE) as cluster:
        await serve(
            Defaults(image=SLIM_IMAGE),
            SharedCertificate(cluster, server_names(WEBHOOK, SYSTEM_NAMESPACE), Lifetimes()),
            ServerOptions(host="0.0.0.0", port=port, health_port=health_port, linger_s=0.0),  # noqa: S104 - the API server connects
            jobs=JobLookup(cluster),
            gates=GateLookup(cluster),
            namespaces=cluster.namespace,
            limits=NamespaceLimits(cluster),
            objects=ObjectLookup(cluster),
        )


async def allowing(port: int, certificates: Path) -> None:
    """Allow everything."""
    certificate = Certificate()
    certificate.load(*await CertificateFiles(certificates).pair())

    async def allow(request: web.Request) -> web.Response:
        review = json.loads(await request.read())
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        return web.json_response(review)

    app = web.Application()
    app.router.add_post(MUTATE, allow)
    runner = web.AppRunner(app, access_log=None, keepalive_timeout=300)
    await runner.setup()
    await web.TCPSite(runner, "0.0.0.0", port, ssl_context=certificate.context).start()  # noqa: S104 - as above
    await asyncio.Event().wait()


if __name__ == "__main__":
    port, health_port, *directory = sys.argv[1:]
    asyncio.run(allowing(int(port), Path(*directory)) if directory else konductor(int(port), int(health_port)))
