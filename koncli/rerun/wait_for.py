"""Answers whether the `wait-for` of a rerun's new Jobs would wait for ever, or pass too early. Does no I/O.

A new Job does not inherit what its predecessor has passed, so each awaited Job is looked up again. For example, the new
`load` waits for `job/extract`, which has succeeded but has since been deleted. The rerun warns of that.

An awaited Job that is replaced in the same rerun needs no check, because a rerun creates each Job before its waiters.
A *run* is one execution of a pipeline, and a Job's *work* is the name that all its attempts share.
"""

from typing import TYPE_CHECKING

from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import Denied

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from koncli.rerun.graph import Graph
    from koncli.rerun.jobs import PipelineJob


def futile_waits(graph: Graph, starting: Mapping[str, PipelineJob]) -> Iterator[str]:
    """Yield a warning for each Job that a new Job would wait for until someone acts."""
    for job in starting.values():
        for name in sorted(job.awaited_jobs - starting.keys()):
            awaited = graph.jobs.get(job.node._replace(name=name))
            waits = f"job/{job.name} will wait for job/{name}"
            if awaited is None or not awaited.exists:
                unless = "unless its success is remembered, " if job.cron_job else ""
                yield f"{waits}, which is gone: {unless}apply its manifest again"
            elif not is_of_run(awaited.run, job.run, is_selected=False):
                yield f"{waits}, which is of run {awaited.run}: replace it with the Job of run {job.run}"
            elif job.selects_job(awaited) and graph.last_attempt(awaited) is not awaited:
                continue  # for a selector, the latest attempt decides
            elif awaited.outcome == "Failed":
                yield f"{waits}, which has failed: run that Job again too"


def refuse_early_start(jobs: Mapping[str, PipelineJob], starting: Mapping[str, PipelineJob]) -> None:
    """Raise `Denied` if a new Job waits for a complete Job whose work is repeated under another name."""
    repeats = {(job.work, job.run): job for job in starting.values()}
    for job in starting.values():
        for name in sorted(job.awaited_jobs - starting.keys()):
            awaited = jobs.get(name)
            if not awaited or awaited.outcome != "Complete":
                continue
            if repeat := repeats.get((awaited.work, awaited.run)):
                raise Denied(
                    f"job/{job.name} would pass job/{name} while job/{repeat.name} repeats its work",
                    hint="nothing was changed; rerun the Jobs one after the other, or add --force to start both",
                )
