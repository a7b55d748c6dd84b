"""Owners of any kind, workloads without pods, pods that are gone, and local runs."""

from dataclasses import replace

import pytest

from konductor_core.conditions.wait_for import Unmet
from konductor_core.errors import NotFound
from konductor_core.explain.live.causes import without_repeats
from konductor_core.explain.live.explanation import explain
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.models import Failure
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin
from konductor_core.values.results import Result
from tests.core.explain.live.given import check, gate
from tests.support.snapshots import NOW, barrier, commands, lease, permits, waiter

ABSENT = Unmet(check("Job", "migrate", "Complete", "does not exist"), "absent")
PENDING = Unmet(check("Job", "migrate", "Complete", "Pending"), "pending", "Pending")
FAILED = Unmet(check("Job", "migrate", "Complete", "Failed"), "failed", "Failed")
MIGRATED = Origin("Job", "migrate", created_ms=1, result=Result("failed", 3))


def told(what, *statuses, waits=None, obstacles=(), **origins):
    gated = tuple(GatedPod(pod, NOW - 5_000, (unmet,)) for pod, unmet in (waits or {}).items())
    awaited = WaitNotes(NOW, obstacles=obstacles, gated=gated)
    return explain(NamespaceSnapshot("etl", statuses, awaited, origins=origins), what)


def owned(owner, **more):
    return Origin("Pod", "p", owners=(owner,), **more)


@pytest.mark.parametrize(
    "owner, spellings",
    [
        ("statefulset/x", "statefulset sts statefulsets.apps StatefulSet"),
        ("daemonset/x", "daemonset ds daemonsets"),
        ("replicaset/x", "replicaset rs replicaset.apps"),
        ("rollout/x", "rollout rollouts.argoproj.io ro"),
        ("sparkapplication/x", "SparkApplication sparkapplications.sparkoperator.k8s.io"),
    ],
)
def test_each_spelling_of_an_owner_finds_the_waits_of_its_pods(owner, spellings):
    for kind in spellings.split():
        found = told(f"{kind}/x", waits={"p": ABSENT}, p=owned(owner))
        assert (found.waiting, found.causes[0].text) == (True, "job/migrate does not exist")


@pytest.mark.parametrize("kind", ["cronjob", "cj", "cronjobs.batch"])
def test_a_cron_job_has_the_waits_of_its_jobs(kind):
    assert told(f"{kind}/night", waits={"p": ABSENT}, p=Origin("Job", "night-29971863")).waiting


@pytest.mark.parametrize(
    "kind, run, is_linked", [("Job", "2024-12-14", True), ("Job", "", False), ("Pod", "v1", False)]
)
def test_a_job_whose_run_lacks_the_selected_jobs_gets_the_way_to_a_backfill(kind, run, is_linked):
    absent = Unmet(check("Job", "[stage=extract]", "Complete", "matches no Job"), "absent")
    (cause,) = told("p", waits={"p": absent}, p=Origin(kind, "report", run=run)).causes
    assert any("docs/tasks/chain-cronjobs.md#backfill" in remedy.text for remedy in cause.remedies) == is_linked


def test_only_a_workload_with_a_pod_that_exists_is_known_not_to_wait():
    found = told("sts/x", p=owned("statefulset/x"))
    assert (found.waiting, found.summary.startswith("statefulset/x exists")) == (False, True)
    for what, origin in [("sts/y", owned("statefulset/x")), ("sts/x", owned("statefulset/x", gone_ms=NOW))]:
        with pytest.raises(NotFound):
            told(what, p=origin)


def test_a_wait_for_a_stateful_set_leads_to_what_its_pods_wait_for():
    waits = {"web": Unmet(check("StatefulSet", "db", "Ready", "NotReady"), "pending", "NotReady"), "p": ABSENT}
    found = told("web", waits=waits, p=owned("statefulset/db"))
    assert [cause.text for cause in found.causes] == ["job/migrate does not exist"]
    assert "p has waited for job/migrate" in found.chain[1].text


