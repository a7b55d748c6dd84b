"""Members of leases: the pods and clients that hold one under the same name, and the Jobs that they work for."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

if TYPE_CHECKING:
    from konductor_core.values.process import Owner

__all__ = [
    "ACQUIRE_IN_KEEPER",
    "HOLD_ROLE",
    "JOB_STAMP",
    "MEMBERS_LIMIT",
    "RESTARTS_ALWAYS",
    "JobStamp",
    "PodRole",
    "Sharing",
    "member_name",
    "split_member",
]

MEMBERS_LIMIT: Final = 1_000
"""The most pods and clients of one lease. `lua/lib/member_lists.lua` has the same."""

JOB_STAMP: Final = "KONDUCTOR_JOB_STAMP"
"""The variable in which the pod of a Job or task has its `JobStamp`."""

HOLD_ROLE: Final = "KONDUCTOR_HOLD_ROLE"
"""The variable in which the acquire container of a hold's pod has its `PodRole`."""

RESTARTS_ALWAYS: Final = "KONDUCTOR_RESTARTS_ALWAYS"
"""Set in the acquire container of a pod that never ends. A final loss at a mutex would keep it down for good."""

ACQUIRE_IN_KEEPER: Final = "KONDUCTOR_ACQUIRE_IN_KEEPER"
"""Set in an acquire container and a keeper that have the same variables, so that the keeper can run the acquire."""


def member_name(owner: Owner, client: str = "") -> str:
    """Return the name under which Redis lists a member: a pod, or one acquire of a client in a pod or on a host."""
    return f"{owner.uid} {owner.node} {client} {owner.pod}"


def split_member(name: str) -> dict[str, str]:
    """Return the `uid`, `node`, `client` and `pod` in the name of a member."""
    return dict(zip(("uid", "node", "client", "pod"), name.split(" ", 3), strict=False))


class Sharing(Protocol):
    """How a client treats the other clients of its holder."""

    def gives_way(self, client: str) -> bool:
        """Return whether another client, by its name in Redis, loses its share of a lease to this one."""

    def warn_kept(self, ref: str, holder: str) -> None:
        """Report that a lease stays after its release."""


class JobStamp(NamedTuple):
    """A Job, as `onConflict` and holds see it; or a task: the pods without a Job that share a run and an arrival ID.

    `time_ms` is its scheduled time, else its creation; with 0 it is unknown, and with None that of the request counts.
    `rerun_ms` is its creation if `koncli rerun` has made it, else 0. If a loss `is_final`, the pod that has
    learnt of it does not compete again.
    """

    uid: str = ""
    time_ms: int | None = None
    rerun_ms: int = 0
    is_final: bool = False

    def __str__(self) -> str:
        return f"{self.uid} {self.time_ms} {self.rerun_ms}"

    def for_annotations(self, pod_uid: str, *, is_final: bool = True) -> JobStamp:
        """Return the stamp with which a pod's annotations acquire. A pod without one competes for itself."""
        return self._replace(uid=self.uid or pod_uid, is_final=is_final)

    @classmethod
    def parse(cls, text: str | None) -> JobStamp:
        """Return the stamp in a variable; an empty one for any other text."""
        uid, *times = (text or "").split(" ")
        if len(times) == 2 and all(each.isascii() and each.isdigit() and len(each) < 16 for each in times):
            return cls(uid, int(times[0]), int(times[1]))
        return cls()


class PodRole(NamedTuple):
    """The part that a pod has in its hold.

    `step` is the name that all attempts at its work share, if it is known. Of the pods with one step and `job_index`,
    at most `parallelism` work at once: a further one is a replacement.
    """

    step: str = ""
    job: str = ""
    job_index: str = ""
    parallelism: int = 1
    run: str = ""

    def __str__(self) -> str:
        from urllib.parse import quote  # slow to import

        return " ".join(quote(str(value)) for value in self)  # the kubelet would expand a dollar sign

    @classmethod
    def parse(cls, text: str | None) -> PodRole:
        """Return the role in a variable; an empty one for any other text."""
        from urllib.parse import unquote

        try:
            step, job, job_index, parallelism, run = map(unquote, (text or "").split(" "))
            return cls(step, job, job_index, int(parallelism), run)
        except ValueError:
            return cls()

    @property
    def options(self) -> dict[str, str | int]:
        """The options of an acquire that describe it."""
        texts = {"step": self.step, "job": self.job, "index": self.job_index, "run": self.run}
        return {"parallelism": self.parallelism, **{name: text for name, text in texts.items() if text}}
