"""Findings of `koncli check`: each names the place of what can never finish, and the rest is left alone."""

import cProfile
import json
from typing import TYPE_CHECKING

import pytest

from koncli.commands.check import examine
from konductor_core.check.check import check
from konductor_core.check.documents import split_documents
from konductor_core.check.reader import read_pipeline
from tests.core.check.manifests import FOLDERS, example

if TYPE_CHECKING:
    from konductor_core.check.check import CheckReport


@pytest.mark.parametrize("folder", FOLDERS)
def test_nothing_is_found_in_the_examples(folder: str) -> None:
    report = example(folder)
    assert report.findings == ()
    assert report.answer != "never"
    assert not [warning for warning in report.warnings if "init container" in warning]


ETL, BATCHES, SHOP, RELEASE = "etl-pipeline", "batch-processing", "database-migrations", "gated-deployment"
LEADER, WORDS, INDEX = "leader-election", "map-reduce", "shared-index"


@pytest.mark.parametrize(
    "folder,file,old,new,place,text",
    [
        (
            ETL,
            "barriers.yaml",
            "expected: 5",
            "expected: 7",
            "barriers.yaml:10",
            "expects 7 arrivals, and 5 can arrive",
        ),
        (
            ETL,
            "barriers.yaml",
            "expected: 3",
            "expected: 4",
            "barriers.yaml:21",
            "expects 4 arrivals, and 3 can arrive",
        ),
        (
            ETL,
            "transform-jobs.yaml",
            "- extract-complete",
            "- extracts",
            "transform-jobs.yaml:25",
            "barrier/extracts, which",
        ),
        (
            ETL,
            "transform-jobs.yaml",
            "Seconds: 10800",
            "Seconds: 60",
            "transform-jobs.yaml:10",
            "may wait 2h for barrier",
        ),
        (
            ETL,
            "load-jobs.yaml",
            "- --wait",
            "- --permits=3",
            "load-jobs.yaml:33",
            "asks for 3 permits of semaphore/load",
        ),
        *(
            (f"{ETL}/annotated", *each)
            for each in [
                (
                    "barriers.yaml",
                    "expected: 5",
                    "expected: 7",
                    "barriers.yaml:10",
                    "and 5 can arrive: job/extract-cust",
                ),
                ("barriers.yaml", "permits: 2", "permits: 0", "load-jobs.yaml:21", "is paused: it has no permits"),
                ("extract-jobs.yaml", "er: extract-complete", "er: extract", "barriers.yaml:10", "and 4 can arrive"),
                (
                    "extract-jobs.yaml",
                    "er: extract-complete",
                    "er: extract",
                    "extract-jobs.yaml:19",
                    "arrives at barrier/extract",
                ),
                (
                    "transform-jobs.yaml",
                    "er: extract-complete",
                    "er: extract",
                    "transform-jobs.yaml:18",
                    "waits for barrier/ext",
                ),
                ("transform-jobs.yaml", "Seconds: 10800", "Seconds: 60", "transform-jobs.yaml:10", "ends it after 1m"),
                ("load-jobs.yaml", "concurrency", "concurrency=3", "load-jobs.yaml:21", "asks for 3 permits"),
                (
                    "load-jobs.yaml",
                    "concurrency",
                    "concurency",
                    "load-jobs.yaml:21",
                    "did you mean semaphore/load-concurrency?",
                ),
                (
                    "extract-jobs.yaml",
                    "konductor.io/arrive-barrier",
                    "konductor.io/wait-barrier: transform-complete\n        konductor.io/arrive-barrier",
                    "extract-jobs.yaml:19",
                    "which waits for barrier/extract-complete, which waits for job/extract-customers",
                ),
            ]
        ),
        (BATCHES, "objects.yaml", "expected: 20", "expected: 21", "objects.yaml:17", "and 20 can arrive"),
        (BATCHES, "batch-jobs.yaml", "warehouse-connections", "warehouse-connections=5", "batch-jobs.yaml:16", "has 4"),
        (
            BATCHES,
            "summary-job.yaml",
            "batches-done",
            "batch-done",
            "summary-job.yaml:13",
            "mean barrier/batches-done?",
        ),
        (SHOP, "shop.yaml", "schema-v3", "schema-v4", "shop.yaml:19", "did you mean once/schema-v3?"),
        (
            f"{SHOP}/annotated",
            "objects.yaml",
            "expected: 2\n  quorum: 1",
            "expected: 3",
            "objects.yaml:16",
            "and 2 can arrive",
        ),
        (
            f"{SHOP}/annotated",
            "shop.yaml",
            "er: schema-v3",
            "er: schema-v3\n        konductor.io/acquire-mutex: schema",
            "shop.yaml:15",
            "3 pods of deployment/shop hold mutex/schema as long as they run",
        ),
        (RELEASE, "objects.yaml", "name: migrate", "name: migration", "objects.yaml:12", "did you mean job/migrate?"),
        (
            RELEASE,
            "objects.yaml",
            "name: caches-warm",
            "name: caches",
            "objects.yaml:15",
            "waits for barrier/caches, which",
        ),
        (RELEASE, "objects.yaml", "expected: 2", "expected: 3", "objects.yaml:24", "and 2 can arrive: job/warm (2)"),
        (
            f"{RELEASE}/annotated",
            "prepare-jobs.yaml",
            "er: caches-warm",
            "er: caches-warm\n        konductor.io/wait-gate: release",
            "prepare-jobs.yaml:39",
            "job/warm waits for gate/release, which waits for barrier/caches-warm, which waits for job/warm",
        ),
        (
            f"{RELEASE}/annotated",
            "prepare-jobs.yaml",
            "arrive-b",
            "arives-b",
            "prepare-jobs.yaml:38",
            "is unknown: did you mean",
        ),
        (
            f"{LEADER}/annotated",
            "scheduler.yaml",
            "able: 3",
            "able: 1",
            "scheduler.yaml:19",
            "2 pods of deployment/scheduler",
        ),
        (
            f"{LEADER}/annotated",
            "scheduler.yaml",
            "able: 3",
            "able: 2",
            "scheduler.yaml:19",
            "until new ones are ready: set maxUnavailable to 3",
        ),
        (
            f"{LEADER}/annotated",
            "scheduler.yaml",
            "lease: s",
            "lease: the-s",
            "scheduler.yaml:19",
            "did you mean lease/s",
        ),
        (
            WORDS,
            "objects.yaml",
            "expected: 1",
            "expected: 2",
            "objects.yaml:9",
            "barrier/split expects 2 arrivals, and 1",
        ),
        (
            WORDS,
            "reduce-jobs.yaml",
            "wait, chunks",
            "wait, chunk",
            "reduce-jobs.yaml:21",
            "did you mean waitgroup/chunks?",
        ),
        (
            f"{WORDS}/annotated",
            "reduce-jobs.yaml",
            "group: chunks",
            "group: parts",
            "reduce-jobs.yaml:17",
            "waitgroup/parts, which",
        ),
        (INDEX, "jobs.yaml", "disk=2", "disk=3", "jobs.yaml:19", "asks for 3 permits of semaphore/disk, which has 2"),
        (f"{INDEX}/annotated", "objects.yaml", "permits: 2", "permits: 1", "jobs.yaml:17", "asks for 2 permits"),
        (f"{INDEX}/annotated", "jobs.yaml", "index=write", "indx=write", "jobs.yaml:16", "did you mean rwmutex/index?"),
    ],
)
def test_a_mistake_in_an_example_is_found_at_its_place(  # noqa: PLR0917
    folder: str, file: str, old: str, new: str, place: str, text: str
) -> None:
    found = [str(each) for each in example(folder, file, old, new).findings]
    assert any(each.startswith(f"{place}: ") and text in each for each in found), found


