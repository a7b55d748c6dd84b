"""Generates pipelines in which each Job waits for the one before it, and judges what the tools say of them."""

import random
import re
from datetime import UTC, datetime, timedelta
from enum import Enum
from itertools import pairwise
from typing import NamedTuple

from konductor_core.rules.schedules import SCHEDULED

STAGES = ("extract", "clean", "transform", "load", "report")
TONIGHT = datetime(2026, 12, 14, 23, 30, tzinfo=UTC)
EXIT_CODE = 9
FLAKY_INDEX, OTHER_INDEX = 0, 1
"""The indexes of an Indexed stage. The flaky one fails once. The other fails for good if the stage is broken."""
FLAKY_EXIT_CODE = 11
UNRELATED = "backup"
"""The name of a Job that takes no part in a chain, and of the semaphore that it holds for longer."""


class Link(Enum):
    """How a stage waits for the one before it."""

    NAME = "name"
    SELECTOR = "selector"
    BARRIER = "barrier"
    WAIT_FOR_BARRIER = "wait-for barrier"
    WAITGROUP = "waitgroup"
    GATE_ON_JOB = "gate on job"
    GATE_ON_BARRIER = "gate on barrier"

    @property
    def is_wait_for(self):
        return self in {Link.NAME, Link.SELECTOR, Link.WAIT_FOR_BARRIER}

    @property
    def has_barrier(self):
        return self in {Link.BARRIER, Link.WAIT_FOR_BARRIER, Link.GATE_ON_BARRIER}

    @property
    def is_counted(self):
        """True if the stage before the link arrives at a barrier or wait group."""
        return self.has_barrier or self is Link.WAITGROUP


