"""Runs are ordered by the creation of their Jobs, whenever each run first reaches a barrier."""

from dataclasses import replace

import pytest

from konductor_core.controller.objects.projection import project
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.models import Failure
from konductor_core.rule_flows.superseded import with_followers
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.core.rules.bodies import CREATED, job
from tests.core.rules.counting import counted


@pytest.mark.parametrize(
    "keys, red_ms, is_past",
    [
        ("green red", 1_000, True),
        ("red green", 3_000, False),
        *(("red green", unknown_or_equal, True) for unknown_or_equal in (0, 2_000)),
        *(("green red", unknown_or_equal, False) for unknown_or_equal in (0, 2_000)),
    ],
)
def test_a_success_is_later_if_its_jobs_are_newer_or_else_its_key(real, keys, red_ms, is_past):
    k = real.k
    k.barrier("b").define(2, keyed=True)
    for key in keys.split():
        k.barrier("b", key=key).arrive("deploy")
    k.barrier("b", key="green").arrive("test")
    for key, began_ms in (("green", 2_000), ("red", red_ms), ("green", 9_000)):  # the last Job of a run may come late
        k.driver.run(pod_arrivals.report(ObjectKeys(k.namespace, Kind.BARRIER, "b", key), [], began_ms=began_ms))
    assert k.barrier("b", key="red").status().has_later_success == is_past
    assert not k.barrier("b", key="green").status().has_later_success
    k.barrier("b", key="red").reset()
    assert not k.barrier("b", key="red").status().has_later_success, "a run that is repeated is the newest"


def test_a_run_begins_with_its_oldest_job():
    assert counted(job(uid="late", created=CREATED + 9), job("Failed")).began_ms == CREATED * 1000


DELETED = Failure(id="test", job="test", reason="deleted", at_ms=5_432, lost=1, job_state="deleted", job_time_ms=1_000)


def supersede(k):
    """Let v2 succeed, and then let the older v1 fail because of superseded work."""
    k.barrier("b").define(1, keyed=True, on_failure="Fail")
    k.barrier("b", key="v2").arrive("test")
    row = pod_arrivals.Expected("test", "test", replace(DELETED, follows_superseded=True), 1)
    for key, rows, began_ms in (("v2", [], 2_000), ("v1", [row], 1_000)):
        k.driver.run(pod_arrivals.report(ObjectKeys(k.namespace, Kind.BARRIER, "b", key), rows, began_ms=began_ms))
    return k.barrier("b", key="v1").status().ref


def test_kubectl_shows_the_green_run_and_not_an_older_superseded_one(real):
    supersede(real.k)
    shown = project(real.k.barrier("b").status(), {}, 1, keys=real.k.barrier("b").keys(20))
    assert (shown["phase"], shown.get("blockedBy")) == ("Open", None)


@pytest.mark.parametrize("job_time_ms, needs_action", [(1_000, False), (3_000, True)])
def test_a_deleted_job_stays_excused_when_the_next_leader_dates_it_by_its_tombstone(real, job_time_ms, needs_action):
    row = pod_arrivals.Expected("test", "test", replace(DELETED, at_ms=5_000, job_time_ms=job_time_ms), 1)
    (reported,) = real.k.driver.run(with_followers(supersede(real.k), [row]))
    assert reported.failure.needs_action == needs_action
