"""Describes the *members* of a lease: the pods and clients that hold it under one holder name.

It also has what the webhook tells such a pod about its Job, in environment variables.
"""

from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

if TYPE_CHECKING:
    from konductor_core.values.process import Owner

__all__ = [
    "ACQUIRE_IN_KEEPER",
    "HOLD_ROLE",
    "JOB_STAMP",
    "MEMBERS_LIMIT",
    "REPEATING_SCRIPT",
    "RESTARTS_ALWAYS",
    "SCRIPT",
    "JobStamp",
    "PodRole",
    "Sharing",
    "member_name",
    "split_member",
]

MEMBERS_LIMIT: Final = 1_000
"""The most pods and clients of one lease. `lua/lib/member_lists.lua` has the same number."""

SCRIPT: Final = "script"
"""The beginning of the client's name of a script that has acquired with koncli. `lua/lib/scripts.lua` has the same."""
REPEATING_SCRIPT: Final = f"{SCRIPT}."
"""That beginning if all acquires of the script are one member. Otherwise `SCRIPT` is followed by an ID."""

JOB_STAMP: Final = "KONDUCTOR_JOB_STAMP"
"""The variable in which the pod of a Job or task has its `JobStamp`."""

HOLD_ROLE: Final = "KONDUCTOR_HOLD_ROLE"
"""The variable in which the acquire container of a hold's pod has its `PodRole`."""

RESTARTS_ALWAYS: Final = "KONDUCTOR_RESTARTS_ALWAYS"
"""Set in the acquire container of a pod that never ends. Losing a conflict for good would keep that pod down."""

ACQUIRE_IN_KEEPER: Final = "KONDUCTOR_ACQUIRE_IN_KEEPER"
"""Set if the acquire container and the sidecar have the same variables, so that the sidecar can run the acquire."""


def member_name(owner: Owner, client: str = "") -> str:
    """Return the name under which Redis lists a member: a pod, or one acquire of a client in a pod or on a host."""
    return f"{owner.uid} {owner.node} {client} {owner.pod}"


def split_member(name: str) -> dict[str, str]:
    """Return the `uid`, `node`, `client` and `pod` in the name of a member."""
    return dict(zip(("uid", "node", "client", "pod"), name.split(" ", 3), strict=False))


class Sharing(Protocol):
    """The policy of a client towards other clients with the same holder name."""

    def gives_way(self, client: str) -> bool:
        """Return whether another client, by its name in Redis, loses its share of a lease to this one."""

    def warn_kept(self, ref: str, holder: str) -> None:
        """Report that a lease stays after this client's release, because other members still use it."""


class JobStamp(NamedTuple):
    """The identity and the age of a Job, by which `onConflict` and holds compare requests.

    It may also stand for a *task*: the pods without a Job that share a run and an arrival ID.
    """

    uid: str = ""
    time_ms: int | None = None
    """The Job's scheduled time, else its creation. 0 if that is unknown. With None, the time of the request counts."""
    rerun_ms: int = 0
    """The Job's creation if `koncli rerun` has made it, else 0."""
    is_final: bool = False
    """True if a pod that has learnt that it lost a conflict does not compete again."""

    def __str__(self) -> str:
        return f"{self.uid} {self.time_ms} {self.rerun_ms}"

    def for_annotations(self, pod_uid: str, *, is_final: bool = True) -> JobStamp:
        """Return the stamp with which a pod's annotations acquire. With an empty stamp, it competes under its uid."""
        return self._replace(uid=self.uid or pod_uid, is_final=is_final)

    @classmethod
    def parse(cls, text: str | None) -> JobStamp:
        """Return the stamp in the variable `JOB_STAMP`, or an empty stamp for any other text."""
        uid, *times = (text or "").split(" ")
        if len(times) == 2 and all(time.isascii() and time.isdigit() and len(time) < 16 for time in times):
            return cls(uid, int(times[0]), int(times[1]))
        return cls()


class PodRole(NamedTuple):
    """The part that a pod has in its hold, which is a lock that several pods keep between them."""

    step: str = ""
    """The name that all attempts at the pod's work share, if it is known."""
    job: str = ""
    job_index: str = ""
    parallelism: int = 1
    """The most pods with one `step` and `job_index` that work at once. A further pod is a replacement."""
    run: str = ""

    def __str__(self) -> str:
        from urllib.parse import quote  # slow to import

        return " ".join(quote(str(value)) for value in self)  # the kubelet would expand a dollar sign

    @classmethod
    def parse(cls, text: str | None) -> PodRole:
        """Return the role in the variable `HOLD_ROLE`, or an empty role for any other text."""
        from urllib.parse import unquote

        try:
            step, job, job_index, parallelism, run = map(unquote, (text or "").split(" "))
            return cls(step, job, job_index, int(parallelism), run)
        except ValueError:
            return cls()

    @property
    def options(self) -> dict[str, str | int]:
        """The role as the options of an acquire in Redis."""
        texts = {"step": self.step, "job": self.job, "index": self.job_index, "run": self.run}
        return {"parallelism": self.parallelism, **{name: text for name, text in texts.items() if text}}
