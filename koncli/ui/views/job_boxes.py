"""Connects what is awaited, such as `job/extract`, with the boxes of its pods in a pipeline's graph. Does no I/O.

A condition of `wait-for` or of a gate names a resource of Kubernetes. The graph shows pods under another name: that of
their Job or Deployment, of their index, or their own. Without a connection, `extract` would have two boxes, and no
arrow would lead from the one that has its locks and its failure to the Job that waits.

| awaited                                            | in the graph                                           |
|----------------------------------------------------|--------------------------------------------------------|
| a Job or Deployment whose pods share one box       | that box                                               |
| a selector, an Indexed Job, a StatefulSet or a pod | a box of its own, with an arrow from each known member |

A *use* is an arrow of the graph. A pod's *origin* is the controller's record of it, which names its workload.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from koncli.ui.uses import Use
from konductor_core.values.selectors import selector_in

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from konductor_core.values.origins import Origin

__all__ = ["JobBoxes", "selections"]

_JOB_KINDS: Final = frozenset({"job", "deployment"})
"""The kinds that the graph shows as jobs, by their names alone."""


def selections(object_id: str, jobs: Iterable[str], run: str) -> Iterator[Use]:
    """Yield a use from each Job to the selector `object_id` that has matched it for a waiter of `run`.

    Other objects get none. Nor does `team-b/job[app=etl]`: a Job of this namespace may have the same name.
    """
    if selector_in(object_id):
        yield from (Use(f"job/{job}", object_id, "belongs", run=run) for job in jobs if job)


class JobBoxes:
    """Finds the boxes of awaited resources. `job_of` maps a pod to the name of its box."""

    def __init__(self, origins: Mapping[str, Origin], job_of: Callable[[str], str]) -> None:
        self._boxes_by_id: defaultdict[str, set[str]] = defaultdict(set)
        for pod, origin in origins.items():
            box = job_of(pod)
            for object_id in (f"{origin.kind.lower()}/{origin.name}", f"pod/{pod}", *origin.owners):
                self._boxes_by_id[object_id].add(box)

    def name_of(self, object_id: str) -> str:
        """Return the name of an object's box: `migrate` for `job/migrate`, but `mutex/db` for `mutex/db`."""
        kind, _, _ = object_id.partition("/")
        boxes = self._boxes_of(object_id)
        return min(boxes) if kind in _JOB_KINDS and len(boxes) == 1 else object_id

    def connected(self, uses: Iterable[Use]) -> set[Use]:
        """Return the uses with the names of boxes in place of awaited resources, and with the uses of members."""
        connected_uses: set[Use] = set()
        for use in uses:
            if use.how == "belongs":
                connected_uses.update(use._replace(actor=box) for box in self._boxes_of(use.actor))
            elif use.how == "waits":
                box = self.name_of(use.object)
                connected_uses.add(use if box == use.object else use._replace(object=box, how="follows"))
                connected_uses.update(self._member_uses(use.object))
            elif use.how == "opens":
                box = self.name_of(use.actor)
                connected_uses.add(use if box == use.actor else use._replace(actor=box, how="unblocks"))
                connected_uses.update(self._member_uses(use.actor))
            else:
                connected_uses.add(use)
        return connected_uses

    def _member_uses(self, object_id: str) -> list[Use]:
        """Return a use from the box of each pod of an object, if the object has a box of its own."""
        if self.name_of(object_id) != object_id:
            return []
        return [Use(box, object_id, "belongs") for box in self._boxes_of(object_id)]

    def _boxes_of(self, object_id: str) -> set[str]:
        """Return the boxes of an object's pods. A Job or Deployment without a known pod has one with its name."""
        if object_id in self._boxes_by_id:
            return self._boxes_by_id[object_id]
        kind, _, name = object_id.partition("/")
        return {name} if kind in _JOB_KINDS else set()
