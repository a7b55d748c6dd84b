"""Generated pipelines of plain Jobs are applied a second time. Each second run is refused, or keeps its order."""

import random
import re
import subprocess
from itertools import product
from typing import NamedTuple

import pytest
import yaml

from tests.deploy.rendering import ROOT
from tests.e2e.cluster import PATIENCE
from tests.e2e.objects import barrier
from tests.e2e.pods import annotated, job
from tests.support.servers import until

SEED = 1
SHAPES = [{}, {"completions": 2, "parallelism": 2}, {"completions": 2, "parallelism": 2, "completionMode": "Indexed"}]


class Pipeline(NamedTuple):
    """`extract` works until the test opens a barrier, and ignores SIGTERM. `load` waits for it."""

    link: str
    is_finished: bool
    """False if the Jobs of the first run are deleted while `extract` works."""
    clean_up: str
    shape: dict

    @property
    def kind(self):
        return "gate" if self.link == "gate" else "barrier"

    def latch(self):
        if self.link != "gate":
            return barrier("extracted", expected=self.shape.get("completions", 1))
        return barrier("extracted") | {"kind": "Gate", "spec": {"conditions": [{"type": "Job", "name": "extract"}]}}

    def jobs(self, run):
        work = f"echo working; koncli barrier wait go-{run}"
        if self.link == "koncli":
            extract = annotated("extract", f"{work}; koncli barrier arrive extracted")
            load = annotated("load", "koncli barrier wait extracted")
        else:
            extract = annotated("extract", work, **({"arrive_barrier": "extracted"} if self.link != "gate" else {}))
            load = annotated("load", "true", **{f"wait_{self.kind}": "extracted"})
        extract["spec"]["terminationGracePeriodSeconds"] = 200
        load["spec"]["terminationGracePeriodSeconds"] = 1
        return [job("extract", extract, **self.shape), job("load", load)]


def pipelines():
    chance = random.Random(SEED)
    clean_ups = ("nothing", "reset", "recreate")
    for link, is_finished, clean_up in product(("annotation", "koncli", "gate"), (True, False), clean_ups):
        if is_finished or link == "koncli":  # only a command arrives from a pod that is being deleted
            pipeline = Pipeline(link, is_finished, clean_up, chance.choice(SHAPES))
            yield pytest.param(pipeline, chance.random(), id=f"{link}-{is_finished}-{clean_up}")


def koncli(namespace, *arguments):
    subprocess.run(["koncli", "-n", namespace.name, *arguments], check=True, capture_output=True)


def pods_of_extract(namespace):
    return set(namespace("get", "pods", "-l", "job-name=extract", "-o", "name").split())


def await_work(namespace, pipeline, old_pods=frozenset()):
    def working():
        logs = [namespace("logs", pod, check=False) for pod in pods_of_extract(namespace) - old_pods]
        return sum("working" in log for log in logs) == pipeline.shape.get("completions", 1)

    until(working, "extract works", timeout=PATIENCE, interval=0.5)


@pytest.mark.parametrize("pipeline, order_seed", list(pipelines()))
def test_a_second_run_is_refused_or_right(namespace, pipeline, order_seed):
    latch = f"{pipeline.kind}/extracted"
    namespace.apply(barrier("go-1", expected=1), barrier("go-2", expected=1), pipeline.latch(), *pipeline.jobs(1))
    await_work(namespace, pipeline)
    if pipeline.is_finished:
        koncli(namespace, "barrier", "arrive", "go-1")
        namespace.until_status("job/load", {"succeeded": 1})
        namespace.until_status(latch, {"phase": "Open"})
    old_pods = pods_of_extract(namespace)

    namespace("delete", "jobs", "--all")
    if pipeline.clean_up == "reset":
        koncli(namespace, pipeline.kind, "reset", "extracted")
    elif pipeline.clean_up == "recreate":
        namespace("delete", latch)
    manifests = [pipeline.latch(), *pipeline.jobs(2)]
    random.Random(order_seed).shuffle(manifests)
    said = namespace("apply", "-f", "-", given=yaml.safe_dump_all(manifests), check=False)

    is_refused = pipeline.is_finished and pipeline.clean_up == "nothing"
    assert (namespace.there("job/load"), f"koncli {pipeline.kind} reset extracted" in said) == (
        not is_refused,
        is_refused,
    )
    if is_refused:
        return
    await_work(namespace, pipeline, old_pods)
    koncli(namespace, "barrier", "arrive", "go-1")
    until(lambda: not old_pods & pods_of_extract(namespace), "the old pods have ended", timeout=PATIENCE, interval=0.5)
    assert namespace.get(latch)["status"]["phase"] == "Waiting"
    assert not namespace.get("job/load")["status"].get("succeeded")
    koncli(namespace, "barrier", "arrive", "go-2")
    namespace.until_status("job/load", {"succeeded": 1})


@pytest.mark.parametrize("shape", SHAPES, ids=["one", "several", "indexed"])
def test_a_wait_group_is_refused_only_after_its_workers_are_deleted(namespace, shape):
    namespace.apply(barrier("tasks") | {"kind": "WaitGroup", "spec": {}})
    koncli(namespace, "waitgroup", "add", "tasks", "--count", str(shape.get("completions", 1)))
    namespace.apply(job("work", annotated("work", "true", done_waitgroup="tasks"), **shape))
    namespace.until_status("waitgroup/tasks", {"phase": "Done"})
    merge = yaml.safe_dump(job("merge", annotated("merge", "true", wait_waitgroup="tasks")))
    assert "created" in namespace("create", "--dry-run=server", "-f", "-", given=merge)
    namespace("delete", "jobs", "--all")
    assert "whose work was deleted" in namespace("create", "-f", "-", given=merge, check=False)


def manifests_with_barriers():
    """Yield the manifests of each page of the manual, and of each example, that has a Barrier."""
    texts = {
        page: re.findall(r"(?ms)^```yaml[^\n]*\n(.*?)^```", page.read_text()) for page in ROOT.glob("docs/**/*.md")
    }
    for folder in ROOT.glob("examples/*/"):
        texts[folder] = [file.read_text() for file in folder.glob("*.yaml")]
    for source, blocks in sorted(texts.items()):
        whole = [block for block in blocks if "apiVersion" in block and "{{" not in block]
        documents = [
            document for block in whole for document in yaml.safe_load_all(block) if isinstance(document, dict)
        ]
        if any(document.get("kind") == "Barrier" for document in documents):
            yield pytest.param(documents, id=str(source.relative_to(ROOT)))


@pytest.mark.parametrize("documents", list(manifests_with_barriers()))
def test_the_workloads_of_the_manual_are_admitted_beside_their_barriers(namespace, documents):
    for document in documents:
        document.get("metadata", {}).pop("namespace", None)
    for document in documents:
        if document["kind"] == "Barrier":
            namespace.apply(document)
    for document in documents:
        if document["kind"] in {"Job", "CronJob"}:
            assert "created" in namespace("create", "--dry-run=server", "-f", "-", given=yaml.safe_dump(document))
