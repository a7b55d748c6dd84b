"""What `koncli explain` advises for the things that a new user is likely to write."""

from types import SimpleNamespace

import pytest

from koncli.cluster.awaited_pods import PodReader
from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models import MutexSpec
from konductor_core.models.gate import ABSENT
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.origins import Origin
from tests.core.explain.live.given import check, gate
from tests.support.snapshots import NOW, listener, permits, waiter


def remedies_for(ref, *statuses):
    """Return the remedies for the pod `load`, which waits for a resource that does not exist."""
    if Kind(ref.kind).opens:
        awaited = WaitNotes(NOW, listeners={ref: (listener("load", "load"),)})
    else:
        awaited = WaitNotes(NOW, waiters={ref: (waiter("load", pod="load"),)})
    (cause,) = overview(NamespaceSnapshot("etl", statuses, awaited)).causes
    return cause.remedies


@pytest.mark.parametrize("kind", Kind)
@pytest.mark.parametrize("key", ["warehouse", "warehouse/acme"])
def test_a_kind_before_the_name_is_to_be_left_out(kind, key):
    correction, creation = remedies_for(ObjectRef(kind, "etl", kind.key, key))
    assert correction.text.startswith(f"write warehouse in place of {kind.key}/warehouse, ")
    assert correction.text.endswith("replace the waiting pods or their Job")
    assert (creation.text, creation.command) == (f"apply the manifest of {kind.key}/warehouse too", "")


@pytest.mark.parametrize("kind", [Kind.MUTEX, Kind.SEMAPHORE])
def test_the_command_that_creates_a_missing_lock_warns_of_holders_that_redis_has_lost(kind):
    (creation,) = remedies_for(ObjectRef(kind, "etl", "db"))
    assert "only a controller can restore its holders" in creation.risk


def test_nothing_is_to_be_created_if_the_resource_behind_the_kind_exists():
    ref = ObjectRef(Kind.SEMAPHORE, "etl", "semaphore", "warehouse")
    (remedy,) = remedies_for(ref, permits(Kind.SEMAPHORE, "warehouse"))
    assert remedy.text.startswith("write warehouse ")
    assert not remedy.command


@pytest.mark.parametrize("keyed", [True, False])
def test_a_resource_may_be_named_like_its_kind(keyed):
    ref = ObjectRef(Kind.MUTEX, "etl", "mutex", "warehouse")
    remedies = remedies_for(ref, permits(Kind.MUTEX, "mutex", spec=MutexSpec(keyed=keyed)))
    assert not [remedy for remedy in remedies if "in place of" in remedy.text]


def waiting_for(condition, origins=None):
    return NamespaceSnapshot(
        "etl", (), WaitNotes(NOW, gated=(GatedPod("w", NOW, (condition,)),)), origins=origins or {}
    )


def absent(kind, name, **more):
    return Unmet(check(kind, name, "Complete", ABSENT, **more), "absent")


def first_remedy(snapshot, **lists):
    """Return the first remedy, in a cluster that has these names, or this metadata, of each kind."""

    def get(_namespace, kind):
        entries = lists.get(kind, ())
        return {"items": [{"metadata": {"name": entry} if isinstance(entry, str) else entry} for entry in entries]}

    cluster = SimpleNamespace(has_redis=True, get=lambda namespace, kind, *_: get(namespace, kind))
    (cause,) = overview(PodReader(cluster).add_pods(snapshot)).causes
    return cause.remedies[0].text


@pytest.mark.parametrize("kind", ["Job", "Pod", "Deployment", "StatefulSet", "DaemonSet", "Service"])
def test_a_misspelt_name_gets_the_closest_one_of_the_cluster(kind):
    text = first_remedy(waiting_for(absent(kind, "imprt")), **{f"{kind.lower()}s": ["other", "import"]})
    assert text.startswith(f"did you mean {kind.lower()}/import? Then change the manifest")


def test_a_name_of_another_namespace_is_suggested_with_that_namespace():
    snapshot = waiting_for(absent("Job", "imprt", namespace="data"))
    assert first_remedy(snapshot, jobs=["import"]).startswith("did you mean data/job/import?")


def test_a_gate_gets_the_suggestion_too():
    snapshot = NamespaceSnapshot("etl", (gate("g", absent("Job", "imprt").check),), WaitNotes(NOW))
    assert first_remedy(snapshot, jobs=["import"]).startswith("did you mean job/import? Then correct")


@pytest.mark.parametrize(
    "kind, origin",
    [("Job", Origin("Job", "import")), ("StatefulSet", Origin("Pod", "import-0", owners=("statefulset/import",)))],
)
def test_without_the_cluster_the_workloads_of_known_pods_are_suggested(kind, origin):
    snapshot = waiting_for(absent(kind, "imprt"), {"import-0": origin})
    assert first_remedy(snapshot).startswith(f"did you mean {kind.lower()}/import?")


@pytest.mark.parametrize(
    "origins, jobs",
    [
        ({}, ["cleanup"]),
        ({}, ["import", "import-2"]),  # it was created after the controller's last look
        ({"w": Origin("Job", "import-2")}, ["import-2"]),  # the waiter itself
        ({"p": Origin("Job", "import-2", gone_ms=NOW)}, []),
        ({"p": Origin("Job", "import-29953290")}, []),
        ({}, [{"name": "import-1", "ownerReferences": [{"kind": "CronJob", "name": "import", "controller": True}]}]),
    ],
)
def test_no_job_is_suggested_that_cannot_be_meant(origins, jobs):
    assert first_remedy(waiting_for(absent("Job", "import"), origins), jobs=jobs).startswith("if the name is right")


@pytest.mark.parametrize(
    "awaited, earlier",
    [("migrate-v2", "migrate-v1"), ("migrate-1.10.0", "migrate-1.9.3"), ("shop-migrate-3f9c1d", "shop-migrate-a07b2e")],
)
def test_the_job_of_another_version_is_no_suggestion(awaited, earlier):
    assert first_remedy(waiting_for(absent("Job", awaited)), jobs=[earlier]).startswith("if the name is right")
    misspelt = waiting_for(absent("Job", awaited.replace("migrate", "migarte")))
    assert first_remedy(misspelt, jobs=[earlier, awaited]).startswith(f"did you mean job/{awaited}?")


@pytest.mark.parametrize(
    "waiter, has_releases",
    [
        (Origin("Job", "report"), False),
        (Origin("Pod", "w"), False),
        (Origin("Deployment", "web", owners=("replicaset/web-1", "deployment/web")), True),
        (Origin("Pod", "w", owners=("statefulset/db",)), True),
    ],
)
def test_only_a_long_running_app_is_told_of_a_release(waiter, has_releases):
    failed = Unmet(check("Job", "import", "Complete", "Failed"), "failed", "Failed")
    (cause,) = overview(waiting_for(failed, {"w": waiter})).causes
    repair = dict(cause.rows(NOW))["Repair"]
    assert repair.endswith("koncli rerun job/import -n etl")
    assert ("release" in repair) == has_releases
