"""Check the new Jobs of a rerun against the Jobs in their `wait-for`. Pure.

A new Job does not inherit what its predecessor has passed. It cannot pass a Job that is replaced with it either,
because a rerun deletes all old Jobs before it creates the first new one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from koncli.rerun.jobs import last_attempt
from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import Denied

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from koncli.rerun.jobs import PipelineJob


def futile_waits(jobs: Mapping[str, PipelineJob], starting: Mapping[str, PipelineJob]) -> Iterator[str]:
    """Yield a warning for each Job that a new Job would wait for until someone acts."""
    for job in starting.values():
        for name in sorted(job.awaited_jobs - starting.keys()):
            awaited, waits = jobs.get(name), f"job/{job.name} will wait for job/{name}"
            if awaited is None or not awaited.exists:
                yield f"{waits}, which is gone: apply its manifest again"
            elif not is_of_run(awaited.run, job.run, is_selected=False):
                yield f"{waits}, which is of run {awaited.run}: replace it with the Job of run {job.run}"
            elif job.has_selector_for(awaited, "Complete") and last_attempt(jobs.values(), awaited) is not awaited:
                continue  # for a selector, the latest attempt decides
            elif awaited.outcome == "Failed":
                yield f"{waits}, which has failed: run that Job again too"


def refuse_early_start(jobs: Mapping[str, PipelineJob], starting: Mapping[str, PipelineJob]) -> None:
    """Raise `Denied` if a new Job waits for a complete Job whose work is repeated under another name."""
    repeats = {(job.work, job.run): job for job in starting.values()}
    for job in starting.values():
        for name in sorted(job.awaited_jobs - starting.keys()):
            awaited = jobs.get(name)
            if awaited and awaited.outcome == "Complete" and (repeat := repeats.get((awaited.work, awaited.run))):
                raise Denied(
                    f"job/{job.name} would pass job/{name} while job/{repeat.name} repeats its work",
                    hint="nothing was changed; rerun the Jobs one after the other, or add --force to start both",
                )
