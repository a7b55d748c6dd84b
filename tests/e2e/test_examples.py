"""The examples of single kinds do on a real cluster what they promise, written with koncli or with annotations."""

from __future__ import annotations

import re
import secrets
from collections import Counter
from itertools import pairwise
from typing import TYPE_CHECKING

import pytest

from konductor_core.values.guests import split_guest
from tests.e2e.cluster import PATIENCE
from tests.e2e.examples import Example, history
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Namespace

Events = list[dict[str, object]]


def at(events: Events, name: str, kind: str) -> list[str]:
    """The moments at which something happened to the object of this name, the first before the others."""
    return sorted(str(each["at"]) for each in events if each["name"] == name and each["type"] == kind)


def printed(namespace: Namespace, selector: str, container: str) -> str:
    return namespace("logs", "--selector", selector, "--container", container, "--tail=-1", "--prefix")


def test_one_of_three_replicas_migrates_and_takes_over_a_migration_that_failed(namespace: Namespace) -> None:
    Example("database-migrations").apply(namespace)
    namespace("rollout", "status", "deployment/shop", "--timeout=120s")
    status = namespace.until_status("once/schema-v3", {"phase": "Done"})["status"]
    assert status["failures"] == 1
    assert printed(namespace, "app=shop", "shop").count("serves on schema version 3") == 3


def test_migrations_take_turns_at_a_mutex_and_the_shop_waits_for_the_first_success(namespace: Namespace) -> None:
    Example("database-migrations/annotated").apply(namespace)
    namespace("rollout", "status", "deployment/shop", "--timeout=120s")
    namespace("wait", "--for=condition=Complete", "job/migrate", "--timeout=120s")
    said = printed(namespace, "part=migration", "migrate")
    assert said.count("migrated from version 0 to 3") == said.count("the schema has version 3 already") == 1
    namespace.until_status("mutex/schema", {"phase": "Unlocked"})
    events = history(namespace, "mutex/schema")
    granted, released = at(events, "schema", "granted"), at(events, "schema", "released")
    assert len(granted) == 3
    assert all(before <= after for before, after in zip(released, granted[1:], strict=False))


@pytest.mark.parametrize("style", ["shared-index", "shared-index/annotated"])
def test_no_query_meets_a_build(style: str, namespace: Namespace) -> None:
    Example(style).apply(namespace)
    namespace("wait", "--for=condition=Complete", "job", "--all", "--timeout=180s")
    assert {namespace.get(f"job/{name}")["status"].get("failed", 0) for name in ("build", "query")} == {0}
    counters = namespace.until_status("rwmutex/index", {"phase": "Unlocked"})["status"]["counters"]
    assert counters["grants"] == 6


def test_twelve_jobs_share_three_databases_and_none_has_two_users(namespace):
    example = Example("test-databases")
    example.prepare(namespace)
    (suite,) = example.documents("suite-job")
    spec = suite["spec"] | {"completions": 1, "parallelism": 1}
    jobs = [suite | {"metadata": {"name": f"suite-{number}"}, "spec": spec} for number in range(12)]
    namespace.apply(*example.documents("objects"), *jobs)
    namespace("wait", "--for=condition=Complete", "job", "--all", "--timeout=240s")
    records = re.findall(r"on (\S+) with token (\d+), from (\S+) to (\S+)", printed(namespace, "job-name", "test"))
    assert (len(records), {record[0] for record in records}) == (12, {"db-a", "db-b", "db-c"})
    for (database, _, _, ended), (following, _, began, _) in pairwise(sorted(records)):
        assert database != following or float(ended) <= float(began)


@pytest.mark.parametrize("style", ["map-reduce", "map-reduce/annotated"])
def test_no_reducer_begins_before_the_last_chunk_and_none_adds_up_before_all_have_shuffled(
    style: str, namespace: Namespace
) -> None:
    Example(style).apply(namespace)
    namespace("wait", "--for=condition=Complete", "job", "--all", "--timeout=120s")
    assert "9,600 words, 10 different ones" in namespace("logs", "job/report", "-c", "report")
    events = history(namespace, "barrier/split", "waitgroup/chunks", "barrier/shuffled", "barrier/reduced")
    chunks_done = at(events, "chunks", "done")
    assert max(at(events, "chunks", "added")) <= at(events, "split", "opened")[0] <= chunks_done[0]
    assert chunks_done[-1] <= at(events, "shuffled", "arrived")[0]
    assert at(events, "shuffled", "opened")[0] <= at(events, "reduced", "arrived")[0]


