"""Who may start and who must, as docs/wait-for.md says. It imports nothing of Konductor.

A pod *may* start on what has happened. It *must* start on what a controller has surely seen.
"""

from dataclasses import dataclass, field


@dataclass(eq=False)
class Job:
    name: str
    run: str
    state: str = "Running"
    ended_second: int | None = None
    exists: bool = True
    is_seen: bool = False
    is_end_seen: bool = False
    may_count: set = field(default_factory=set)
    must_count: set = field(default_factory=set)
    """The `lineage` of the revisions for which its outcome counts."""


@dataclass(eq=False)
class Revision:
    installation: int
    wait_for: str
    run: str
    image: int
    restart: int
    has_started: bool = False
    was_cut_short: bool = False
    """A pod has met all its conditions, but the pod or the controller was gone before the pod could start."""
    previous: Revision | None = None

    @property
    def template(self):
        return self.installation, self.run, self.image

    @property
    def lineage(self):
        """Revisions share what they have passed if they have one run, or else differ only by a restart."""
        return (self.installation, self.run) if self.run else self.template


def can_start(revision, revisions, jobs, *, must):
    """Tell if the Jobs let a pod of the revision start. `jobs` are all that there have been, the oldest first."""
    started = [other for other in revisions if other.has_started or (other.was_cut_short and not must)]
    is_change = revision.previous and revision.previous.template != revision.template
    if revision in started or (is_change and revision.template in {other.template for other in started}):
        return True
    has_passed = revision.lineage in {other.lineage for other in started}
    for condition in revision.wait_for.split(", "):
        ends = {"Complete", "Failed", "Stopped"} if "=Finished" in condition else {"Complete"}
        is_selector = condition.startswith("job[")
        names = {job.name for job in jobs} if is_selector else {condition.removeprefix("job/").partition("=")[0]}
        counted = 0
        for name in names:
            attempts = [job for job in jobs if job.name == name and (not revision.run or job.run in {revision.run, ""})]
            own = [job for job in attempts if not (is_selector and revision.run and not job.run)]
            if any(job.exists and job.state not in ends for job in own):
                return False
            standing = [job for job in _not_void(attempts, must=must) if job in own and job.state in ends]
            counted += any(job.exists or _counts(job, revision, must=must) for job in standing)
        if counted < int(condition.partition(":")[2] or 1) and not has_passed:
            return False
    return True


def _not_void(attempts, *, must):
    """Yield the newest attempt. One that came and went unseen may fail to void the one before it."""
    for job in reversed(attempts):
        yield job
        if must or job.is_seen:
            return


def _counts(job, revision, *, must):
    if must:
        return job.is_end_seen and revision.lineage in job.must_count
    return revision.lineage in job.may_count
