"""A pod whose containers keep crashing keeps its locks. `explain` names the crashes, and spares a healthy holder."""

import json
from dataclasses import replace

import pytest

from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading import origins
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models import LeaseMember
from konductor_core.pods.annotations import KEEPER
from konductor_core.rules.lifecycle.pods import Pod
from konductor_core.values.durations import rfc3339
from konductor_core.values.holds import job_holder
from konductor_core.values.identity import Kind
from tests.core.explain.live.awaited import pending
from tests.core.explain.live.awaited import snapshot as snapshot_with_conditions
from tests.support.awaited_pods import pod, waiting
from tests.support.snapshots import MINUTE, NOW, barrier, commands, lease, permits, waiter

LOGS = "kubectl -n etl logs pod/p -c main"
SIDECAR = {"initContainers": [{"name": "proxy", "restartPolicy": "Always"}]}


def ended(code=9, minutes_ago=1, reason="Error"):
    return {"terminated": {"exitCode": code, "reason": reason, "finishedAt": rfc3339(NOW - minutes_ago * MINUTE)}}


def runs(restarts, **end):
    return {"state": {"running": {}}, "ready": True, "restartCount": restarts, "lastState": ended(**end)}


def backs_off(restarts, **end):
    return waiting("CrashLoopBackOff") | {"restartCount": restarts, "lastState": ended(**end)}


def body(container=None, *, name="p", policy="OnFailure", spec=None, **more):
    spec = {"restartPolicy": policy, **(spec or {})}
    return pod(name, "Job/flaky", container=container, spec=spec, phase="Running", **more)


def held_by(*bodies, kind=Kind.SEMAPHORE, key="", leases=None):
    """Return a namespace in which these pods hold a lock, with their origins as Redis returns them."""
    stored = {pod.key.name: origins._decode(origins._encode(pod.origin)) for pod in map(Pod.of, bodies)}
    leases = leases or [lease(name, pod=name, uid=name) for name in stored]
    lock = permits(kind, "pool", tuple(leases), (waiter("w", pod="w"),), key=key)
    return NamespaceSnapshot("etl", (lock,), WaitNotes(NOW), origins=stored)


@pytest.mark.parametrize(
    "holder, text, logs",
    [
        (body(runs(2)), "main exited with code 9, 1m ago (2 crashes)", f"{LOGS} --previous"),
        (body(backs_off(1)), "main exited with code 9, 1m ago (2 crashes)", LOGS),
        (body({"state": ended(), "restartCount": 4}), "main exited with code 9, 1m ago (5 crashes)", LOGS),
        (body(backs_off(1, minutes_ago=20)), "main exited with code 9, 20m ago (2 crashes)", LOGS),
        (body(backs_off(1, code=137, reason="OOMKilled")), "code 137 (OOMKilled), 1m ago (2 crashes)", LOGS),
        (body(backs_off(1, code=0, reason=""), policy="Always"), "code 0, 1m ago (2 crashes)", LOGS),
        (
            body(initContainerStatuses=[{"name": "init", **runs(2)}]),
            "init exited with code 9, 1m ago (2 crashes)",
            "kubectl -n etl logs pod/p -c init --previous",
        ),
        (
            body(runs(2, minutes_ago=2), spec=SIDECAR, initContainerStatuses=[{"name": "proxy", **runs(9)}]),
            "main exited with code 9, 2m ago (2 crashes)",
            f"{LOGS} --previous",
        ),
    ],
)
@pytest.mark.parametrize("kind, key", [(Kind.SEMAPHORE, ""), (Kind.MUTEX, "orders"), (Kind.LEASE, "")])
def test_a_holder_that_keeps_crashing_is_the_cause(holder, text, logs, kind, key):
    snapshot = held_by(holder, kind=kind, key=key)
    for found in (overview(snapshot), explain(snapshot, "w"), explain(snapshot, "job/flaky")):
        (cause,) = found.causes
        assert (cause.type, cause.needs_action, cause.stages) == ("crashing", True, "w")
        assert cause.text.startswith("Pod p keeps crashing: container ")
        assert cause.text.endswith(text)
        assert [remedy.command for remedy in cause.remedies] == [logs, "", "kubectl -n etl delete pod p"]
        assert "restartPolicy: Never" in cause.advice


HELPER = {"containerStatuses": [{"name": "main", "state": {"running": {}}}, {"name": "proxy", **runs(5)}]}


