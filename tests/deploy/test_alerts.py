"""Each alert fires in the incident that it is for, in time, and no other one does."""

import re
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.flows.reading.snapshots import KeysStatus
from konductor_core.kube_client import RbacRule
from konductor_core.models import Arrival, Holder
from konductor_core.models.pauses import Pause, SlotPause
from konductor_core.values.identity import Kind, ObjectRef
from tests.deploy.rendering import ROOT, named, render
from tests.deploy.scrapes import BIRTH_MS, Replica, Timeline, check

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

BARRIER = ObjectRef(Kind.BARRIER, "etl", "b")
LISTED = RbacRule("list", "", "pods")
BEFORE = 10
"""Minutes of health before each incident."""
ENDLESS = {"since_ms": BIRTH_MS}
TIMED = {"since_ms": BIRTH_MS, "until_ms": BIRTH_MS + 86_400_000}


def with_paused_slot(slots, times):
    return {"spec": {"slots": slots}, "paused_slots": (SlotPause(slot=slots[0], **times),)}


# ------------------------------------------------------------------------------------------------- the controller


def lose_the_controller(time: Timeline) -> None:
    del time.running["controller-0"], time.running["controller-1"]


def lose_the_leader(time: Timeline) -> None:
    time.active.lead(leads=False)


def lose_redis(time: Timeline) -> None:
    time.active.lead(leads=False)
    for replica in (time.active, time.standby):
        replica.redis_up.set(0)
        replica.redis_writable.set(0)


def fill_redis(time: Timeline) -> None:
    for replica in (time.active, time.standby):
        replica.redis_memory.set(1.01)
        replica.redis_writable.set(0)


def nearly_fill_redis(time: Timeline) -> None:
    for replica in (time.active, time.standby):
        replica.redis_memory.set(0.9)


def use_up_connections(time):
    time.active.redis_connections.set(0.9)


def lose_one_of_three_servers(time):
    for replica in (time.active, time.standby):
        replica.redis_servers.set(2)


def evict_keys(time):
    time.active.redis_evicts.set(1)


def take_too_much_of_redis(time: Timeline) -> None:
    time.active.disabled.labels("etl").set(1)


def lose_data(time: Timeline) -> None:
    time.active.data_losses.inc()


def lose_data_and_the_controller(time: Timeline) -> None:
    """A node with Redis, without its volume, and both replicas: their counters have never been 0."""
    time.running.clear()
    time.pass_by(2)
    successor = Replica(time)
    successor.lead()
    successor.data_losses.inc(2)
    time.running |= {"controller-2": successor.registry, "webhook-0": time.webhook.registry}


def lose_the_api(time: Timeline) -> None:
    for replica in (time.active, time.standby):
        replica.called(LISTED, 0)


def fall_behind(time: Timeline) -> None:
    for _ in range(20):
        for _ in range(10):
            time.active.reconciled(None, 4.0, 0.1, ok=True)  # type: ignore[arg-type]  # it does not look at the key
        time.pass_by(1)


def fail_to_reconcile(time: Timeline) -> None:
    for _ in range(17):
        time.active.reconciled(None, 0.0, 0.1, ok=False)  # type: ignore[arg-type]  # as above
        time.pass_by(1)


# ------------------------------------------------------------------------------------------- what it coordinates


def fail_a_barrier(time: Timeline) -> None:
    time.active.show(Kind.BARRIER, "b", spec={"expected": 2}, phase="Failed")


def take_the_room_of_a_hold(time: Timeline) -> None:
    time.active.stalls.note_deadlocks("etl", {ObjectRef(Kind.MUTEX, "etl", "m")})


def fail_a_gate(time: Timeline) -> None:
    time.active.show(Kind.GATE, "g", phase="Failed", verdict="Failed")


def fail_a_job_that_should_arrive(time: Timeline) -> None:
    time.active.show(Kind.BARRIER, "b", spec={"expected": 2}, waited=0)
    time.active.failed_arrivals.labels("Barrier", "etl", "b").set(1)


def misspell_a_name(time: Timeline) -> None:
    for _ in range(8):
        time.active.stalls.note_undefined("etl", {BARRIER: 60.0 * (time.minute - BEFORE)})
        time.pass_by(1)


def wait_at(kind: Kind, **fields: Any) -> Callable[[Timeline], None]:
    def act(time: Timeline) -> None:
        time.active.show(kind, "x", waited=0, **fields)

    return act


def wait_for(time, kind, name, waiter, states):
    """Let a pod wait for a minute in each of these states."""
    for minute, state in enumerate(states):
        time.active.condition_waits.clear()
        time.active.condition_waits.labels(kind, "etl", name, state, waiter).set(60 * minute)
        time.pass_by(1)


def fail_a_migration(time):
    wait_for(time, "Job", "migrate", "app", ["failed"])


def lose_a_service(time):
    wait_for(time, "Service", "db", "app", ["stalled"])


def hang_in_a_migration(time):
    wait_for(time, "Job", "migrate", "app", ["ordinary"] * 62)