@pytest.mark.parametrize("style", ["nightly-pipeline", "nightly-pipeline/annotated"])
def test_nights_that_overlap_have_their_own_numbers_and_monday_waits_for_its_late_shop(
    style: str, namespace: Namespace
) -> None:
    Example(style).apply(namespace)
    namespace("wait", "--for=condition=Complete", "job", "--all", "--timeout=180s")
    for day, total in {"monday": "14: 4,203", "tuesday": "15: 4,503", "wednesday": "16: 4,803"}.items():
        assert f"2026-12-{total} sales in 3 shops" in namespace("logs", f"job/report-{day}", "-c", "report")
    keys = ("barrier/extract-complete/2026-12-14", "barrier/extract-complete/2026-12-16")
    opened = {each["key"]: str(each["at"]) for each in history(namespace, *keys) if each["type"] == "opened"}
    assert opened["2026-12-16"] < opened["2026-12-14"]


def test_three_teams_keep_to_the_permits_of_a_warehouse_and_to_their_cap() -> None:
    pods = {"team-a": 4, "team-b": 3, "team-c": 3}
    with Example("shared-warehouse").applied_across(f"konductor-e2e-{secrets.token_hex(3)}") as namespaces:
        for team, count in pods.items():
            namespaces[team]("wait", "--for=condition=Complete", "job/load", "--timeout=180s")
            assert printed(namespaces[team], "job-name=load", "load").count("is loaded") == count
        namespaces["warehouse"].until_status("semaphore/connections", {"inUse": 0})
        events = history(namespaces["warehouse"], "semaphore/connections")
    held: set[str] = set()
    teams: set[str] = set()
    for event in events:
        holder = str(event.get("holder"))
        if event["type"] == "granted":
            held.add(holder)
            teams.add(split_guest(holder)[0])
            assert len(held) <= 4, events
            assert max(Counter(split_guest(each)[0] for each in held).values()) <= 2
        elif event["type"] in {"released", "expired", "force-released", "reclaimed", "returned", "lapsed"}:
            held.discard(holder)
    assert (teams, held) == ({namespaces[team].name for team in pods}, set())


def leader(namespace: Namespace) -> str:
    """Return the pod that holds the lease of the scheduler, or an empty string."""
    holder: str = namespace.get("leases.konductor.io/scheduler-leader")["status"].get("holder") or ""
    return holder.partition("/")[0]


@pytest.mark.parametrize("style", ["leader-election", "leader-election/annotated"])
def test_an_update_replaces_the_leader(style: str, namespace: Namespace) -> None:
    Example(style).apply(namespace)
    namespace("wait", "--for=condition=Complete", "job/takeover", "--timeout=120s")
    namespace("set", "env", "deployment/scheduler", "RELEASE=2")

    def is_new() -> bool:
        pod = leader(namespace)
        return "RELEASE" in namespace("get", f"pod/{pod}", "-o", "yaml", check=False) if pod else False

    until(is_new, "a replica of the new release leads", timeout=PATIENCE, interval=0.5)


@pytest.mark.parametrize("style", ["leader-election", "leader-election/annotated"])
def test_another_replica_leads_once_the_leader_is_deposed_and_another_one_once_its_pod_is_killed(
    style: str, namespace: Namespace
) -> None:
    Example(style).apply(namespace)
    namespace("wait", "--for=condition=Complete", "job/takeover", "--timeout=120s")
    until(lambda: leader(namespace), "a replica leads", timeout=PATIENCE, interval=0.2)
    second = leader(namespace)
    namespace("delete", f"pod/{second}", "--grace-period=0", "--force")
    until(lambda: leader(namespace) not in {"", second}, "another one leads", timeout=PATIENCE, interval=0.2)
    transitions = namespace.get("leases.konductor.io/scheduler-leader")["status"]["transitions"]
    assert transitions >= 2


@pytest.mark.parametrize("style", ["gated-deployment", "gated-deployment/annotated"])
def test_a_release_is_served_once_the_job_is_complete_and_the_caches_are_warm(style: str, namespace: Namespace) -> None:
    """The gate stays open when the Job is cleared away."""
    example = Example(style)
    example.prepare(namespace)
    documents = {document["metadata"]["name"]: document for document in example.documents()}
    last = documents.pop("migrate")
    namespace.apply(*documents.values())
    namespace.until_status("gate/release", {"phase": "Waiting", "met": 1})
    assert "readyReplicas" not in namespace.get("deployment/shop")["status"]
    namespace.apply(last)
    namespace("rollout", "status", "deployment/shop", "--timeout=120s")
    assert printed(namespace, "app=shop", "shop").count(" serves") == 2
    namespace("delete", "job/migrate")
    namespace("scale", "deployment/shop", "--replicas=3")
    namespace("rollout", "status", "deployment/shop", "--timeout=120s")
    assert namespace.get("gate/release")["status"]["phase"] == "Open"
