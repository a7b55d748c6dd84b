"""Lists the existing CronJobs that start early from their second run on. The webhook refuses only new ones.

There are two faults: a selector that is the same in every run (`konductor_core.check.selector_faults`), and a Barrier
without keys between two CronJobs (`konductor_core.check.early_starts`).
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from koncli.doctor.findings import doubtful
from konductor_core.check.early_starts import CronJobBarriers, shared_barriers, unkeyed_spec
from konductor_core.check.selector_faults import Waiter
from konductor_core.values.identity import GROUP, Kind
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from koncli.cluster.connection import Cluster
    from koncli.doctor.findings import Finding
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["EarlyCronJob", "cron_jobs", "early_cron_jobs"]

_SELECTOR_REMEDY: Final = (
    "for a selector, give waiting and selected pods the same konductor.io/run: docs/every-night.md#cronjobs"
)
_BARRIER_REMEDY: Final = (
    "for a Barrier, give the CronJobs' pods the same konductor.io/run, and between two runs create the Barrier "
    "again with keyed: true: docs/every-night.md#cronjobs"
)


class EarlyCronJob(NamedTuple):
    """A CronJob that can start on the work of an earlier run."""

    ref: ObjectRef
    wait: str
    """The faulty wait, such as `waits for job[stage=extract]`."""
    remedy: str


def cron_jobs(cluster: Cluster, own_namespace: str) -> Finding | None:
    """Return the check `cronjobs`, or None if no CronJob that the user may list starts early.

    A user who may not list all namespaces gets the CronJobs of `own_namespace`.
    """
    kinds = f"cronjobs.batch,{Kind.BARRIER.plural}.{GROUP}"
    bodies, error = cluster.get_all(kinds, "--all-namespaces")
    if error:
        own_bodies, _ = cluster.get_all(kinds, f"--namespace={own_namespace}")
        bodies = [*(body for body in bodies if KubeObject(body).namespace != own_namespace), *own_bodies]
    entries = sorted(early_cron_jobs(bodies))
    if not entries:
        return None
    names = "; ".join(f"{entry.ref.namespace} {entry.ref.id} ({entry.wait})" for entry in entries)
    remedies = "; ".join(dict.fromkeys(entry.remedy for entry in entries))
    return doubtful(f"these CronJobs can start on the work of an earlier run: {names}", remedies)


def early_cron_jobs(bodies: Iterable[Json]) -> Iterator[EarlyCronJob]:
    """Yield each CronJob that waits in one of the two faulty ways, given the objects of a cluster. Does no I/O."""
    objects = [listed for listed in map(KubeObject, bodies) if not listed.is_deleting]
    users_of_barriers = []
    specs = {}
    for listed in objects:
        if listed.body["kind"] == Kind.BARRIER and (spec := unkeyed_spec(listed.body)):
            specs[listed.ref(Kind.BARRIER)] = spec
        elif listed.body["kind"] == "CronJob":
            users_of_barriers.append(CronJobBarriers.read(listed.body, listed.namespace, with_commands=True))
            if selectors := Waiter.of("CronJob", listed.body).constant_selectors:
                yield EarlyCronJob(listed.ref("CronJob"), f"waits for {', '.join(selectors)}", _SELECTOR_REMEDY)

    # One entry for each waiting CronJob names all its barriers, each with the CronJobs that arrive there.
    arrivers: dict[ObjectRef, dict[ObjectRef, list[ObjectRef]]] = {}
    for fault in shared_barriers(specs, users_of_barriers, users_of_barriers):
        arrivers.setdefault(fault.waiter.ref, {}).setdefault(fault.barrier, []).append(fault.arriver.ref)
    for waiter, by_barrier in arrivers.items():
        waits = [
            f"at {barrier.relative_to(waiter.namespace)} for {', '.join(ref.id for ref in refs)}"
            for barrier, refs in by_barrier.items()
        ]
        yield EarlyCronJob(waiter, f"waits {', and '.join(waits)}", _BARRIER_REMEDY)