class Chain(NamedTuple):
    links: tuple[Link, ...]
    timeouts: tuple[int, ...]
    """For each link, the seconds after which the waiting stage gives up."""
    broken: str = ""
    """The stage whose program fails."""
    has_run: bool = False
    has_cron_jobs: bool = False
    wait_mode: str = "init"
    tries: int = 1
    """The number of pods after whose failure a Job gives up."""
    on_failure: str = "Wait"
    """The `onFailure` of the barriers and wait groups."""
    latch_timeout: int = 0
    """The `timeout` of the barriers and gates in seconds, or 0. It passes after the failure, and before `timeouts`."""
    adds_late: bool = False
    """True if a wait group gets its member from the stage before that member, and so is idle until then."""
    days_ago: int = 0
    """Which night of the pipeline this is. The nights share their CronJobs, and their keyed resources."""
    indexed: str = ""
    """The stage that is an Indexed Job. Each of its two indexes has two tries."""
    selects_by_owner: bool = False
    """True if CronJobs with a run select the Jobs before them by `cronjob/NAME`, and not by label."""
    calls_koncli: bool = False
    """True if the stages arrive by a koncli command at the end of their scripts, and not by annotation."""

    @classmethod
    def random(cls, seed):
        choose = random.Random(seed)
        links = tuple(choose.choices(list(Link), k=choose.randint(2, 4)))
        chain = cls(
            links,
            timeouts=tuple(choose.sample(range(300, 500, 50), len(links))),
            broken=choose.choice(["", *STAGES[: len(links) + 1]]),
            has_run=choose.random() < 0.5,
            has_cron_jobs=choose.random() < 0.5,
            wait_mode=choose.choice(["init", "schedule"]),
            tries=choose.choice([1, 2]),
            on_failure=choose.choice(["Wait", "Wait", "Fail"]),
            latch_timeout=choose.choice([0, 0, 280]),
            adds_late=choose.random() < 0.5,
        )
        chain = chain._replace(selects_by_owner=seed % 2 == 0)
        is_indexed = choose.random() < 0.5
        return chain._replace(indexed=chain.broken or choose.choice(chain.stages)) if is_indexed else chain

    @property
    def stages(self):
        return STAGES[: len(self.links) + 1]

    @property
    def scheduled(self):
        return TONIGHT - timedelta(days=self.days_ago)

    @property
    def run(self):
        return self.scheduled.date().isoformat()

    def size(self, stage):
        """Return the number of a stage's participants."""
        return 2 if stage == self.indexed else 1

    def culprit(self):
        """Return the prefix of the names of the pods that fail for good."""
        job = self.job_name(self.broken)
        return f"{job}-{OTHER_INDEX}" if self.broken == self.indexed else job

    def script(self, stage, is_first_try):
        """Return a stage's shell script. The command `is_first_try` succeeds only in the first pod of an index."""
        work = f'[ -n "$FIXED" ] || {{ echo broken; exit {EXIT_CODE}; }}' if stage == self.broken else "true"
        if stage != self.indexed:
            return work
        flaky_work = f"if {is_first_try}; then echo flaky; exit {FLAKY_EXIT_CODE}; fi"
        return f"if [ $JOB_COMPLETION_INDEX = {FLAKY_INDEX} ]; then {flaky_work}; else {work}; fi"

    def job_name(self, stage):
        if self.has_cron_jobs:
            return f"{stage}-{int(self.scheduled.timestamp()) // 60}"
        return f"{stage}-{self.scheduled:%a}".lower()

    def resources(self):
        """Return the manifests of the barriers, wait groups and gates. Each is named after the stage before it."""
        specs = []
        timeout = {"timeout": f"{self.latch_timeout}s"} if self.latch_timeout else {}
        for stage, link in zip(self.stages, self.links, strict=False):
            if link.has_barrier:
                specs.append(
                    ("Barrier", stage, {"expected": self.size(stage), "onFailure": self.on_failure, **timeout})
                )
            if link is Link.WAITGROUP:
                specs.append(("WaitGroup", stage, {"onFailure": self.on_failure}))
            elif link is Link.GATE_ON_JOB:
                job = self.job_name(stage)
                specs.append(("Gate", job, {"conditions": [{"type": "Job", "name": job}], **timeout}))
            elif link is Link.GATE_ON_BARRIER:
                specs.append(("Gate", stage, {"conditions": [{"type": "Barrier", "name": stage}], **timeout}))
        keyed = {"keyed": self.has_run}
        return [
            {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec | keyed}
            for kind, name, spec in specs
        ]

    def waitgroups(self):
        """Return each wait group or key, its size, and the Job that adds the members; "" if the user does at first."""
        waitgroups = []
        for number, link in enumerate(self.links):
            if link is Link.WAITGROUP:
                name = self.stages[number] + (f"/{self.run}" if self.has_run else "")
                adder = self.job_name(self.stages[number - 1]) if self.adds_late and number else ""
                waitgroups.append((name, self.size(self.stages[number]), adder))
        return waitgroups

    def job(self, stage, pod_spec, cron_job_uid=""):
        """Return the manifest of a stage's Job, as the user or the stage's CronJob creates it."""
        number = self.stages.index(stage)
        run = "$(scheduled:%Y-%m-%d)" if self.has_cron_jobs else self.run
        annotations = {"run": run} if self.has_run else {}
        spec = {"backoffLimit": self.tries - 1}
        if stage == self.indexed:
            spec = {"completionMode": "Indexed", "completions": 2, "parallelism": 2, "backoffLimitPerIndex": 1}
        if number:
            annotations |= self._wait(number - 1)
            # Behind its scheduling gate, only the pod of a CronJob fails at its `wait-timeout`.
            is_gated = self.links[number - 1].is_wait_for or self.wait_mode == "schedule"
            if is_gated and not self.has_cron_jobs:
                spec["activeDeadlineSeconds"] = self.timeouts[number - 1]
            else:
                annotations["wait-timeout"] = f"{self.timeouts[number - 1]}s"
        for link in self.links[number : number + 1]:
            if self.calls_koncli and link.is_counted:
                done = f"waitgroup done {stage} $KONDUCTOR_ARRIVAL_ID"
                call = f"barrier arrive {stage}" if link.has_barrier else done
                (container,) = pod_spec["containers"]
                pod_spec = pod_spec | {"containers": [container | {"command": ["sh", "-c", f"work; koncli {call}"]}]}
                annotations["connect"] = container["name"]
            elif link.has_barrier:
                annotations["arrive-barrier"] = stage
            elif link is Link.WAITGROUP:
                annotations["done-waitgroup"] = stage

        metadata = {"name": self.job_name(stage), "labels": {"stage": stage}}
        if self.has_cron_jobs:
            owner = {"apiVersion": "batch/v1", "kind": "CronJob", "name": stage, "uid": cron_job_uid}
            metadata["annotations"] = {SCHEDULED: f"{self.scheduled:%Y-%m-%dT%H:%M:%SZ}"}
            metadata["ownerReferences"] = [owner | {"controller": True}]
        pod_metadata = {"annotations": {f"konductor.io/{name}": value for name, value in annotations.items()}}
        spec["template"] = {"metadata": pod_metadata, "spec": pod_spec}
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}

    def cron_job(self, stage, pod_spec):
        """Return the manifest of a stage's CronJob. It is suspended, since the tests create its Jobs."""
        job = self.job(stage, pod_spec)
        template = {"metadata": {"labels": job["metadata"]["labels"]}, "spec": job["spec"]}
        spec = {"schedule": "30 23 * * *", "timeZone": "Etc/UTC", "suspend": True, "jobTemplate": template}
        return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": stage}, "spec": spec}

    def _wait(self, number):
        stage, mode = self.stages[number], {"wait-mode": self.wait_mode}
        selector = f"job[stage={stage}]" + ("" if self.has_cron_jobs else ":1")
        if self.has_cron_jobs and self.has_run and self.selects_by_owner:
            selector = f"cronjob/{stage}"
        return {
            Link.NAME: {"wait-for": f"job/{self.job_name(stage)}"},
            Link.SELECTOR: {"wait-for": selector},
            Link.BARRIER: {"wait-barrier": stage, **mode},
            Link.WAIT_FOR_BARRIER: {"wait-for": f"barrier/{stage}"},
            Link.WAITGROUP: {"wait-waitgroup": stage, **mode},
            Link.GATE_ON_JOB: {"wait-gate": self.job_name(stage), **mode},
            Link.GATE_ON_BARRIER: {"wait-gate": stage, **mode},
        }[self.links[number]]

    def early_starts(self, starts):
        """Return the stages whose program has started before the stage before them had done all its work.

        `starts` has for each start the Job's name, and how many programs of each Job had succeeded by then.
        """
        return [
            stage
            for before, stage in pairwise(self.stages)
            for job, successes in starts
            if job == self.job_name(stage) and successes[self.job_name(before)] < self.size(before)
        ]

    def culprit_complaints(self, causes):
        """Return what is wrong with the culprit of a chain whose broken stage has failed, and has stages behind it.

        `causes` are as in the JSON of `koncli explain`.
        """
        if len(causes) != 1:
            return [f"the causes are {[cause['text'] for cause in causes]}"]
        (cause,) = causes
        later_stages = self.stages[self.stages.index(self.broken) + 1 :]
        victims = set(later_stages if self.has_cron_jobs else map(self.job_name, later_stages))
        flaky_index = rf"{self.job_name(self.broken)}-{FLAKY_INDEX}\b|index(es)? {FLAKY_INDEX}|code {FLAKY_EXIT_CODE}"
        checks = {
            f"the cause is {cause['text']}": _stages_in(cause["text"]) == {self.broken} and cause["needsAction"],
            f"the cause {cause['text']} lacks the run": self.run in cause["text"] or not self.has_run,
            f"the cause {cause['text']} has the flaky index": not re.search(flaky_index, cause["text"]),
            f"it blocks {cause['blocks']}": {victim["name"] for victim in cause["blocks"]} == victims,
        }
        return [complaint for complaint, is_right in checks.items() if not is_right]

    def complaints(self, causes, first_pod):
        """Return the `culprit_complaints`, or else what is wrong with the remedies on a cluster.

        `first_pod` is the first pod of the `culprit`.
        """
        if complaints := self.culprit_complaints(causes):
            return complaints
        (cause,) = causes
        job = self.job_name(self.broken)
        logs = [remedy.get("command", "") for remedy in cause["remedies"] if remedy["type"] == "logs"]
        repairs = [remedy for remedy in cause["remedies"] if remedy["type"] == "repair"]
        repair_commands = [remedy["command"] for remedy in repairs if "command" in remedy]
        checks = {
            f"the logs are {logs}": len(logs) == 1 and f"logs pod/{first_pod} -c main" in logs[0],
            f"the first repair is {repairs[:1]}": repairs and _stages_in(repairs[0]["text"]) == {self.broken},
            f"the repairs run {repair_commands}": len(repair_commands) == 1
            and re.match(rf"koncli rerun (job/{job}|--run {self.run}) ", repair_commands[0]),
            # A CronJob's Job cannot be replaced by a corrected one, and its rerun takes the CronJob's template.
            f"a CronJob's repairs are {repairs}": not (self.has_cron_jobs and "replace" in str(repairs)),
        }
        return [complaint for complaint, is_right in checks.items() if not is_right]

    def graph_complaints(self, page):
        """Return what is wrong with the Jobs that the web UI's pipeline page draws as failed, after the failure."""
        boxes = set(re.findall(r'class="box job [fF]ailed"><title>([^:]+):', page))
        # An Indexed Job has a box for each index, and one for itself if a condition names it.
        is_right = boxes and boxes <= {self.culprit(), self.job_name(self.broken)}
        return [] if is_right else [f"the failed boxes are {boxes}"]

    def path_complaints(self, page):
        """Return what is wrong with the critical path on the web UI's pipeline page, after success or failure."""
        table = "".join(re.findall(r'(?s)<table class="decisive">.*?</table>', page))
        steps = [" ".join(re.sub(r"<[^>]+>", " ", row).split()) for row in re.findall(r'<th scope="row">.*', table)]
        failed_jobs = re.findall(r'<p class="failure">.*?<strong>(.*?)</strong>', page)
        # Any of the stages behind a failure may be the last to give up.
        waiting_stages = self.stages[self.stages.index(self.broken) + 1 :] if self.broken else ()
        last_jobs = tuple(map(self.job_name, waiting_stages or self.stages[-1:]))
        checks = {
            f"the failed Jobs are {failed_jobs}": failed_jobs == ([self.job_name(self.broken)] if self.broken else []),
            "it has the unrelated Job": not any(step.startswith(UNRELATED) for step in steps),
            "it does not end at the last Job": steps and steps[0].startswith(last_jobs),
        }
        if self.broken:
            # A Job without annotations has no known pods, and stands for them.
            failure = rf"({self.culprit()}\S* .*|{self.job_name(self.broken)} )failed \(.*code {EXIT_CODE}\b"
            checks["it lacks the failure"] = any(re.match(failure, step) for step in steps)
        return [f"{complaint}: {steps}" for complaint, is_right in checks.items() if not is_right]

    def unrelated(self, pod_spec):
        """Return the manifests of a semaphore, and of a Job of the same run that only holds it."""
        annotations = {"konductor.io/acquire-semaphore": UNRELATED}
        if self.has_run:
            annotations["konductor.io/run"] = self.run
        template = {"metadata": {"annotations": annotations}, "spec": pod_spec}
        metadata = {"name": UNRELATED}
        return [
            {"apiVersion": "konductor.io/v1", "kind": "Semaphore", "metadata": metadata, "spec": {"permits": 1}},
            {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {"template": template}},
        ]


