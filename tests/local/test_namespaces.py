"""Local runs with several namespaces, of which one is shared."""

import json
import re
import sys
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor
from konductor_core.values.guests import split_guest
from tests.local.running import bare_pod, deployment, job, konductor
from tests.local.teams import HOST, connections, guest, host, placed
from tests.support.turns import confirmed

if TYPE_CHECKING:
    from tests.local.running import Local, Manifest
    from tests.support.servers import Server

pytestmark = pytest.mark.extended

TEAMS = ("team-a", "team-b")
EXAMPLE = Path(__file__).parents[1] / "pipelines" / "shared-warehouse"
LIMITED = ("--timeout", "50s")


def core(kind: str, name: str, **fields: object) -> Manifest:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def test_the_teams_of_the_example_keep_to_the_permits_and_to_the_cap(local: Local, valkey_server: Server) -> None:
    result = local.start_files(str(EXAMPLE), "--redis-url", valkey_server.url, "--keep", *LIMITED).finish()
    assert (result.code, result.err) == (0, ""), result
    with Konductor(valkey_server.url, namespace=HOST) as k:
        events = confirmed(k.semaphore("connections").events())
    held: Counter[str] = Counter()
    for event in events:
        held[split_guest(event.holder or "")[0]] += {"granted": 1, "released": -1}.get(event.type, 0)
        assert held.total() <= 4
        assert max(held.values()) <= 2
    granted = Counter(split_guest(each.holder or "")[0] for each in events if each.type == "granted")
    assert (granted, held.total()) == ({"team-a": 4, "team-b": 3, "team-c": 3}, 0)


def test_equal_names_are_two_holders_and_waits_stay_at_home(local: Local) -> None:
    """Each pod ends only when both hold a permit."""
    both = "koncli -n warehouse barrier arrive both --wait --arrival-id $KONDUCTOR_NAMESPACE"
    documents = [host(), connections(2, 1), placed(HOST, konductor("Barrier", "both", expected=2))]
    for team, mode in zip(TEAMS, ("init", "schedule"), strict=True):
        script = f"{both} && koncli -n warehouse semaphore holders connections"
        documents += [
            placed(team, konductor("Barrier", "ready", expected=1)),
            guest(team, job("first", "true"), acquire_namespace="", acquire_semaphore="", arrive_barrier="ready"),
            guest(team, bare_pod("load", script), wait_barrier="ready", wait_mode=mode),
        ]
    result = local.run(*documents, args=(*LIMITED, "-o", "json"))
    assert result.code == 0, result
    for team in TEAMS:
        assert re.search(rf"^\[{team}/load main\] .*@{team}/load", result.err, re.MULTILINE)
        assert re.search(rf"^-- {team}/barrier/ready: .*\(pod {team}/first-\w+ has ended\)", result.err, re.MULTILINE)
        assert re.search(rf"^{team}/load .* ok$", result.err, re.MULTILINE)
    assert "-- warehouse/semaphore/connections created" in result.err
    assert "left out" not in result.err
    outcome = json.loads(result.out)
    assert [(each["namespace"], each["name"]) for each in outcome["jobs"]] == [(team, "first") for team in TEAMS]
    assert [(each["namespace"], each["name"]) for each in outcome["pods"]] == [(team, "load") for team in TEAMS]
    assert [each["namespace"] for each in outcome["objects"]] == [HOST, HOST, *TEAMS]


def test_what_an_ended_guest_still_holds_is_released(local: Local) -> None:
    library = (
        "import os; from konductor_core import Konductor; "
        "Konductor().in_namespace('warehouse').semaphore('connections').acquire(ttl='1h'); os._exit(0)"
    )
    result = local.run(
        host(),
        connections(1),
        placed("team-a", bare_pod("load", "koncli -n warehouse semaphore acquire connections --wait --ttl 1h")),
        placed("team-b", bare_pod("load", f'{sys.executable} -c "{library}"')),
        args=LIMITED,
    )
    assert result.code == 0, result
    for team in TEAMS:
        released = rf"warehouse/semaphore/connections: released what @{team}/\S+ still held \(pod {team}/load has"
        assert re.search(released, result.out)


