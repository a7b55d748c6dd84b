"""Random small pipelines of annotations: the answers of `koncli check`, and what `koncli local run` then does.

`python -m tests.local.pipelines 200` compares so many. Several run at the same time, each with names of its own.
"""

import json
import math
import random
import sys
import tempfile
import threading
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from signal import SIGTERM
from typing import TYPE_CHECKING, Any

from koncli.commands.check import examine
from konductor_core.check.documents import Document
from tests.local.running import Local, deployment, job, konductor

if TYPE_CHECKING:
    from tests.local.running import Manifest

LONGEST = "5m"
"""Time after which pipelines are ended that should finish."""

Annotations = dict[str, str]
Pipelines = dict[int, list["Manifest"]]


@dataclass
class Maker:
    """Makes one pipeline: Jobs, sometimes a Deployment, and their objects. About half of them cannot finish."""

    seed: int
    pick: random.Random = field(init=False)
    barriers: list[str] = field(init=False)
    arriving: Counter[str] = field(default_factory=Counter)
    """The arrivals that the Jobs bring to each barrier."""

    def __post_init__(self) -> None:
        self.pick = random.Random(self.seed)
        self.barriers = [self.name(each) for each in "abc"[: self.pick.choice([1, 2, 2, 3])]]

    def name(self, word: str) -> str:
        return f"p{self.seed}-{word}"

    def documents(self) -> list[Manifest]:
        """Return the manifests."""
        count = self.pick.choice([2, 3, 3, 4])
        made = [self._job(number) for number in range(count)]
        made += [self._job(count, barrier) for barrier in self.barriers if not self.arriving[barrier]][:1]
        if self.pick.random() < 0.3:
            made.append(self._deployment())
        made += [
            konductor(
                "Barrier", barrier, expected=max(1, self.arriving[barrier] + self.pick.choice([0, 0, 0, 0, -1, 1]))
            )
            for barrier in self.barriers
        ]
        condition = {"type": "Job", "name": self.name(f"job-{self.pick.randrange(count)}")}
        return [
            *made,
            konductor("Semaphore", self.name("slots"), permits=2),
            konductor("Mutex", self.name("lock")),
            konductor("Gate", self.name("gate"), conditions=[condition]),
        ]

    def _job(self, number: int, barrier: str | None = None) -> Manifest:
        """Return a Job; it arrives at `barrier` only, if that is given."""
        pods = self.pick.choice([1, 1, 1, 1, 2, 3])
        spec: dict[str, Any] = {
            "completions": pods,
            "parallelism": self.pick.choice([1, pods, pods]),
            "backoffLimit": 0,
        }
        if self.pick.random() < 0.5:
            spec["completionMode"] = "Indexed"
        # Mostly from earlier to later barriers, so that not everything waits in a circle.
        waits = [each for at, each in enumerate(self.barriers) if self.pick.random() < (0.5 if at < number else 0.15)]
        arrives = [each for each in self.barriers if each not in waits and self.pick.random() < 0.5]
        if barrier is not None:
            waits, arrives = [], [barrier]
        annotations = self._waits(waits) | self._arrives(arrives, waits, pods) | self._acquires()
        if "konductor.io/arrive-on" in annotations:  # an unscheduled pod cannot arrive
            annotations.pop("konductor.io/wait-mode", None)
        return _annotated(job(self.name(f"job-{number}"), "", job=spec, container={"command": ["true"]}), annotations)

    def _waits(self, barriers: list[str]) -> Annotations:
        if not barriers:
            return {"konductor.io/wait-gate": self.name("gate")} if self.pick.random() < 0.1 else {}
        # Unscheduled pods need no process that waits, so that many can run on one machine.
        mode = {"konductor.io/wait-mode": "schedule"} if self.pick.random() < 0.7 else {}
        return {"konductor.io/wait-barrier": ", ".join(barriers), **mode}

    def _arrives(self, barriers: list[str], waits: list[str], pods: int) -> Annotations:
        found = {}
        if self.pick.random() < 0.2:
            found["konductor.io/arrive-on"] = "start"
            barriers = barriers or waits[:1]
        self.arriving.update(dict.fromkeys(barriers, pods))
        return {"konductor.io/arrive-barrier": ", ".join(barriers), **found} if barriers else {}

    def _acquires(self) -> Annotations:
        found = {}
        if self.pick.random() < 0.25:
            found["konductor.io/acquire-semaphore"] = f"{self.name('slots')}={self.pick.choice([1, 1, 2])}"
        if self.pick.random() < 0.2:
            found["konductor.io/acquire-mutex"] = self.name("lock")
        return found

    def _deployment(self) -> Manifest:
        replicas = {"replicas": self.pick.choice([1, 1, 2])}
        command = {"command": ["sleep", "300"]}
        made = deployment(
            self.name("server"), "", deployment=replicas, container=command, terminationGracePeriodSeconds=1
        )
        lock = {"konductor.io/acquire-mutex": self.name("lock")} if self.pick.random() < 0.5 else {}
        return _annotated(made, {"konductor.io/wait-barrier": self.pick.choice(self.barriers), **lock})