ON_CLUSTER = {
    "night of CronJobs": Chain(
        (Link.SELECTOR, Link.BARRIER, Link.SELECTOR, Link.BARRIER),
        (300, 350, 400, 450),
        "extract",
        has_run=True,
        has_cron_jobs=True,
        indexed="extract",
        selects_by_owner=True,
    ),
    "Jobs with deadlines": Chain(
        (Link.NAME, Link.WAITGROUP, Link.GATE_ON_JOB, Link.NAME),
        (450, 400, 350, 300),
        "extract",
        tries=2,
        indexed="extract",
    ),
    "keyed latches": Chain(
        (Link.WAIT_FOR_BARRIER, Link.GATE_ON_BARRIER, Link.WAIT_FOR_BARRIER),
        (450, 400, 300),
        "clean",
        has_run=True,
        wait_mode="schedule",
    ),
}
"""The chains that a real cluster plays too. Together they have each link."""


def _of_link(link, seed, *, is_broken):
    """Return a random chain that ends with a link, or begins with it behind an Indexed stage that is broken."""
    chain = Chain.random(seed)._replace(timeouts=(300, 350))
    if is_broken:
        return chain._replace(links=(link, chain.links[0]), broken=STAGES[0], indexed=STAGES[0])
    return chain._replace(links=(chain.links[0], link), broken="", indexed=STAGES[seed % 3])


BY_LINK = {
    f"{link.value}, {'broken index' if is_broken else 'last'}": _of_link(link, seed, is_broken=is_broken)
    for seed, link in enumerate(Link)
    for is_broken in (True, False)
}
"""For each link, a chain whose culprit is one index before that link, and one whose last Job waits at that link."""


def _stages_in(text):
    return set(re.findall("|".join(STAGES), text))