@pytest.mark.parametrize(
    "unmet, who, pending_arrivals",
    [
        (PENDING, "job/migrate", ()),
        (Unmet(check("Job", "[a=b]", "Complete"), "pending", jobs=("migrate",)), "job/migrate", ()),
        (Unmet(check("Deployment", "db", "Available"), "pending"), "deployment/db", ()),
        (Unmet(check("Service", "db", "Ready"), "pending"), "statefulset/db", ("service/db",)),
    ],
)
@pytest.mark.parametrize("others, cause", [((), "deadlock"), (("soon-over",), "quota")])
def test_a_full_quota_is_the_cause_behind_each_form_of_wait(unmet, who, pending_arrivals, others, cause):
    found = told("web", waits={"web": unmet}, obstacles=(Obstacle(who, "exceeded quota: q", pending_arrivals, others),))
    assert (found.causes[0].type, who in found.causes[0].text, "quota: q" in found.causes[0].text) == (
        cause,
        True,
        True,
    )


@pytest.mark.parametrize("what", ["job/migrate", "migrate", "web"])
@pytest.mark.parametrize(
    "webhook, repair", [("refuses", "replace the Job"), ("is-down", "annotate job/migrate --overwrite")]
)
def test_the_webhook_is_the_cause_for_a_workload_and_its_waiters(what, webhook, repair):
    found = told(what, waits={"web": PENDING}, obstacles=(Obstacle("job/migrate", "why", webhook=webhook),))
    (cause,) = found.causes
    assert (cause.type, cause.needs_action, repair in dict(cause.rows(NOW))["Repair"]) == ("webhook", True, True)


@pytest.mark.parametrize(
    "has_pods, origins, command",
    [
        (True, {}, "logs job/migrate"),
        (False, {"m": MIGRATED}, "describe job/migrate"),
        (None, {"m": MIGRATED}, "logs pod/m"),
        (None, {"m": MIGRATED._replace(failed_container="main")}, "logs pod/m -c main"),
        (None, {"m": MIGRATED._replace(gone_ms=NOW)}, "describe job/migrate"),
        (None, {}, "describe job/migrate"),
    ],
)
def test_logs_are_offered_only_of_a_pod_that_is_known_to_be_left(has_pods, origins, command):
    found = told("web", waits={"web": FAILED._replace(has_pods=has_pods)}, **origins)
    assert commands(found)[0] == f"kubectl -n etl {command}"


@pytest.mark.parametrize("more, notes", [({}, 2), ({"gone_ms": NOW}, 2), ({"owners": ("jobset/all",)}, 1)])
def test_a_failed_job_without_waiters_gets_only_commands_that_work(more, notes):
    found = told("job/migrate", m=MIGRATED._replace(**more))
    assert (len(found.chain), "kubectl -n etl logs" in found.summary) == (notes, "gone_ms" not in more)


@pytest.mark.parametrize(
    "more, origin, end",
    [
        ({"ends_in": None, "grace_ms": 30_000}, {"uid": "u", "gone_ms": NOW - 10_000}, "the lease ends in 20s"),
        ({"ends_in": None, "grace_ms": 30_000}, {"uid": "next", "created_ms": NOW - 10_000}, "the lease ends in 20s"),
        ({"ends_in": None, "grace_ms": 5_000}, {"uid": "u", "gone_ms": NOW - 10_000}, "ends in a moment"),
        ({"ends_in": 8_000}, {"uid": "u", "gone_ms": NOW - 10_000}, "the lease ends within 8s"),
        ({"ends_in": 8_000}, {"uid": "u"}, ""),
        ({"ends_in": 8_000}, {"uid": "earlier", "created_ms": 1, "gone_ms": 2}, ""),
    ],
)
def test_a_vanished_holder_has_the_end_of_its_lease_and_no_kubectl_command(more, origin, end):
    mutex = permits(Kind.MUTEX, "m", (lease("p", pod="p", uid="u", **more),), (waiter("next"),))
    (cause,) = told("next", mutex, p=Origin("Pod", "p", **origin)).causes
    assert (cause.type, end in cause.text) == ("vanished" if end else "held", True)
    assert not (end and any("kubectl" in remedy.command for remedy in cause.remedies))


