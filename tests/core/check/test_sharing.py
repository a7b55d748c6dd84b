"""`koncli check` for pods that use the objects of a shared namespace."""

from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.check.check import check_alone
from tests.core.check.manifests import checked
from tests.local.running import deployment, job, konductor
from tests.local.teams import HOST, connections, guest, host, placed

if TYPE_CHECKING:
    from tests.local.running import Manifest

SHARED = "warehouse/semaphore/connections"


def found(*documents: Manifest, namespace: str | None = None) -> list[str]:
    return [str(each).partition(": ")[2] for each in checked(*documents, namespace=namespace).findings]


def load(namespace: str, pods: int = 1, command: str = "true", **annotations: str) -> Manifest:
    spec = {"completions": pods, "parallelism": pods, "completionMode": "Indexed"}
    return guest(namespace, job("load", "", job=spec, container={"command": command.split()}), **annotations)


def server(namespace: str, replicas: int, name: str = "api", **spec: Any) -> Manifest:
    spec = spec or {"strategy": {"type": "Recreate"}}
    return guest(namespace, deployment(name, "sleep 1d", deployment={"replicas": replicas, **spec}))


def calling(namespace: str, command: str) -> Manifest:
    return placed(namespace, job("load", "", container={"command": command.split()}))


def test_invited_teams_finish() -> None:
    assert checked(host(), connections(4, 2), load("team-a", 5), load("team-b", 5), load(HOST)).answer == "fine"


def test_an_uninvited_namespace_is_reported_with_the_command_that_invites_it() -> None:
    remedy = "kubectl annotate namespace warehouse --overwrite konductor.io/shared-with=team-a,team-b,team-c"
    by_api = guest("team-c", job("load", "true"), acquire_semaphore="", api="true")
    for workload in (load("team-c"), by_api, calling("team-c", "koncli -n warehouse exec --semaphore connections")):
        assert found(host(), connections(4), workload) == [
            (
                "never: job/load uses namespace warehouse, which is not shared with team-c: "
                f"have an administrator run: {remedy}"
            )
        ]


def test_an_entry_that_is_no_namespace_is_reported() -> None:
    (text,) = found(host("team-a, *"), connections(4), load("team-a"))
    assert text.startswith("perhaps never: konductor.io/shared-with of namespace warehouse has '*', which is no name")


def test_manifests_without_a_namespace_are_not_taken_for_those_of_the_host() -> None:
    documents = host(), connections(4), load("")
    report = checked(*documents)
    assert (report.findings, report.answer) == ((), "unknown")
    assert checked(*documents, namespace="team-a").answer == "fine"
    assert "not shared with team-c" in found(*documents, namespace="team-c")[0]


@pytest.mark.parametrize("seen,answer", [((host(), connections(4)), "never"), ((), "perhaps never")])
def test_a_request_cannot_span_two_namespaces(seen: tuple[Manifest, ...], answer: str) -> None:
    (text,) = found(*seen, placed("team-a", konductor("Mutex", "table")), load("team-a", acquire_mutex="table"))
    assert text.startswith(f"{answer}: job/load acquires warehouse/mutex/table, but these manifests define it in its")
    assert "only within one namespace: move it to warehouse, or acquire it in a request of its own" in text


def test_a_call_that_names_two_namespaces_is_refused() -> None:
    (text,) = found(calling("team-a", f"koncli acquire mutex/table {SHARED}"))
    assert text.startswith("never: koncli refuses a call of job/load: 'warehouse/semaphore/connections' names a")


def test_names_are_looked_for_in_the_host() -> None:
    assert found(host(), connections(4), load("team-a", acquire_semaphore="conections")) == [
        f"never: job/load acquires warehouse/semaphore/conections, which no manifest defines: did you mean {SHARED}?"
    ]
    (text,) = found(host(), connections(4), load("team-a", acquire_namespace=""))
    assert text.endswith("it is in namespace warehouse: name that with konductor.io/acquire-namespace, or with -n")