def workload(kind: str, name: str, annotations: str, pod: str, *, spec: str = "", labels: str = "") -> str:
    """Return a workload as one line of YAML."""
    template = f"{{metadata: {{labels: {{{labels}}}, annotations: {{{annotations}}}}}, spec: {{{pod}}}}}"
    return f"{{apiVersion: {kind}, metadata: {{name: {name}}}, spec: {{{spec}template: {template}}}}}"


def job(name: str, annotations: str = "", command: str = "[echo]", *, spec: str = "", init: str = "") -> str:
    """Return a Job of one container, and of an init container if that has a command."""
    first = f"initContainers: [{{name: i, command: {init}}}], " if init else ""
    pod = f"restartPolicy: Never, {first}containers: [{{name: a, command: {command}}}]"
    return workload("batch/v1, kind: Job", name, annotations, pod, spec=spec)


def server(name: str, annotations: str) -> str:
    """Return a Deployment whose updates end the old pods first."""
    selector = f"strategy: {{type: Recreate}}, selector: {{matchLabels: {{app: {name}}}}}, "
    pod = "containers: [{name: a, command: [sleep, inf]}]"
    return workload("apps/v1, kind: Deployment", name, annotations, pod, spec=selector, labels=f"app: {name}")


def thing(kind: str, name: str, spec: str = "") -> str:
    return f"{{apiVersion: konductor.io/v1, kind: {kind}, metadata: {{name: {name}}}, spec: {{{spec}}}}}"


