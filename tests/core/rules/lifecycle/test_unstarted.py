"""A pod that has permits and does not start keeps them, gives them back, or is deleted."""

from dataclasses import replace

import pytest

from konductor_core.rules.lifecycle.decisions import (
    START_TIMED_OUT,
    FailedStart,
    StartVerdict,
    Stop,
    follow_start,
    judge_start,
)
from konductor_core.rules.lifecycle.pods import Containers
from tests.core.rules.lifecycle.holders import RUNNING, pod
from tests.support.snapshots import mutex

STUCK = replace(pod(), containers=Containers(stuck="app"))


@pytest.mark.parametrize(
    "change, expected",
    [
        pytest.param({}, ("app", 1, 3), id="still stuck"),
        pytest.param({"containers": Containers()}, ("app", 1, 3), id="another attempt"),
        pytest.param({"containers": Containers(stuck="next")}, ("next", 5, None), id="another container"),
        pytest.param({"uid": "later"}, ("app", 5, None), id="a stuck namesake"),
        pytest.param({"uid": "later", "containers": Containers()}, None, id="a healthy namesake"),
        pytest.param({"containers": RUNNING}, None, id="started"),
        pytest.param({"phase": "Failed"}, None, id="ended"),
        pytest.param({"deleting": True}, None, id="terminating"),
    ],
)
def test_the_start_timeout_counts_for_one_container_of_one_pod(change, expected):
    changed = replace(STUCK, **change)
    start = follow_start(FailedStart(STUCK, "app", 1, 3), changed, 5)
    assert start == (expected and FailedStart(changed, *expected))


AWAITED, REFUSED = [mutex("m", "p", "rival")], [mutex("m", "p", counters={"refusals": 2})]


@pytest.mark.parametrize(
    "holder, held, now, refusals, expected",
    [
        pytest.param(STUCK, AWAITED, 11, None, (0, True), id="another waits"),
        pytest.param(STUCK, AWAITED, 10.9, None, (0, False), id="too early"),
        pytest.param(pod(), AWAITED, 11, None, (0, False), id="during an attempt"),
        pytest.param(STUCK, [], 11, None, (None, False), id="holds nothing"),
        pytest.param(STUCK, REFUSED, 11, None, (2, False), id="refusals before the first look"),
        pytest.param(STUCK, REFUSED, 11, 2, (2, False), id="no refusal since"),
        pytest.param(STUCK, REFUSED, 11, 0, (0, True), id="refusals since"),
    ],
)
def test_a_stuck_pod_is_deleted_after_its_timeout_if_others_need_its_permits(holder, held, now, refusals, expected):
    start, verdict = judge_start(FailedStart(holder, "app", 1, refusals), held, now)
    assert start.refusals == expected[0]
    assert verdict.action == ("delete" if expected[1] else "keep")
    assert Stop("StartTimedOut", is_marked=False) == START_TIMED_OUT


CUSTODY = {"keeper": {}, "parked": {"wait_mode": "schedule"}, "bound": {"sidecar": "false"}}
STATES = {
    "no node": {},
    "no sandbox": {"node": "n"},
    "pulling": {"node": "n"},
    "sandbox": {"node": "n", "containers": Containers(has_sandbox=True)},
    "stuck": {"node": "n", "containers": Containers(has_sandbox=True, stuck="app")},
}
UNSCHEDULED = "was not scheduled within 30s"
NO_CONTAINER = "has no container on node n after 10s (konductor.io/start-timeout)"
NOT_STARTED = "has not started within 10s (konductor.io/start-timeout)"


def judged(custody, state, seconds, held, **facts):
    holder = replace(pod(schedule_timeout="30s", **CUSTODY[custody]), **STATES[state])
    start = FailedStart(holder, holder.containers.stuck, 100, has_pulled=state == "pulling")
    return judge_start(start, held, 100 + seconds, **facts)[1]


@pytest.mark.parametrize(
    "custody, state, seconds, held, verdict",
    [
        ("parked", "no node", 29, AWAITED, ("keep", "", 1)),
        ("parked", "no node", 30, [], ("give back", UNSCHEDULED, 0)),
        ("parked", "no sandbox", 9, AWAITED, ("keep", "", 1)),
        (
            "parked",
            "no sandbox",
            10,
            [],
            ("give back", f"{NO_CONTAINER}, perhaps for want of a volume or a network", 0),
        ),
        ("parked", "pulling", 99, AWAITED, ("keep", "", None)),
        ("parked", "sandbox", 99, AWAITED, ("keep", "", None)),
        ("parked", "stuck", 10, AWAITED, ("delete", NOT_STARTED, 0)),
        ("parked", "stuck", 99, [], ("keep", "", 0)),
        ("bound", "no node", 29, AWAITED, ("keep", "", 1)),
        ("bound", "no node", 30, AWAITED, ("delete", f"{UNSCHEDULED} (konductor.io/schedule-timeout)", 0)),
        ("bound", "no node", 99, [mutex("m", "p")], ("keep", "", 0)),
        ("bound", "no sandbox", 9, AWAITED, ("keep", "", 1)),
        ("bound", "no sandbox", 10, AWAITED, ("delete", NO_CONTAINER, 0)),
        ("bound", "no sandbox", 99, [mutex("m", "p")], ("keep", "", 0)),
        ("bound", "pulling", 99, AWAITED, ("keep", "", None)),
        ("bound", "stuck", 10, AWAITED, ("delete", NOT_STARTED, 0)),
        ("keeper", "stuck", 9, AWAITED, ("keep", "", 1)),
        ("keeper", "stuck", 10, AWAITED, ("delete", NOT_STARTED, 0)),
    ],
)
def test_only_a_pod_that_would_acquire_again_gives_its_permits_back(custody, state, seconds, held, verdict):
    assert judged(custody, state, seconds, held) == StartVerdict(*verdict)


@pytest.mark.parametrize("state", ["no sandbox", "pulling", "sandbox"])
@pytest.mark.parametrize("custody, action", [("parked", "give back"), ("bound", "keep")])
def test_a_node_that_is_not_ready_frees_only_parked_permits_at_once(custody, action, state):
    assert judged(custody, state, 0, AWAITED, is_node_ready=False).action == action