FAILURE = Failure(id="migrate", job="migrate", pod="m", reason="it has exited", at_ms=NOW)


@pytest.mark.parametrize(
    "what, statuses, waits",
    [
        ("web", [], {"web": FAILED}),
        ("web", [], {"web": PENDING}),
        ("job/migrate", [], {}),
        ("w", [barrier("b", 1, waiters=("w",), failures=(FAILURE,))], {}),
        ("w", [barrier("b", 1, waiters=("w",))], {}),
        ("w", [gate("g", check("Job", "migrate", "Complete", "Failed"))], {}),
        ("w", [permits(Kind.MUTEX, "m", (lease("p", pod="p"),), (waiter("w"),))], {}),
    ],
)
def test_a_local_run_gets_no_command_for_a_cluster(what, statuses, waits):
    for is_local in (False, True):
        said = str(told(what, *statuses, waits=waits, m=MIGRATED._replace(is_local=is_local)).to_dict())
        assert ("kubectl" in said or "koncli rerun" in said) != is_local


def test_nothing_is_offered_against_the_leader_of_konductors_own_election():
    election = permits(Kind.SEMAPHORE, "konductor-controller", (lease("leader", pod="leader"),), (waiter("standby"),))
    (cause,) = told("standby", election).causes
    assert not cause.needs_action
    assert [(remedy.type, remedy.command) for remedy in cause.remedies] == [("inspect", "")]


@pytest.mark.parametrize("waiter, is_advised", [(owned("replicaset/shop-1"), True), (Origin("Job", "smoke"), False)])
def test_an_app_behind_a_stalled_rollout_is_advised_to_wait_for_the_service(waiter, is_advised):
    waits = {"shop": Unmet(check("Deployment", "api", "Available"), "pending", "Progressing"), "api": FAILED}
    (cause,) = told("shop", waits=waits, shop=waiter, api=owned("deployment/api")).causes
    assert cause.text.startswith("job/migrate")
    assert dict(cause.rows(NOW)).get("Advice", "").endswith("service/api") == is_advised


UNLISTED = PENDING._replace(check=replace(PENDING.check, message="not listed: add it", remedy="add it"))


@pytest.mark.parametrize("is_whole", [False, True])
@pytest.mark.parametrize(
    "waits, phrase",
    [
        ({"a": FAILED, "b": FAILED}, "koncli rerun"),
        ({"a": UNLISTED}, "add it"),
        ({"a": UNLISTED, "b": UNLISTED._replace(check=replace(UNLISTED.check, name="seed"))}, "add it"),
        ({"a": PENDING}, "no image"),
    ],
)
def test_each_cause_and_each_repair_stands_once(waits, phrase, is_whole):
    origins = dict.fromkeys("ab", Origin("Deployment", "web")) | dict.fromkeys("pq", Origin("Job", "migrate"))
    obstacles = tuple(Obstacle(pod, phrase) for pod in "pq" if phrase == "no image")
    causes = told("web", waits=waits, obstacles=obstacles, **origins).causes
    assert str([*without_repeats(cause.rows(NOW, is_whole=is_whole) for cause in causes)]).count(phrase) == 1


def test_the_chain_has_the_reason_of_all_replicas_once():
    found = told("web", waits=dict.fromkeys("abc", FAILED), **dict.fromkeys("abc", Origin("Deployment", "web")))
    assert ["Failed" in link.text for link in found.chain] == [True, False, False]


def test_a_handler_whose_job_has_succeeded_needs_no_action_and_no_corrected_job():
    unneeded = Unmet(check("Job", "load", "Failed", "Complete"), "failed", "Complete")
    (cause,) = told("handler", waits={"handler": unneeded}).causes
    assert (cause.needs_action, "corrected" in str(cause.remedies)) == (False, False)
