"""Names the *participants* that barriers and wait groups count: Jobs, indexes of Jobs, and single pods.

A participant's arrival ID names its work, and not the pod. So all attempts at that work count once.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["COPY", "NEVER_RESTARTS", "VARIABLES", "Participant", "participant_of"]

VARIABLES: Final = {
    "name": "KONDUCTOR_ARRIVAL_NAME",
    "attempt": "KONDUCTOR_ARRIVAL_ATTEMPT",
    "pool": "KONDUCTOR_ARRIVAL_POOL",
    "id": "KONDUCTOR_ARRIVAL_ID",
}
"""The variables in which a pod has the fields of its `Participant`."""

COPY: Final = "KONDUCTOR_POD_COPY"
"""The variable that marks a copy of a pod, which is no participant."""

NEVER_RESTARTS: Final = "KONDUCTOR_NEVER_RESTARTS"
"""Set in a sidecar with the local API if none of the pod's own containers can restart: the pod is then one attempt."""


class Participant(NamedTuple):
    """One piece of work that arrives."""

    id: str
    """The arrival ID."""
    name: str = ""
    """The name by which people know it."""
    attempt: str = ""
    """The uid of its Job, with the index, or of its pod."""
    pool: str = ""
    """The name of the work, for a Job with several completions and no indexes. Else empty.

    The pods of such a Job cannot be told apart. Each has its own uid as `id`, and the pool counts as many arrivals as
    its best attempt has made.
    """

    @property
    def uid(self) -> str:
        """The ID of this one attempt, which counts once in all cycles and rounds."""
        return self.id if self.pool else self.attempt or self.id

    def outlasts(self, pod_name: str) -> bool:
        """Return whether this participant of a pod is work that another pod may retry, as in a Job."""
        return bool(self.attempt) and self.id not in {pod_name, self.attempt}

    @classmethod
    def of(cls, given: str | Participant, name: str = "") -> Participant:
        """Return `given` if it is a participant, or else a participant with that ID and this name."""
        return cls(given, name) if isinstance(given, str) else given

    @classmethod
    def from_env(cls, env: Mapping[str, str]) -> Participant:
        """Return the participant that the webhook has made of this pod. Elsewhere its fields are empty."""
        return cls(**{field: env.get(variable, "") for field, variable in VARIABLES.items()})


def participant_of(
    pod: tuple[str, str], job: tuple[str, str], *, work: str, index: str, is_pool: bool, given: str
) -> Participant:
    """Return the participant that a pod is. `pod` and `job` are each a name and a uid; `job` is empty without a Job.

    `work` is the name that all attempts share, if any. `given` is the pod's annotation `arrival-id`.
    """
    (pod_name, pod_uid), (job_name, job_uid) = pod, job
    if not job_uid:
        participant = Participant(work or pod_uid, pod_name, pod_uid)
    elif index:
        participant = Participant(f"{work}/{index}", f"{job_name}-{index}", f"{job_uid}/{index}")
    elif is_pool:
        participant = Participant(pod_uid, pod_name, job_uid, work)
    else:
        participant = Participant(work, job_name, job_uid)
    return Participant(given, given, participant.uid) if given else participant
