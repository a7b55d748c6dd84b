"""The parts of the Kubernetes API that the webhook uses: its Secret and configurations, and what its reviews read."""

import asyncio
import base64
from typing import TYPE_CHECKING, Any, Final, Self

from konductor_core.certificates.secret import TRIES
from konductor_core.kube_client import ApiError, Conflict, Scope, rules
from konductor_core.kube_http import HttpKubernetesClient, in_cluster
from konductor_core.models.registry import SPECS
from konductor_core.pods.annotations import WEBHOOK
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kubernetes.aio.client import Configuration

__all__ = ["READ_RULES", "RULES", "ApiError", "Cluster", "in_cluster"]


REVIEW_TIMEOUT: Final = 2.0
"""Seconds for a call that a review waits for."""

_CONFIGURATIONS: Final = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")

READ_RULES: Final = (
    rules("get", "Pod", "Job", "CronJob", "Namespace", *SPECS)
    | rules("list", "Job", "CronJob", "LimitRange", "ResourceQuota")
    | rules("create list", "ConfigMap")
)
"""Permissions that RBAC must always grant.

The ConfigMaps are *tombstones*, which record how deleted pods and Jobs ended, in the webhook's namespace.
"""

RULES: Final = READ_RULES | rules("get create patch", "Secret") | rules("get patch", *_CONFIGURATIONS)
"""Permissions of a webhook that creates its certificate; the Secret is in its own namespace."""


class Cluster:
    """The Kubernetes client of the webhook that runs in `namespace`.

    Calls are not retried: a review cannot wait, and the certificate is checked again soon.
    """

    def __init__(self, configuration: Configuration, namespace: str) -> None:
        self.api = HttpKubernetesClient(configuration, WEBHOOK, RULES, backoff=())
        self.secret = ObjectRef("Secret", namespace, WEBHOOK)
        """The Secret with the webhook's certificate. It has the webhook's name, as both configurations do."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.api.__aexit__()

    async def job(self, namespace: str, name: str) -> dict[str, Any] | None:
        """Return a Job, or None if it does not exist."""
        return await self.api.get(ObjectRef("Job", namespace, name), within=REVIEW_TIMEOUT)

    async def jobs(self, namespace: str) -> list[dict[str, Any]]:
        """Return the metadata of a namespace's Jobs."""
        return list(await self.jobs_as(namespace, lambda job: {**job["metadata"], "managedFields": ()}))

    async def jobs_as[T](
        self, namespace: str, reduce: Callable[[Mapping[str, Any]], T], fields: str = ""
    ) -> Sequence[T]:
        """Return `reduce(job)` for each Job of a namespace that the field selector `fields` matches."""
        reduced, _ = await self.api.snapshot(Scope("Job", namespace, fields=fields), reduce)
        return reduced

    async def cron_job(self, namespace: str, name: str) -> dict[str, Any] | None:
        """Return a CronJob, or None if it does not exist."""
        return await self.api.get(ObjectRef("CronJob", namespace, name), within=REVIEW_TIMEOUT)

    async def cron_jobs[T](self, namespace: str, reduce: Callable[[Mapping[str, Any]], T]) -> Sequence[T]:
        """Return `reduce(cron_job)` for each CronJob of a namespace, or of all namespaces if it is empty."""
        reduced, _ = await self.api.snapshot(Scope("CronJob", namespace), reduce)
        return reduced

    async def object(self, ref: ObjectRef) -> dict[str, Any] | None:
        """Return an object, or None if it does not exist."""
        return await self.api.get(ref, within=REVIEW_TIMEOUT)

    async def limits(self, namespace: str) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
        """Return the LimitRanges and the ResourceQuotas of a namespace. Raises `TimeoutError`."""
        async with asyncio.timeout(REVIEW_TIMEOUT):
            (ranges, _), (quotas, _) = await asyncio.gather(
                *(self.api.snapshot(Scope(kind, namespace), dict) for kind in ("LimitRange", "ResourceQuota"))
            )
        return list(ranges), list(quotas)

    async def namespace(self, name: str) -> dict[str, Any] | None:
        """Return a namespace, or None if it does not exist."""
        return await self.api.get(ObjectRef("Namespace", "", name), within=REVIEW_TIMEOUT)

    async def publish(self, bundle: bytes) -> None:
        """Write certificate authorities to `caBundle` in both configurations, so that the API server trusts them."""
        encoded = base64.b64encode(bundle).decode()
        for kind in _CONFIGURATIONS:
            configuration = ObjectRef(kind, "", WEBHOOK)
            for _ in range(TRIES):
                try:
                    await self._publish(configuration, encoded)
                except Conflict:  # another replica does the same
                    continue
                break
            else:
                raise ApiError(f"{configuration.id} changes faster than it can be updated: find out what writes it")

    async def is_published(self, bundle: bytes) -> bool:
        """Return whether every webhook has this `caBundle`. A configuration that does not exist is ignored."""
        documents = [await self.api.get(ObjectRef(kind, "", WEBHOOK)) or {} for kind in _CONFIGURATIONS]
        bundles = {
            hook["clientConfig"].get("caBundle") for document in documents for hook in document.get("webhooks") or ()
        }
        return bundles <= {base64.b64encode(bundle).decode()}

    async def _publish(self, configuration: ObjectRef, encoded: str) -> None:
        """Set `caBundle` in all webhooks of one configuration. Raises `Conflict` if it changes after it was read."""
        document = await self.api.get(configuration)
        if document is None:
            raise ApiError(f"{configuration.id} does not exist: install Konductor again")
        patch: list[dict[str, Any]] = [
            {"op": "add", "path": f"/webhooks/{index}/clientConfig/caBundle", "value": encoded}
            for index, webhook in enumerate(document.get("webhooks") or [])
            if webhook["clientConfig"].get("caBundle") != encoded
        ]
        if patch:
            version_test = {
                "op": "test",
                "path": "/metadata/resourceVersion",
                "value": document["metadata"]["resourceVersion"],
            }
            await self.api.patch(configuration, [version_test, *patch])