def jobs(name: str, annotations: str, replicas: int) -> str:
    """Return a JobSet with so many Jobs of one kind."""
    made = job("x", annotations).partition("spec: ")[2].removesuffix("}")
    replicated = f"replicatedJobs: [{{name: w, replicas: {replicas}, template: {{spec: {made}}}}}]"
    return f"{{apiVersion: jobset.x-k8s.io/v1alpha2, kind: JobSet, metadata: {{name: {name}}}, spec: {{{replicated}}}}}"


def checked(*documents: str) -> CheckReport:
    return examine(split_documents("\n---\n".join(documents), "all.yaml"))


DB, A = thing("Mutex", "db"), thing("Barrier", "a", "expected: 1")
CALLS = "konductor.io/acquire-semaphore: api"
LOCKED, WAITS, ARRIVES = (
    "konductor.io/acquire-mutex: db",
    "konductor.io/wait-barrier: a",
    "konductor.io/arrive-barrier: a",
)


@pytest.mark.parametrize(
    "documents,answer,text",
    [
        ([DB, server("app", LOCKED), job("dump", LOCKED)], "unknown", "job/dump needs it, too"),
        (
            [
                DB,
                A,
                server("app", f"{LOCKED}, {ARRIVES}, konductor.io/arrive-on: start"),
                job("dump", f"{WAITS}, {LOCKED}"),
            ],
            "never",
            "deployment/app holds mutex/db as long as it runs, and job/dump needs it after that has started",
        ),
        ([DB, A, server("app", f"{WAITS}, {LOCKED}"), job("dump", f"{LOCKED}, {ARRIVES}")], "fine", ""),
        (
            [thing("Semaphore", "api", "permits: 1, window: 1m"), *(server(name, CALLS) for name in ("app", "web"))],
            "fine",
            "",
        ),
        (
            [thing("Semaphore", "api", "permits: 1, window: 1m"), server("app", f"{CALLS}=2")],
            "never",
            "asks for 2 permits of semaphore/api, which has 1",
        ),
        (
            [DB, server("app", LOCKED), server("web", LOCKED)],
            "never",
            "deployment/app and deployment/web hold mutex/db",
        ),
        (
            [
                thing("Barrier", "a", "expected: 3"),
                job(
                    "meet",
                    f"{WAITS}, {ARRIVES}, konductor.io/arrive-on: start",
                    spec="completions: 3, parallelism: 2, ",
                ),
            ],
            "never",
            "barrier/a expects 3 arrivals, and 2 can arrive before it opens: job/meet waits for it itself",
        ),
        (
            [
                thing("Barrier", "a", "expected: 3"),
                job(
                    "meet",
                    f"{WAITS}, {ARRIVES}, konductor.io/arrive-on: start",
                    spec="completions: 3, parallelism: 3, ",
                ),
            ],
            "fine",
            "",
        ),
        (
            [
                *(DB, thing("Mutex", "log")),
                job("one", init="[koncli, mutex, lock, db]", command="[koncli, mutex, lock, log]"),
                job("two", init="[koncli, mutex, lock, log]", command="[koncli, mutex, lock, db]"),
            ],
            "unknown",
            "acquires mutex/db, then mutex/log, and another workload does so in another order",
        ),
        (
            [
                *(DB, A),
                job("one", init="[koncli, mutex, lock, db]", command="[koncli, barrier, wait, a]"),
                job("two", f"{LOCKED}, {ARRIVES}"),
            ],
            "unknown",
            "job/one holds mutex/db while it waits for barrier/a, for which others need it",
        ),
        (
            [thing("Once", "seed"), job("use", "konductor.io/wait-once: seed")],
            "never",
            "none of these manifests runs it",
        ),
        ([thing("WaitGroup", "w"), job("use", "konductor.io/wait-waitgroup: w")], "never", "adds a member to it"),
        ([thing("Gate", "go"), job("use", "konductor.io/wait-gate: go")], "unknown", ""),
        ([thing("Barrier", "a", "expected: 3"), job("use", WAITS), jobs("set", ARRIVES, 3)], "fine", ""),
        ([thing("Barrier", "a", "expected: 3"), job("use", WAITS), jobs("set", ARRIVES, 2)], "never", "jobset/set (2)"),
        ([A, job("use", WAITS)], "never", "barrier/a expects 1 arrival, and none of these manifests arrives there"),
        ([A, job("use", WAITS), job("make", command="[make-it]")], "unknown", "none of these manifests arrives there"),
        ([A, job("use", WAITS), job("make", command="[make-it, --then=a]")], "unknown", ""),
        (
            [A, job("use", WAITS), job("make", command="[sh, -c, 'test -f x && koncli barrier arrive a']")],
            "unknown",
            "",
        ),
        ([A, job("use", WAITS), job("make", command="[koncli, barrier, arrive, a]")], "fine", ""),
        (
            [
                thing("Barrier", "a", "expected: 2"),
                job("use", WAITS),
                job("make", command="[sh, -c, 'koncli barrier arrive a']"),
            ],
            "never",
            "barrier/a expects 2 arrivals, and 1 can arrive: job/make",
        ),
        (
            [
                thing("Barrier", "a", "expected: 9"),
                job("use", WAITS),
                job("make", command="[sh, -c, 'for i in 1 2; do koncli barrier arrive a part-$i; done']"),
            ],
            "unknown",
            "",
        ),
        (
            [
                job("use", command="[sh, -c, 'koncli barrier create b --expected 1']"),
                job("end", "konductor.io/wait-barrier: b"),
            ],
            "unknown",
            "",
        ),
    ],
)
def test_the_answer_is_never_fine_or_unknown(documents: list[str], answer: str, text: str) -> None:
    report = checked(*documents)
    assert report.answer == answer, report
    assert any(text in str(each) for each in report.findings) if text else not report.findings, report