@pytest.mark.parametrize(
    "holder, is_named",
    [
        (body({"state": {"running": {}}}), False),
        (body(runs(1)), True),
        (body(runs(5, minutes_ago=10)), True),
        (body(spec=SIDECAR, initContainerStatuses=[{"name": "proxy", **runs(5)}]), True),
        (
            body(
                metadata={"annotations": {"konductor.io/main-container": "main", "konductor.io/acquire-mutex": "m"}},
                **HELPER,
            ),
            True,
        ),
        (body(initContainerStatuses=[{"name": "init", **runs(5), "state": ended(0)}]), False),
        (body(initContainerStatuses=[{"name": KEEPER, **runs(5)}]), False),
    ],
    ids=["healthy", "one crash", "recovered", "sidecar", "helper", "init has succeeded", "Konductor's sidecar"],
)
def test_deleting_a_holder_that_may_be_at_work_is_no_repair(holder, is_named):
    found = explain(held_by(holder), "w")
    (cause,) = found.causes
    assert (cause.type, cause.needs_action) == ("held", False)
    assert ["p has had a restart: container" in str(text) for text in (cause.text, found.chain)] == [is_named] * 2
    assert [label for label, _ in cause.rows(NOW) if label] == ["Cause", "Blocks", "Logs", "Override"]
    assert (cause.remedies[1].command, bool(cause.remedies[1].risk)) == ("kubectl -n etl delete pod p", True)


@pytest.mark.parametrize("holder", [lease("script"), lease(job_holder("load", "uid-load"), hold=True)])
def test_stopping_a_program_or_a_job_that_may_be_at_work_is_no_repair(holder):
    (cause,) = overview(held_by(leases=[holder])).causes
    assert {(remedy.type, bool(remedy.risk)) for remedy in cause.remedies} == {("override", True)}


def test_the_crashing_pods_of_one_job_are_one_cause_beside_a_healthy_holder():
    snapshot = held_by(body(runs(2), name="q"), body(runs(2)), body(name="fine"))
    crashes, healthy = overview(snapshot).causes
    assert crashes.text.endswith("(2 crashes); also crashing: q")
    assert healthy.text == "fine has held semaphore/pool for 1m"


def test_another_pod_with_the_holders_name_is_not_blamed():
    (cause,) = overview(held_by(body(runs(2)), leases=[lease("p", pod="p", uid="of-another-cluster")])).causes
    assert cause.type == "held"


@pytest.mark.parametrize(
    "holder, command",
    [(job_holder("flaky", "uid"), "kubectl -n etl delete job flaky"), ("barrier/b", "koncli barrier fail b")],
)
def test_the_end_of_a_crashing_pod_is_not_offered_for_a_lock_that_outlasts_it(holder, command):
    snapshot = held_by(body(runs(2)), leases=[lease(holder, members=(LeaseMember(pod="p", uid="p"),), hold=True)])
    found = explain(replace(snapshot, statuses=(*snapshot.statuses, barrier("b", 1))), "w")
    (cause,) = found.causes
    assert (cause.type, cause.advice, commands(found)[-1].startswith(command)) == ("crashing", "", True)


def test_the_crashes_of_a_guest_are_shown_in_the_shared_namespace_and_in_its_own():
    guest = Pod.of(body(runs(2)))
    holders = (lease("@etl/p", pod="p", uid="p", namespace="etl"),)
    waiters = (waiter("@etl/w", pod="w", namespace="etl"),)
    lock = replace(permits(Kind.MUTEX, "m", holders, waiters), namespace="shared")
    host = NamespaceSnapshot("shared", (lock,), origins={"@etl/p": guest.origin_in("shared")})
    home = NamespaceSnapshot("etl", (), WaitNotes(NOW), origins={"p": guest.origin}, hosts=(host,))
    for snapshot, prefix in ((host, "in namespace etl: "), (home, "")):
        (cause,) = overview(snapshot).causes
        assert cause.text.startswith(f"{prefix}Pod p keeps crashing")
        assert [remedy.command for remedy in cause.remedies] == [
            f"{LOGS} --previous",
            "",
            "kubectl -n etl delete pod p",
        ]


def test_an_awaited_job_keeps_crashing_although_its_pod_is_ready_just_now():
    ready = body(runs(2), conditions=[{"type": "Ready", "status": "True"}])
    snapshot = snapshot_with_conditions({"w": pending("Job", "flaky")}, [ready], origins={"p": Pod.of(ready).origin})
    assert [cause.type for cause in overview(snapshot).causes] == ["crashing"]


def test_an_origin_without_the_field_for_crashes_still_opens():
    origin = Pod.of(body(runs(2))).origin
    fields = json.loads(origins._encode(origin))
    del fields["crash"]
    assert origins._decode(json.dumps(fields)) == origin._replace(crash=None)
