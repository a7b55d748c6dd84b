"""Explanations of leases that are bound to their pods, and of replicas that migrate in turn."""

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.flows.reading.obstacles import UNREADY, Obstacle
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin
from tests.support.snapshots import commands, lease, lines, permits, waiter

BOUND = {"ends_in": None, "ttl_ms": 0, "grace_ms": 30_000, "pod": "a", "uid": "uid-a"}


def snapshot_with(holder, *obstacles, **more):
    mutex = permits(Kind.MUTEX, "m", (holder,), (waiter("b", pod="b"), waiter("c", 2, pod="c")))
    return NamespaceSnapshot("etl", (mutex,), WaitNotes(obstacles=obstacles), **more)


def test_the_bound_lease_of_another_clusters_pod_needs_a_release():
    found = explain(snapshot_with(lease("a", **BOUND), unknown_pods=frozenset({"uid-a"})), "b")
    assert lines(found)[1].endswith("only a release ends it")
    assert "force-release" in str(commands(found))


@pytest.mark.parametrize("client, risk", [("", "only if it holds the lock by an annotation"), ("c1", "is not stopped")])
def test_the_risk_of_a_forced_release_promises_no_stop_of_a_program(client, risk):
    found = explain(snapshot_with(lease("a", pod="a", uid="uid-a", client=client)), "b")
    assert risk in found.remedies[-1].risk


def test_a_lease_that_the_controller_has_bound_shows_that_its_sidecar_is_silent():
    found = explain(snapshot_with(lease("a", **BOUND | {"ttl_ms": 30_000})), "b")
    assert "its sidecar has stopped renewing" in lines(found)[1]


def test_a_bound_lease_is_not_taken_for_a_forgotten_one():
    snapshot = snapshot_with(lease("a", **BOUND))
    found = explain(snapshot, "b")
    assert lines(found)[1].endswith("the lease lasts until Kubernetes reports that its pod has ended")
    assert not found.causes[0].needs_action
    assert "force-release" not in str(commands(found))
    assert "no TTL" not in overview(snapshot).stuck[0].text


@pytest.mark.parametrize("holder, guest", [("a", ""), ("@team/a", "team")])
def test_a_holder_on_an_unready_node_is_removed_only_once_the_node_is_off(holder, guest):
    found = explain(snapshot_with(lease(holder, namespace=guest, **BOUND), Obstacle(holder, f"{UNREADY}n2")), "b")
    assert "Pod a is on node n2, which is not ready" in found.causes[0].text
    assert commands(found)[1:] == [f"kubectl -n {guest or 'etl'} delete pod a --force", "kubectl delete node n2"]
    assert all(remedy.text.startswith("once the node is switched off") for remedy in found.remedies[2:])
    assert "grace period" in found.remedies[-1].text


@pytest.mark.parametrize(
    "obstacles, text",
    [
        ((), "a has held mutex/m for 1m"),
        ((Obstacle("a", "container migrate: exit code 1"),), "Pod a cannot start: container migrate: exit code 1"),
    ],
)
def test_replicas_behind_a_siblings_migration_need_action_only_if_it_crashes(obstacles, text):
    snapshot = snapshot_with(
        lease("a", pod="a"), *obstacles, origins=dict.fromkeys("abc", Origin("Deployment", "shop"))
    )
    for found in (explain(snapshot, "b"), explain(snapshot, "shop"), overview(snapshot)):
        assert [(cause.text, cause.needs_action) for cause in found.causes] == [(text, bool(obstacles))]


@pytest.mark.parametrize("what", ["b", "a"], ids=["a waiter", "the holder"])
@pytest.mark.parametrize("awaits_readiness", [False, True], ids=["acquire-for", "early-release"])
def test_a_crashing_migration_gets_its_log_and_no_advice_to_delete_its_pod(what, awaits_readiness):
    origin = Origin("Deployment", "shop", owners=("deployment/shop",), awaits_readiness=awaits_readiness)
    origins = {"a": origin._replace(failed_container="migrate")}
    snapshot = snapshot_with(lease("a", pod="a"), Obstacle("a", "container migrate: exit code 1"), origins=origins)
    logs, repair = explain(snapshot, what).remedies
    assert (logs.type, logs.command) == ("logs", "kubectl -n etl logs pod/a -c migrate")
    assert (repair.command, repair.text.endswith("or correct its template and apply it")) == ("", True)