def test_a_team_that_checks_only_its_own_manifests_gets_no_finding() -> None:
    done = placed("team-a", konductor("Barrier", "done", expected=3))
    report = placed("team-a", job("report", "", container={"command": ["koncli", "barrier", "wait", "done"]}))
    result = checked(done, report, load("team-a", 3, arrive_barrier="done"))
    assert (result.findings, result.answer) == ((), "unknown")
    assert "2 can arrive" in found(done, report, load("team-a", 2, arrive_barrier="done"))[0]


@pytest.mark.parametrize("namespace,name", [("team-a", SHARED), (HOST, "semaphore/connections")])
def test_a_request_above_the_cap_is_never_granted(namespace: str, name: str) -> None:
    assert found(host(), connections(4, 2), load(namespace, permits="3")) == [
        (
            f"never: job/load asks for 3 permits of {name}, which has 2 for each namespace: "
            "ask for fewer, or raise maxPerNamespace"
        )
    ]


def test_a_gang_must_fit_under_the_cap() -> None:
    gang = placed("team-a", konductor("Barrier", "gang", expected=3))
    workers = load("team-a", 3, "koncli barrier arrive gang --wait")
    assert found(host(), connections(4, 3), gang, workers) == []
    (text,) = found(host(), connections(4, 2), gang, workers)
    assert text.startswith("never: barrier/gang expects 3 arrivals, and 2 can arrive before it opens")
    assert text.endswith(f"and holds {SHARED}, which has 2 for each namespace: raise maxPerNamespace")


def test_deployments_of_one_namespace_share_its_cap() -> None:
    shared = host(), connections(4, 2)
    assert found(*shared, server("team-a", 2), server("team-b", 2)) == []
    assert found(*shared, server("team-a", 2), server("team-a", 1, "web"), server("team-b", 1)) == [
        (
            f"never: 2 pods of deployment/api and deployment/web hold {SHARED} as long as they run, "
            "and it has 2 for each namespace: run fewer, or raise maxPerNamespace"
        )
    ]
    (text,) = found(host(), connections(3, 2), server("team-a", 2), server("team-b", 2))
    assert "2 pods of deployment/api and 2 pods of team-b/deployment/api hold" in text


def test_a_deployment_at_its_cap_blocks_its_own_namespace_and_its_update_but_no_other() -> None:
    shared = host(), connections(4, 2)
    assert found(*shared, server("team-a", 2), load("team-b")) == []
    assert "and job/load needs it, too" in found(*shared, server("team-a", 2), load("team-a"))[0]
    assert "cannot be updated" in found(*shared, server("team-a", 2, minReadySeconds=0))[0]


@pytest.mark.parametrize("other,findings", [("team-a", 1), ("team-b", 0)])
def test_a_holder_that_waits_is_in_the_way_of_its_own_namespace(other: str, findings: int) -> None:
    gate = placed("team-a", konductor("Gate", "go", conditions=[{"type": "Job", "name": "first", "namespace": other}]))
    first = guest(other, job("first", "true"))
    texts = found(host(), connections(4, 1), gate, first, load("team-a", 1, "koncli gate wait go"))
    assert [f"job/load holds {SHARED} while it waits for gate/go" in each for each in texts] == [True] * findings


@pytest.mark.parametrize("namespace", ["team-a", ""])
def test_one_workload_is_checked_with_the_specs_of_the_host(namespace: str) -> None:
    assert check_alone(server(namespace, 3)) == check_alone(server(namespace, 2), [connections(4, 2)]) == []
    (text,) = check_alone(server(namespace, 3), [connections(4, 2)])
    assert f"3 pods of deployment/api hold {SHARED} as long as they run, and it has 2 for each namespace" in text


def test_an_arrival_in_a_namespace_without_manifests_is_no_cycle() -> None:
    report = checked(calling("team-a", "koncli -n elsewhere barrier arrive loaded"))
    assert (report.findings, report.answer) == ((), "unknown")