def fail_runs(time: Timeline) -> None:
    time.active.show(Kind.ONCE, "o", failures=0, holders=(), holders_total=0)
    time.pass_by(2)
    time.active.show(Kind.ONCE, "o", failures=2, holders=(), holders_total=0)


def work_without_a_lease(time):
    time.active.without_lease.labels("etl").set(1)


def lose_leases(time: Timeline) -> None:
    time.active.show(Kind.MUTEX, "m", counters={"expiries": 0})
    time.pass_by(2)
    time.active.show(Kind.MUTEX, "m", counters={"expiries": 1})


def have_many_keys(time: Timeline) -> None:
    for name, total in (("b", 16_100), ("a-run-a-minute", 12_600)):
        time.active.show(Kind.BARRIER, name, spec={"expected": 2})
        time.active.note_keys(BARRIER._replace(name=name), KeysStatus(total, 0, 0, BIRTH_MS, -1, ()))


def have_many_objects(time: Timeline) -> None:
    for number in range(4):
        time.active.show(Kind.MUTEX, f"m-{number}")


# ---------------------------------------------------------------------------------------------------- the webhook


def lose_the_webhook(time: Timeline) -> None:
    del time.running["webhook-0"]


def fail_a_review(time: Timeline) -> None:
    time.webhook.reviews.labels("/mutate", "failed").inc()


def lose_the_certificate(time: Timeline) -> None:
    time.webhook.expires.set(2 * 24 * 3600)


INCIDENTS: list[tuple[Callable[[Timeline], None], int, set[str]]] = [
    (lose_the_controller, 6, {"KonductorDown"}),
    (lose_the_leader, 3, {"KonductorNoActiveReplica"}),
    (lose_redis, 2, {"KonductorRedisUnavailable", "KonductorNoActiveReplica"}),
    (fill_redis, 2, {"KonductorRedisRefusesWrites"}),
    (evict_keys, 2, {"KonductorRedisEvicts"}),
    (nearly_fill_redis, 6, {"KonductorRedisMemory"}),
    (use_up_connections, 2, {"KonductorRedisConnections"}),
    (lose_one_of_three_servers, 6, {"KonductorRedisServerDown"}),
    (take_too_much_of_redis, 1, {"KonductorNamespaceDisabled etl/"}),
    (lose_data, 2, {"KonductorDataLost"}),
    (lose_data_and_the_controller, 4, {"KonductorDataLost"}),
    (lose_the_api, 6, {"KonductorApiUnavailable"}),
    (fall_behind, 15, {"KonductorLag"}),
    (fail_to_reconcile, 17, {"KonductorReconcileFailing"}),
    (fail_a_barrier, 1, {"KonductorBarrierFailed etl/b"}),
    (fail_a_gate, 1, {"KonductorGateFailed etl/g"}),
    (fail_a_job_that_should_arrive, 3, {"KonductorCannotOpen Barrier etl/b"}),
    (misspell_a_name, 7, {"KonductorUndefined Barrier etl/b"}),
    (fail_a_migration, 3, {"KonductorWaitBlocked Job etl/migrate"}),
    (lose_a_service, 16, {"KonductorWaitStalled Service etl/db"}),
    (hang_in_a_migration, 61, {"KonductorWaitTooLong Job etl/migrate"}),
    (wait_at(Kind.BARRIER, spec={"expected": 2}), 61, {"KonductorNoProgress Barrier etl/x"}),
    (wait_at(Kind.WAITGROUP), 61, {"KonductorNoProgress WaitGroup etl/x"}),
    (wait_at(Kind.GATE), 61, {"KonductorNoProgress Gate etl/x"}),
    (wait_at(Kind.ONCE), 61, {"KonductorNoProgress Once etl/x"}),
    (wait_at(Kind.SEMAPHORE, spec={"permits": 1}), 31, {"KonductorSemaphoreStuck etl/x"}),
    (take_the_room_of_a_hold, 6, {"KonductorDeadlock Mutex etl/m"}),
    (wait_at(Kind.MUTEX), 31, {"KonductorLockStuck Mutex etl/x"}),
    (wait_at(Kind.RWMUTEX), 31, {"KonductorLockStuck RWMutex etl/x"}),
    (fail_runs, 3, {"KonductorOnceFails etl/o"}),
    (work_without_a_lease, 3, {"KonductorPodWithoutLease etl"}),
    (have_many_keys, 6, {"KonductorKeysNearLimit Barrier etl/b"}),
    (lose_leases, 3, {"KonductorLeasesExpire etl/m"}),
    (have_many_objects, 16, {"KonductorObjectsWithoutMetrics Mutex "}),
    (lose_the_webhook, 6, {"KonductorWebhookDown"}),
    (fail_a_review, 1, {"KonductorWebhookFailing"}),
    (lose_the_certificate, 61, {"KonductorWebhookCertificateEnds"}),
]
"""Each incident, within how many minutes alerts must fire, and which."""


