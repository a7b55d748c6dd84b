"""What the cluster shows of a Job that has failed."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import NamedTuple


class JobFailure(NamedTuple):
    """The parts of a failed Job that its pods do not show. At its deadline, a Job even deletes its pods."""

    reason: str
    """The reason of the condition `Failed`, such as `DeadlineExceeded`."""
    created_ms: int
    cron_job: str = ""
    """The CronJob that owns the Job, if any."""
    labels: Mapping[str, object] = MappingProxyType({})
