"""Keeps each Job in a file while a rerun replaces it, so that an interrupted rerun can continue.

A Job is deleted before its successor is created, and meanwhile the file is its only copy. The file has the Job with its
status, and under `rerun` what else is needed. A file without `rerun` has only the Job, and is read too.
"""

import json
import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

from koncli.rerun.ownership import Dependent
from konductor_core.errors import KonductorError

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from koncli.rerun.jobs import Json


@dataclass(frozen=True, slots=True)
class SavedJob:
    """A Job that is being replaced. One that `--from-start` makes from its CronJob has an empty uid."""

    body: Json
    dependents: Sequence[Dependent] = ()
    """The objects that the Job owned, and that pass to its successor."""
    repair: Sequence[str] = ()
    """The names of all Jobs that the same `koncli rerun` has chosen or replaces. If that command is interrupted, a
    later rerun of any of them finds the others by them, and replaces those too. Only the file that is written first
    has the names, and that file is removed last."""
    work: str = ""
    """The name that the Job shares with the Jobs that repeat it. It is saved because it may come from the Job's pods,
    which the rerun deletes."""
    at_ms: int = 0
    """When the rerun began that replaces the Job, in ms since 1970."""
    from_start: bool = False
    """True if its rerun has `--from-start`."""
    added_waits: Sequence[str] = ()
    """The names of the Jobs that its successor gets in its `wait-for`."""


class SavedJobs:
    """The files of one context and namespace."""

    def __init__(self, context: str, namespace: str, env: Mapping[str, str]) -> None:
        state = Path(env.get("XDG_STATE_HOME") or Path(env.get("HOME", ".")) / ".local/state")
        self._folder = state / "koncli" / "rerun" / f"{quote(context, safe='')}_{namespace}"
        self._with_repair: set[str] = set()
        """The Jobs whose files have names in `repair`."""

    def read(self) -> dict[str, SavedJob]:
        """Return the saved Jobs by name. Raises `KonductorError` for a damaged file."""
        saved = {}
        for file in sorted(self._folder.glob("*.json")):
            try:
                with suppress(FileNotFoundError):  # another rerun has finished
                    body = json.loads(file.read_text(encoding="utf-8"))
                    rerun_fields = body.pop("rerun", {})
                    dependents = [Dependent(*row) for row in rerun_fields.get("dependents", ())]
                    at_ms = rerun_fields.get("atMs") or int(file.stat().st_mtime * 1000)
                    saved[body["metadata"]["name"]] = SavedJob(
                        body,
                        dependents,
                        rerun_fields.get("repair", ()),
                        rerun_fields.get("work", ""),
                        at_ms,
                        rerun_fields.get("fromStart", False),
                        rerun_fields.get("addedWaits", ()),
                    )
            except (OSError, ValueError, LookupError, TypeError, AttributeError) as error:
                message = f"{file} should have the Job of an interrupted rerun, but cannot be read: {error}"
                raise KonductorError(message, hint="repair or remove the file") from None
        self._with_repair = {name for name, job in saved.items() if job.repair}
        return saved

    def write(self, job: SavedJob) -> None:
        """Save a Job so that it outlasts a crash of the machine. Raises `KonductorError`."""
        name = job.body["metadata"]["name"]
        if job.repair:
            self._with_repair.add(name)
        rerun_fields = {
            "dependents": job.dependents,
            "repair": job.repair,
            "work": job.work,
            "atMs": job.at_ms,
            "fromStart": job.from_start,
            "addedWaits": job.added_waits,
        }
        draft = self._folder / f"{name}.{os.getpid()}"
        try:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            with draft.open("w", encoding="utf-8") as file:
                json.dump({**job.body, "rerun": rerun_fields}, file)
                file.flush()
                os.fsync(file.fileno())
            draft.replace(self._folder / f"{name}.json")
        except OSError as error:
            message = f"job/{name} cannot be saved in {self._folder}: {error.strerror}"
            raise KonductorError(message, hint="set XDG_STATE_HOME to a writable directory") from None

    def remove(self, names: Iterable[str]) -> None:
        """Forget Jobs that have been replaced, or need no successor."""
        for name in sorted(names, key=lambda name: name in self._with_repair):
            (self._folder / f"{name}.json").unlink(missing_ok=True)
