"""The result of the work that a pod, a hold or a command has done. A lease is released whatever that result is."""

from typing import Final, NamedTuple

SUCCEEDED: Final = "succeeded"
FAILED: Final = "failed"
STOPPED: Final = "stopped"
"""The state of work that Konductor, Kubernetes or a user has ended. Its program may still have exited with 0."""


class Result(NamedTuple):
    """How some work has ended."""

    state: str = ""
    """`SUCCEEDED`, `FAILED` or `STOPPED`. Empty if no result is recorded."""
    exit_code: int | None = None
    reason: str = ""
    """A few words for people, such as `OOMKilled`."""

    @property
    def is_bad(self) -> bool:
        """True if the work has ended without success."""
        return self.state in {FAILED, STOPPED}

    def __str__(self) -> str:
        notes = [self.reason] if self.reason else []
        if self.exit_code:
            notes.append(f"exit code {self.exit_code}")
        return f"{self.state} ({', '.join(notes)})" if notes else self.state
