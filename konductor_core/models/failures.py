"""The model of a barrier's or wait group's participant that has failed, with the commands that repair it.

A *participant* is a Job, an index of a Job, or a pod without a Job.

Work is *superseded* if it is skipped or cancelled in favour of other work, because of a mutex's `onConflict`.
"""

import re
import shlex
from dataclasses import dataclass, field
from typing import Any, Literal

from konductor_core.errors import Superseded
from konductor_core.models.base import Model, choice, count, flag, internal, items, moment, text
from konductor_core.models.objects import Named, named
from konductor_core.models.storing import restored
from konductor_core.values.holds import HoldEnd

__all__ = [
    "Failure",
    "OnFailure",
    "blames",
    "command_line",
    "failure_facts",
    "failure_list",
    "failure_policy",
    "superseded_flag",
]

OnFailure = Literal["Wait", "Fail"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure(Named, Model):
    """A participant whose last attempt has failed."""

    id: str = field(metadata=text("The arrival ID."))
    name: str = field(default="", metadata=named())
    reason: str = field(metadata=text("Why it has failed."))
    at_ms: int = field(metadata=moment("The time at which it failed."))
    lost: int = field(default=0, metadata=count("The arrivals missing because of it; 0 for a pod without a Job."))
    job: str = field(default="", metadata=text("Its Job.", sparse=True))
    pod: str = field(default="", metadata=text("The pod that shows the first failure.", sparse=True))
    container: str = field(default="", metadata=text("The container that failed.", sparse=True))
    cron_job: str = field(default="", metadata=text("The CronJob of its Job.", sparse=True))
    scheduled: str = field(default="", metadata=text("The time for which its Job was scheduled.", sparse=True))
    waited_for: str = field(
        default="", metadata=text("The objects that it waited for when it failed, separated by spaces.", sparse=True)
    )
    exit_code: int = field(default=0, compare=False, metadata=internal())
    """The exit code of the `container`, or 0."""
    is_superseded: bool = field(
        default=False, compare=False, metadata=flag("True if the onConflict of a mutex has ended it.", sparse=True)
    )
    follows_superseded: bool = field(
        default=False, compare=False, metadata=flag("True if it ended in a wait for superseded work.", sparse=True)
    )
    has_tries_left: bool = field(
        default=False, compare=False, metadata=flag("True if its annotation last-try is false.", sparse=True)
    )
    short_reason: str = field(default="", compare=False, metadata=internal())
    """The `reason` without the part about the Job's end, if that end only follows from the pod's failure."""
    is_pod_gone: bool = field(default=False, compare=False, metadata=internal())
    """True if the `pod` was deleted, and its logs with it."""
    job_state: str = field(default="", metadata=internal())
    """`deleted` or `complete` for such a Job. Empty for any other."""
    is_managed: bool = field(default=False, compare=False, metadata=internal())
    """True if a JobSet or another controller, except a CronJob, owns the Job."""
    job_time_ms: int = field(default=0, compare=False, metadata=internal())
    """The time by which `onConflict` dates the Job, or 0."""
    locks: str = field(default="", compare=False, metadata=internal())
    """The objects that the pod's annotations acquire, separated by spaces. One in another namespace has that in
    front."""
    hold: str = field(default="", compare=False, metadata=internal())
    """The holder name of the pod's hold, as the pod's own namespace knows it."""
    step: str = field(default="", compare=False, metadata=internal())
    """The participant's name among the steps of that hold."""

    @property
    def needs_action(self) -> bool:
        """False if it was superseded, or has ended only because of superseded work."""
        return not self.is_superseded and not self.follows_superseded

    @property
    def needs_rerun(self) -> bool:
        """True if it needs action, and no tool has announced another try."""
        return self.needs_action and not self.has_tries_left

    @property
    def needs_manifest(self) -> bool:
        """True if `koncli rerun` does not start its Job: that is complete, or deleted and has no CronJob."""
        return self.job_state == "complete" or (self.job_state == "deleted" and not self.cron_job)

    @property
    def manual_repair(self) -> str:
        """What starts a Job again that `needs_manifest` or `is_managed`."""
        if self.is_managed:
            return f"let the controller that owns job/{self.job}, such as its JobSet, run it again"
        if self.job_state == "deleted":
            return f"apply the manifest of job/{self.job} again"
        return f"delete job/{self.job}, and {'then rerun it' if self.cron_job else 'apply its manifest again'}"

    @property
    def summary(self) -> str:
        """Who has failed and why, for messages."""
        if self.is_superseded:
            return f"{self.shown} was superseded: {self.reason}"
        return f"{self.shown} has failed: {self.reason}" + ("; it has tries left" if self.has_tries_left else "")

    def logs_command(self, namespace: str) -> str:
        """Return the command that shows the pod's logs, or else the Events of the Job. Return "" if both are gone."""
        if self.is_pod_gone or (not self.pod and self.job_state == "deleted"):
            return ""
        if not self.pod:
            return command_line("kubectl", "-n", namespace, "describe", f"job/{self.job}")
        container = ("-c", self.container) if self.container else ()
        return command_line("kubectl", "-n", namespace, "logs", f"pod/{self.pod}", *container)

    def rerun_command(self, namespace: str) -> str:
        """Return the command that runs the Job again, or "" if `koncli rerun` would not run it."""
        is_due = self.job and self.needs_rerun and not self.needs_manifest and not self.is_managed
        return command_line("koncli", "rerun", f"job/{self.job}", "-n", namespace) if is_due else ""

    def sentence(self, namespace: str) -> str:
        """Return the summary with the commands for the logs and the repair.

        For a failed wait, return the command that finds the cause of that wait instead.
        """
        explain = command_line("koncli", "explain", self.job or self.shown, "-n", namespace)
        if self.waited_for:
            return f"{self.shown} has failed in its wait for {self.waited_for} (to find the cause: {explain})"
        commands = {"logs": self.logs_command(namespace)}
        hold_end = HoldEnd.of(self.hold, namespace)
        is_held_until_barrier = hold_end is not None and not hold_end.uid
        if self.needs_rerun and is_held_until_barrier:
            # This text is stored, and the repair of a run changes once another one has had its lock.
            commands["to find the repair"] = explain
        elif self.needs_rerun:
            commands["run it again"] = self.manual_repair if self.needs_manifest else self.rerun_command(namespace)
        advice = "; ".join(f"{what}: {how}" for what, how in commands.items() if how)
        return f"{self.summary} ({advice})" if advice else self.summary


def command_line(*words: str) -> str:
    """Return words as a quoted command line, or "" if a terminal may act on its characters."""
    line = shlex.join(words)
    return line if line.isprintable() else ""


def failure_policy() -> dict[str, Any]:
    """Describe the field `onFailure` of a spec. The API server adds no default, so a stored spec may lack it."""
    description = "If failed Jobs keep it from opening: Wait for a rerun (the default), or Fail and end all waits."
    return choice(description, "Wait", "Fail", sparse=True)


def failure_list() -> dict[str, Any]:
    """Describe the field `failures` of a status."""
    return items("The participants that have failed, and were not started again.", Failure, sparse=True)


def superseded_flag() -> dict[str, Any]:
    """Describe the field `isSuperseded` of a status."""
    description = "True if it has failed or cannot open, only because of superseded work."
    return flag(description, sparse=True) | restored("superseded")


def failure_facts(reason: str) -> dict[str, Any]:
    """Return the fields of a `Failure` that its `reason` shows, for a stored failure that lacks them."""
    exited = re.search(r"exited with code (\d+)", reason)
    has_lost_in_wait = re.search(rf"konductor-acquire exited with code {Superseded.exit_code}\b", reason)
    return {
        "exit_code": int(exited[1]) if exited else 0,
        "is_superseded": bool(has_lost_in_wait) or "(Superseded)" in reason,
        "short_reason": re.sub(r", job/\S+ ended with .*", "", reason),
    }


def blames(reason: str | None, participant: str) -> bool:
    """Return whether the stored reason of a failed barrier or wait group names the failure of this participant."""
    return any(f"{participant} {outcome}" in (reason or "") for outcome in ("has failed", "was superseded"))