@pytest.mark.parametrize(
    "script,found",
    [
        ("koncli mutex pause db", True),
        ("koncli mutex pause db --for 5m", False),
        ("koncli mutex pause db; sleep 9; koncli mutex resume db", False),
    ],
)
def test_a_pause_is_found_if_nothing_ends_it(script, found):
    report = checked(DB, job("upgrade", command=f"[sh, -c, '{script}']"), job("use", LOCKED))
    assert ["no pod resumes it" in str(each) for each in report.findings] == [True] * found


def test_a_pause_may_name_all_keys_but_no_unknown_object():
    keyed = "apiVersion: konductor.io/v1\nkind: Mutex\nmetadata: {name: table}\nspec: {keyed: true}"
    whole = checked(keyed, job("upgrade", command="[sh, -c, 'koncli mutex pause table; koncli mutex resume table']"))
    assert ([*whole.findings], [*whole.warnings]) == ([], [])
    (finding,) = checked(keyed, job("upgrade", command="[koncli, mutex, pause, tabel, --for, 1s]")).findings
    assert "pauses mutex/tabel, which no manifest defines: did you mean mutex/table?" in str(finding)


def test_the_place_is_the_line_of_the_mistake_in_a_file_of_several_documents() -> None:
    text = f"{DB}\n---\n# a job\n{job('dump')}\n---\n{job('use', 'konductor.io/acquire-mutex: bd')}\n"
    assert [(each.source, each.line) for each in examine(split_documents(text, "all.yaml")).findings] == [
        ("all.yaml", 6)
    ]


def chain(count, link, holding):
    """Return Jobs that wait for each other through barriers or gates, last one first; all arrive at one more."""
    documents = [{"kind": "Barrier", "metadata": {"name": "all"}, "spec": {"expected": count}}]
    documents.append({"kind": "Semaphore", "metadata": {"name": "s"}, "spec": {"permits": 2}})
    for at in reversed(range(count)):
        annotations = {"konductor.io/arrive-barrier": f"all,n{at}" if link == "Barrier" else "all"}
        annotations |= {f"konductor.io/wait-{link.lower()}": f"n{at - 1}"} if at else {}
        spec = {"expected": 1} if link == "Barrier" else {"conditions": [{"type": "Job", "name": f"j{at}"}]}
        pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i", "args": [f"--step={at}"]}]}
        if holding and at:
            del annotations["konductor.io/wait-barrier"]
            annotations["konductor.io/acquire-semaphore"] = "s"
            pod["containers"][0] |= {"command": ["koncli"], "args": ["barrier", "wait", f"n{at - 1}"]}
        job = {"template": {"metadata": {"annotations": annotations}, "spec": pod}}
        documents += [
            {"kind": link, "metadata": {"name": f"n{at}"}, "spec": spec},
            {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": f"j{at}"}, "spec": job},
        ]
    documents.append(
        {"kind": "Gate", "metadata": {"name": "end"}, "spec": {"conditions": [{"type": "Barrier", "name": "all"}]}}
    )
    return "\n".join(json.dumps({"apiVersion": "konductor.io/v1", **each}) for each in documents)


@pytest.mark.parametrize("link,holding", [("Barrier", False), ("Gate", False), ("Barrier", True)])
@pytest.mark.extended(after=1)
def test_the_work_of_a_check_grows_linearly_with_a_chain(link, holding):
    def calls(count):
        chained = split_documents(chain(count, link, holding), "f")
        with cProfile.Profile() as profile:
            assert check(read_pipeline(chained)).answer == "fine"
        return sum(each.callcount for each in profile.getstats())

    assert calls(300) < 10.5 * calls(30)
