"""The task pages on which pods share a scarce resource."""

import json
from datetime import datetime

import pytest

from tests.e2e.cluster import Namespace, kubectl
from tests.recipes.apps import soon
from tests.recipes.tasks.reader import SUSPENDED
from tests.support.turns import confirmed


def test_limit_concurrent_jobs(follow, namespace):
    with follow("limit-concurrent-jobs") as reader:
        reader.runs("apply")
        reader.sees("get semaphore")
        reader.starts("load", 2)
        reader.ends("load", 0, 0, 0, 0)
        reader.awaits("Complete")
        reader.ran_at_most(2)

        reader.runs("delete")
        reader.starts("load", 2)
        reader.runs("patch")
        reader.starts("load", 3)

        reader.sees("holders")
        namespace("delete", "pod", min(reader.working()))
        reader.ends("load", 1, 0, 0, 0, 0)
        reader.awaits("Complete")
        reader.ran_at_most(3)


def test_queue_gpu_jobs(follow, namespace):
    with follow("queue-gpu-jobs") as reader:
        reader.runs("apply")
        reader.sees("get semaphore")
        reader.starts("train", 2)
        assert namespace("get", "pods").count("SchedulingGated") == 1

        reader.runs("train-large")
        namespace.until_status("semaphore/gpus", {"waiting": 4})
        reader.ends("train-small", 1)
        reader.starts("train-small", 2)
        reader.ends("train-small")
        reader.starts("train-large")

        reader.runs("delete")
        reader.ends("train-small", 0, 0)
        reader.awaits("Complete")
        reader.ran_at_most(2)
        namespace.until_status("semaphore/gpus", {"inUse": 0, "waiting": 0})


def test_rate_limit(follow):
    with follow("rate-limit") as reader:
        reader.runs("apply")
        reader.sees("logs")
        reader.runs("delete")
        reader.runs("pause")
        reader.sees("get semaphore")
        reader.runs("resume")
        reader.awaits("Complete")

        events = confirmed(json.loads(reader.types("koncli events semaphore/vendor -o json")))
        calls = [datetime.fromisoformat(event["at"]) for event in events if event["type"] == "granted"]
        assert len(calls) == 12
        assert all((third - first).total_seconds() >= 5 for first, third in zip(calls, calls[2:], strict=False))


def test_keep_cronjobs_apart(follow):
    with follow("keep-cronjobs-apart", SUSPENDED) as reader:
        reader.runs("apply")
        reader.sees("get mutex")
        reader.ends("", 0, 0)
        reader.awaits("Complete")

        reader.runs("later")
        reader.ends("", 1, 0)
        reader.starts("")
        # The retry hangs.
        reader.types("sed 's/maxHold: 2h/maxHold: 15s/' cronjobs.yaml | kubectl apply -f -")
        soon(lambda: not reader.working(), "the pod is stopped")
        reader.types("kubectl apply -f cronjobs.yaml")
        reader.ends("")
        reader.awaits("Complete")
        reader.sees("history")
        reader.ran_at_most(1)


def test_hand_out_test_databases(follow, namespace):
    with follow("hand-out-test-databases") as reader:

        def uses(*databases):
            reader.starts("suite", len(databases))
            logs = [f"testing on {database}\n" for database in databases]
            soon(lambda: sorted(namespace("logs", pod, "-c", "test") for pod in reader.working()) == logs, str(logs))

        reader.runs("apply")
        reader.sees("logs")
        reader.ends("suite", 0, 0, 0)
        reader.awaits("Complete")

        reader.runs("suite-2")
        uses("db-a", "db-b")
        reader.runs("pause")
        for pod in reader.working():
            reader.ends(pod, 1 if "db-b" in namespace("logs", pod, "-c", "test") else 0)
        namespace.until_status("semaphore/databases", {"inUse": 1, "waiting": 1})
        uses("db-a")
        reader.runs("resume")
        uses("db-a", "db-b")
        reader.ends("suite", 0, 0)
        reader.awaits("Complete")
        reader.ran_at_most(2)


def test_separate_readers_and_writers(follow, namespace):
    with follow("separate-readers-and-writers") as reader:
        reader.runs("query")
        reader.starts("query-1", 2)
        reader.runs("rebuild")
        reader.sees("ReadLocked")

        reader.runs("query-2")
        namespace.until_status("rwmutex/index", {"waiting": 3})
        reader.ends("query-1", 0, 0)
        reader.ends("rebuild", 1)
        reader.sees("WriteLocked")
        reader.ends("rebuild")
        reader.starts("query-2", 2)
        reader.ends("query-2", 0, 0)
        reader.awaits("Complete")
        reader.ran_in_order("query-1", "rebuild", "query-2")


@pytest.fixture
def own_names(namespace):
    """Yield other names for the page's namespaces, which the cluster may have already."""
    names = {name: f"{namespace.name}-{name}" for name in ("team-a", "team-b", "team-c", "warehouse")}
    yield names
    kubectl("delete", "namespace", *names.values(), "--wait=false", "--ignore-not-found")


def test_share_across_namespaces(follow, own_names):
    with follow("share-across-namespaces", own_names) as reader:

        def loads(team):
            reader.namespace = Namespace(own_names[team])
            reader.ends("load", 0, 0, 0)
            reader.awaits("Complete")
            reader.ran_at_most(2)

        reader.runs("setup")
        reader.sees("get semaphore")
        loads("team-a")
        reader.runs("delete")
        loads("team-b")
        loads("team-a")

        reader.runs("create")
        reader.sees("team-c")
        reader.runs("annotate")
        reader.sees("created")
        loads("team-c")
