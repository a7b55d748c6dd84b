"""The work queue of each task that looks at single pods."""

from collections.abc import Awaitable, Callable
from typing import Any

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.kube_client import ApiUnavailable
from konductor_core.values.identity import ObjectRef

Work = Callable[[ObjectRef], Awaitable[float | None]]


def pod_queue(work: Work, workers: int, **pace: Any) -> WorkQueue[ObjectRef]:  # noqa: ANN401 - passed on
    """Return a queue in which namespaces take turns, and which retries during outages of Redis and of the API."""
    outages = Unavailable, ApiUnavailable
    return WorkQueue(work, workers=workers, group=lambda pod: pod.namespace, outages=outages, **pace)