def _annotated(workload: Manifest, annotations: Annotations) -> Manifest:
    template = workload["spec"]["template"]
    template["metadata"] = {**template.get("metadata", {}), "annotations": annotations}
    return workload


def answer(documents: list[Manifest]) -> str:
    """Return the answer of `koncli check`."""
    return examine([Document(each, "pipeline", 1) for each in documents]).answer


def finished(local: Local, pipelines: Pipelines, quiet_s: float | None = None) -> dict[int, bool]:
    """Run pipelines side by side, and return which of them have finished.

    The run ends when all have, or after `quiet_s` seconds without a change.
    """
    documents = [each for pipeline in pipelines.values() for each in pipeline]
    if not documents:
        return {}
    running = local.start(*documents, args=("-o", "json", "--timeout", LONGEST))
    last = math.inf  # until the pods start

    def follow() -> None:
        nonlocal last
        assert running.process.stderr is not None
        while line := running.process.stderr.readline():
            if "embedded" in line or last < math.inf:
                last = time.monotonic()

    follower = threading.Thread(target=follow, daemon=True)
    follower.start()
    while running.process.poll() is None and (quiet_s is None or time.monotonic() < last + quiet_s):
        follower.join(0.1)
    if running.process.poll() is None:
        running.signal(SIGTERM)
    outcome = json.loads(running.output())
    ended = {each["name"]: each["phase"] == "Complete" for each in outcome["jobs"]}
    ended |= {each["name"]: each["available"] for each in outcome["deployments"]}
    return {seed: all(done for name, done in ended.items() if name.startswith(f"p{seed}-")) for seed in pipelines}


def disagreements(local: Local, seeds: range, quiet_s: float = 3.0) -> list[str]:
    """Return a line for each pipeline that check calls fine and that does not finish, or the other way round."""
    made = {seed: Maker(seed).documents() for seed in seeds}
    answers = {seed: answer(documents) for seed, documents in made.items()}
    fine, never = ({seed: made[seed] for seed in seeds if answers[seed] == each} for each in ("fine", "never"))
    return [
        *(f"pipeline {seed} is fine, and does not finish" for seed, done in finished(local, fine).items() if not done),
        *(
            f"pipeline {seed} never finishes, and does"
            for seed, done in finished(local, never, quiet_s).items()
            if done
        ),
    ]


def main(count: int, together: int = 20) -> int:
    """Compare `count` pipelines and print where check and run disagree; return the number of these."""
    wrong = 0
    for first in range(0, count, together):
        seeds = range(first, min(first + together, count))
        with tempfile.TemporaryDirectory() as folder:
            found = disagreements(Local(Path(folder)), seeds, quiet_s=8.0)
        wrong += len(found)
        sys.stdout.write("\n".join([*found, f"{seeds.stop} compared, {wrong} disagree\n"]))
        sys.stdout.flush()
    return wrong


if __name__ == "__main__":
    sys.exit(bool(main(int(sys.argv[1]))))
