"""A hold that pods of an earlier release have begun goes on under the present one."""

import pytest

from konductor_core import LeaseLost
from konductor_core.flows import holds
from tests.releases.choosing import stored_by
from tests.releases.programs import RUN, k, mutex, new_pod, old
from tools.releases import FOURTH, since

__all__ = ["k", "mutex", "old"]

pytestmark = pytest.mark.extended


def old_pod(old):
    token = old(f"(lease := k.as_pod(is_hold=True).mutex('m').lock(holder={RUN!r}, timeout=0)).token")
    old("lease.release()")
    return int(token)


@stored_by(since(FOURTH))
def test_a_later_step_has_the_token_of_the_hold_and_is_not_taken_for_the_first(old, mutex, k):
    token, known = old_pod(old), {}
    k.driver.run(holds.list_holds("etl", known))
    k.driver.run(holds.renew(known[RUN]))
    assert [(hold.holder, hold.state, hold.token) for hold in mutex.status().holds] == [(RUN, "active", token)]
    assert new_pod(k) == token
    k.driver.run(holds.renew(known[RUN]))
    k.driver.run(holds.conclude(known[RUN], "Failed"))
    mutex.lock(timeout=0).release()
    with pytest.raises(LeaseLost, match="mutex/m went to job"):
        new_pod(k)


def test_pods_of_the_previous_release_and_present_ones_have_one_token(old, mutex, k):
    assert old_pod(old) == new_pod(k) == old_pod(old)


@stored_by(since(FOURTH))
def test_a_hold_that_was_lost_before_the_upgrade_stays_lost(old, mutex, k):
    old_pod(old)
    old(f"mutex.force_release({RUN!r})")
    with pytest.raises(LeaseLost, match="mutex/m was lost"):
        new_pod(k)
    assert [hold.state for hold in mutex.status().holds] == ["lost"]
