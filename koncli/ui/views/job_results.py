"""Answers "how has each Job of a pipeline's graph ended?" from the recorded results of its pods. Does no I/O.

The events of objects do not tell that: a Job that crashes releases its lock as any other does, and a `wait-for` that
times out leaves no event at all. A pod's *origin* is the controller's record of it, with its result and its past waits.
A box has a state, and a *tone*: the name of the style in which it is drawn. Work is *superseded* if a mutex's
`onConflict` has skipped or cancelled it.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.pods import annotations as pod_annotations

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from koncli.ui.uses import Use
    from konductor_core.explain.live.causes import Cause
    from konductor_core.values.origins import Origin

    States = dict[str, tuple[str, str]]
    """The state of each job and object, and its tone."""

__all__ = ["FAILED", "SUPERSEDED", "UPSTREAM_FAILED", "excused", "results_of", "victims_of", "with_results"]

ENDED: Final = ("ended", "ended")
FAILED: Final = ("failed", "failed")
SUPERSEDED: Final = ("superseded", "superseded")
UPSTREAM_FAILED: Final = ("upstream failed", "upstream")
"""The state and tone of a job that has failed in its wait for an object."""
_NOT_NEEDED: Final = ("gave up", "ended")
"""The state and tone of a job whose condition may well stay unmet, such as `job/load=Failed`."""


def results_of(origins: Mapping[str, Origin], job_of: Callable[[str], str]) -> States:
    """Return the state that the newest pod of each Job gives its box. A box with a live pod is left out."""
    job_pods = [(job_of(pod), origin) for pod, origin in origins.items() if origin.kind == "Job"]
    newest_pods = dict(sorted(job_pods, key=lambda job_pod: job_pod[1].created_ms))
    live_jobs = {job for job, origin in job_pods if origin.is_live}
    return {
        job: _state_of(origin) for job, origin in newest_pods.items() if origin.result.state and job not in live_jobs
    }


def _state_of(origin: Origin) -> tuple[str, str]:
    if not origin.result.is_bad:
        return ENDED
    if origin.result.reason == pod_annotations.SUPERSEDED:
        return SUPERSEDED
    unmet_waits = [wait for wait in origin.waited if not wait.is_met]
    was_deleted_first = origin.gone_ms and not origin.ended_ms  # a deletion leaves waits unmet too
    if was_deleted_first or not unmet_waits:
        return origin.result.state, "failed"
    return _NOT_NEEDED if any(wait.may_stay_unmet for wait in unmet_waits) else UPSTREAM_FAILED


def victims_of(causes: Iterable[Cause], job_of: Callable[[str], str]) -> States:
    """Return the states of the jobs that `koncli explain` lists as failed because of another cause."""
    states: States = {}
    for cause in causes:
        for victim in cause.blocks:
            if victim.failed:
                states[job_of(victim.pod)] = SUPERSEDED if victim.is_superseded else UPSTREAM_FAILED
    return states


def with_results(states: States, results: States) -> States:
    """Return the states that past events give, corrected by the results of pods."""
    corrected = dict(states)
    for job, result in results.items():
        _, tone = states.get(job, ("", ""))
        # Keep the words that say more than the result, such as `arrived` or `lease expired`.
        says_more = tone in {"failed", "superseded"} or (tone == "arrived" and result == ENDED)
        if not says_more:
            corrected[job] = result
    return corrected


def excused(states: States, results: States, uses: Iterable[Use]) -> States:
    """Return the states with the tone `failed` only on boxes whose failure is their own.

    To a pod that waits for `load`, that Job has failed, even if `load` has only timed out in its wait for `extract`.
    """
    excuses = {job: result for job, result in results.items() if result in {UPSTREAM_FAILED, SUPERSEDED, _NOT_NEEDED}}
    corrected = states | {job: excuse for job, excuse in excuses.items() if _tone(states, job) == "failed"}

    # A selector or an Indexed Job has failed through its members.
    member_tones: dict[str, set[str]] = {}
    for use in uses:
        if use.how == "belongs":
            member_tones.setdefault(use.object, set()).add(_tone(corrected, use.actor))
    for group, tones in member_tones.items():
        if _tone(states, group) == "failed" and "upstream" in tones and "failed" not in tones:
            corrected[group] = UPSTREAM_FAILED
    return corrected


def _tone(states: States, box: str) -> str:
    _, tone = states.get(box, ("", ""))
    return tone.lower()  # a local run gives its ended Jobs their phases as tones, such as `Failed`