@pytest.mark.parametrize(
    "happen, within, alerts", INCIDENTS, ids=[min(alerts).replace(" ", "-") for _, _, alerts in INCIDENTS]
)
@pytest.mark.extended
def test_an_incident_fires_its_own_alert_in_time_and_no_other(
    happen: Callable[[Timeline], None], within: int, alerts: set[str], tmp_path: Path
) -> None:
    time = Timeline()
    time.pass_by(BEFORE)
    happen(time)
    time.pass_by(max(0, BEFORE + within + 1 - time.minute))
    check(tmp_path, time, {BEFORE - 1: (), BEFORE + within: alerts})


@pytest.mark.extended
def test_every_alert_has_an_incident() -> None:
    (group,) = named(render("everything", "redis.replicas=3"), "PrometheusRule", "konductor")["spec"]["groups"]
    assert {rule["alert"] for rule in group["rules"]} == {
        alert.split()[0] for _, _, each in INCIDENTS for alert in each
    }


@pytest.mark.extended
def test_hours_of_ordinary_work_are_silent(tmp_path: Path) -> None:
    """Arrivals every 50 minutes, grants every 20, a standby that waits for ever, a failover, and short faults."""
    time = Timeline()
    for minute in range(0, 200, 10):
        arrivals = tuple(Arrival(f"a-{n}", BIRTH_MS + n * 50 * 60_000) for n in range(minute // 50 + 1))
        counted: dict[str, Any] = {"arrived": len(arrivals), "arrivals_total": len(arrivals), "arrivals": arrivals}
        time.active.show(Kind.BARRIER, "b", spec={"expected": 9}, waited=minute, **counted)
        granted = Holder(holder="h", permits=1, token=1, since_ms=BIRTH_MS + minute // 20 * 20 * 60_000)
        counters = {"grants": minute // 20}
        time.active.show(Kind.SEMAPHORE, "s", spec={"permits": 1}, waited=minute, holders=(granted,), counters=counters)
        if minute == 100:
            time.active.lead(leads=False)
            time.active, time.standby = time.standby, time.active
            time.active.lead()
        for gauge in (time.standby.redis_up, time.active.redis_writable, time.standby.api_up):
            gauge.set(0)
        time.pass_by(1)
        for gauge in (time.standby.redis_up, time.active.redis_writable, time.standby.api_up):
            gauge.set(1)
        time.pass_by(9)
    check(tmp_path, time, dict.fromkeys(range(0, 200, 7), ()))


@pytest.mark.extended
def test_a_night_behind_a_running_job_is_silent_and_a_whole_day_is_not(tmp_path):
    """Each of the Job's pods takes ten minutes to start."""
    time = Timeline()
    wait_for(time, "Job", "load", "batch", (["stalled"] * 10 + ["ordinary"] * 290) * 5)
    check(tmp_path, time, {**dict.fromkeys(range(9, 1_440, 100), ()), 1_441: ["KonductorWaitTooLong Job etl/load"]})


@pytest.mark.extended
@pytest.mark.parametrize("relief", ["none", "grant", "empty queue"])
def test_waiters_that_replace_each_other_are_one_stall(tmp_path, relief):
    time = Timeline()
    for minute in range(0, 60, 10):
        if relief == "empty queue" and minute == 20:
            time.active.show(Kind.MUTEX, "x")
        grants = 2 if relief == "grant" and minute >= 20 else 1
        time.active.show(Kind.MUTEX, "x", spec={"onConflict": "KeepNewest"}, waited=0, counters={"grants": grants})
        time.pass_by(10)
    stuck = {"KonductorLockStuck Mutex etl/x"}
    check(tmp_path, time, {29: (), 31: stuck if relief == "none" else (), 51: stuck})


@pytest.mark.extended
@pytest.mark.parametrize(
    "kind, fields, alert",
    [
        (Kind.MUTEX, {"pauses": (Pause(**ENDLESS),)}, "KonductorLockStuck Mutex"),
        (Kind.MUTEX, {"pauses": (Pause(**TIMED),)}, None),
        (Kind.LEASE, {"renewals": 0, "transitions": 0, "pauses": (Pause(**ENDLESS),)}, "KonductorLockStuck Lease"),
        (Kind.LEASE, {"renewals": 0, "transitions": 0}, None),
        (Kind.SEMAPHORE, {"spec": {"permits": 0}}, "KonductorSemaphoreStuck"),
        (Kind.SEMAPHORE, with_paused_slot(["a"], ENDLESS), "KonductorSemaphoreStuck"),
        (Kind.SEMAPHORE, with_paused_slot(["a"], TIMED), None),
        (Kind.SEMAPHORE, with_paused_slot(["a", "hung"], TIMED), "KonductorSemaphoreStuck"),
    ],
)
def test_only_a_pause_with_an_end_excuses_a_stall(tmp_path, kind, fields, alert):
    time = Timeline()
    time.active.show(kind, "x", waited=0, **fields)
    time.pass_by(32)
    check(tmp_path, time, {29: (), 31: [f"{alert} etl/x"] if alert else ()})


def test_the_runbook_names_exactly_the_alerts_that_fire() -> None:
    page = (ROOT / "docs/incidents.md").read_text(encoding="utf-8")
    fired = {alert.split()[0] for _, _, alerts in INCIDENTS for alert in alerts}
    assert set(re.findall(r"\bKonductor[A-Z]\w+", page)) == fired