def test_an_uninvited_namespace_is_refused_before_anything_starts(local: Local) -> None:
    result = local.run(host(), connections(1), guest("team-c", job("load", "true")))
    assert (result.code, result.out) == (64, "")
    assert "namespace warehouse is not shared with team-c" in result.err
    assert "konductor.io/shared-with=team-a,team-b,team-c" in result.err


def test_a_call_of_an_uninvited_namespace_fails(local: Local) -> None:
    call = bare_pod("load", "koncli -n warehouse semaphore acquire connections")
    result = local.run(host(), connections(1), placed("team-c", call), args=LIMITED)
    assert result.code == 1
    assert "namespace warehouse is not shared with team-c" in "".join(result.said())
    assert "FAILED team-c/pod/load" in result.lines[-1]


def test_manifests_without_a_namespace_are_in_that_of_the_option(local: Local) -> None:
    documents = connections(1), guest("", bare_pod("load", "echo $KONDUCTOR_POD_NAMESPACE"))
    result = local.run(*documents, args=("-n", "team-a", *LIMITED))
    assert (result.code, result.said()) == (0, ["team-a"])
    assert "-- Namespace warehouse is not among the manifests: it counts as shared" in result.lines


def test_existing_objects_of_every_namespace_are_protected(local: Local, valkey_server: Server) -> None:
    own = placed("team-a", konductor("Mutex", "table")), guest("team-a", job("load", "true"))
    external = "--redis-url", valkey_server.url, *LIMITED
    with Konductor(valkey_server.url, namespace=HOST) as k:
        k.semaphore("connections").define(permits=3)
        k.mutex("table").define()
        for documents in (own, (host(), connections(1), *own)):
            refused = local.run(*documents, args=external)
            assert refused.code == 4
            assert "error: semaphore/connections in namespace warehouse of" in refused.err
            assert k.in_namespace("team-a").objects() == []
        assert local.run(*own, args=(*external, "--use-existing")).code == 0
        assert k.semaphore("connections").status().counters["grants"] == 1
        assert (len(k.objects()), k.in_namespace("team-a").objects()) == (2, [])


def test_each_namespace_has_its_own_settings_claims_and_services(local: Local, mounts: tuple[str, ...]) -> None:
    documents = [placed("team-a", core("Service", "db"))]
    for team in TEAMS:
        script = "nslookup db.team-a >/dev/null && echo $TEAM >> /data/who"
        fields = {"envFrom": [{"configMapRef": {"name": "own"}}], "volumeMounts": [{"name": "v", "mountPath": "/data"}]}
        volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
        documents += [
            placed(team, core("ConfigMap", "own", data={"TEAM": team})),
            placed(team, job("load", script, volumes=volumes, container=fields)),
        ]
    result = local.run(*documents, args=(*mounts, *LIMITED, "--then", "grep . */data/who"))
    assert result.lines[-3:-1] == [f"{team}/data/who:{team}" for team in TEAMS], result
    del documents[1]
    assert "ConfigMap team-a/own is not among the manifests" in local.run(*documents).err


def test_gates_see_the_workloads_of_the_namespace_that_they_name(local: Local) -> None:
    conditions = [{"type": "Job", "name": "load", "namespace": "team-a"}, {"type": "Deployment", "name": "api"}]
    result = local.run(
        placed("team-b", konductor("Gate", "go", conditions=conditions)),
        placed("team-b", job("load", "koncli gate wait go")),
        placed("team-b", deployment("api", "exec sleep 300")),
        placed("team-a", job("load", "true")),
        args=LIMITED,
    )
    assert result.code == 0, result
    assert "-- team-b/deployment/api: 1/1 available" in result.lines


def test_a_run_that_is_out_of_time_says_what_the_guests_wait_for(local: Local) -> None:
    result = local.run(host(), connections(0), guest("team-a", job("load", "true")), args=("--timeout", "8s"))
    assert result.code == 3
    assert "--   warehouse: semaphore/connections: " in result.out
    assert "with team-a/job/load unfinished" in result.out
