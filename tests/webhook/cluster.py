"""A webhook that reads objects, limits and quotas from the emulated API."""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Final

import kmock

from konductor_core.models import SPECS
from konductor_core.values.identity import GROUP, VERSION, Kind
from konductor_webhook.kube.references import NamespaceLimits, ObjectLookup
from tests.webhook.api import Api, cluster_of
from tests.webhook.pods import pod
from tests.webhook.serving import Served, review, serving

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

RANGES: Final = kmock.resource("", "v1", "limitranges")
QUOTAS: Final = kmock.resource("", "v1", "resourcequotas")
JOB: Final = ("batch", "Job")


def api_with(**objects: dict[str, Any]) -> Api:
    """Serve Konductor's objects by kind and name, and the LimitRange and the ResourceQuota `team`."""
    api = Api()
    for kind in SPECS:
        resource = kmock.resource(GROUP, VERSION, kind.plural)
        api.resources[resource] = kmock.ResourceInfo(kind=str(kind), verbs={"get"}, namespaced=True)
    for resource, kind_name in ((RANGES, "LimitRange"), (QUOTAS, "ResourceQuota")):
        api.resources[resource] = kmock.ResourceInfo(kind=kind_name, verbs={"list"}, namespaced=True)
    for name, spec in objects.items():
        resource = {"limits": RANGES, "quota": QUOTAS}.get(name) or _resource(name)
        called = "team" if resource in {RANGES, QUOTAS} else name.partition("_")[2]
        api.objects[resource, "etl", called] = {"metadata": {"name": called, "namespace": "etl"}, "spec": spec}
    return api


def _resource(name: str) -> kmock.resource:
    return kmock.resource(GROUP, VERSION, Kind.parse(name.partition("_")[0]).plural)


@asynccontextmanager
async def webhook(api: Api) -> AsyncIterator[Served]:
    async with cluster_of(api) as cluster, serving() as served:
        served.server.limits, served.server.objects = NamespaceLimits(cluster), ObjectLookup(cluster)
        yield served


async def warnings(api: Api, annotations: dict[str, str], **spec: Any) -> list[str]:
    """Return the warnings about a Job with these annotations on its pods."""
    async with webhook(api) as served:
        job = {"metadata": {"name": "load"}, "spec": {"template": pod(annotations, **spec)}}
        response = await served.ask("/validate", review(job, kind=JOB))
    assert response["allowed"]
    return list(response.get("warnings", []))
