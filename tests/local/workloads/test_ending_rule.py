"""When a local run in which something has gone wrong is over."""

import pytest

from koncli.local.workloads.endings import Ending, WorkloadState
from konductor_core.conditions.wait_for import Unmet
from konductor_core.models import Check
from konductor_core.models.wait_conditions import parse_condition
from konductor_core.values.identity import ObjectRef


def work(name, outlooks=None, kind="Job", **more):
    """`outlooks` has the outlook of each condition, or `met`."""
    conditions = {parse_condition(words): outlook for words, outlook in (outlooks or {}).items()}
    unmet = [
        Unmet(Check(condition.type, condition.name, "ns", condition.wanted, met=False, message=""), outlook)
        for condition, outlook in conditions.items()
        if outlook != "met"
    ]
    return WorkloadState(ObjectRef(kind, "ns", name), conditions, [unmet], {"app": name}, **more)


def tidy(condition, outlook="pending"):
    return work("tidy", {"job/fetch=Finished": "met", condition: outlook})


FETCH = work("fetch", is_done=True, has_failed=True)
LOAD = work("load", {"job/fetch": "failed"})
LIMITED = LOAD._replace(has_time_limit=True)
WEB = work("web", {"job/fetch": "failed"}, "Deployment", is_endless=True, services=[ObjectRef("Service", "ns", "web")])
ALERT = work("alert", {"job/fetch=Failed": "failed"})


@pytest.mark.parametrize(
    "works, is_over",
    [
        ([FETCH, work("other"), work("its-clean-up", {"job/other=Finished": "pending"})], True),
        ([FETCH, work("alert", {"job/fetch=Failed": "met"})], False),
        ([FETCH, work("alert", {"job/fetch=Failed": "met"}, is_done=True)], True),
        ([FETCH, work("other"), tidy("job/other")], False),
        ([FETCH, LOAD, tidy("job/load=Finished")], True),
        ([FETCH, LOAD, tidy("job[app=load]=Finished:1")], True),
        ([FETCH, tidy("job/last=Finished"), work("last", {"job/load": "pending"}), LOAD], True),
        ([FETCH, LOAD._replace(unmet=[*LOAD.unmet, []]), tidy("job/load=Finished")], False),
        ([FETCH, LIMITED, work("tidy", {"job/load=Finished": "pending"})], False),
        ([FETCH, LIMITED, tidy("job/load")], True),
        ([FETCH, WEB, tidy("service/web")], True),
        ([FETCH, WEB, tidy("deployment/web")], True),
        ([FETCH, tidy("job/missing", "absent")], True),
        ([FETCH, tidy("job/other"), work("other", {"job/tidy": "pending"})], True),
        ([FETCH, tidy("gate/approval")], False),
        ([FETCH, tidy("gate/approval", "failed")], False),
        ([FETCH, tidy("job/other"), work("other", {"gate/approval": "pending"})], False),
        ([work("fetch", is_done=True), ALERT], True),
        ([work("fetch", is_done=True), ALERT, work("other")], False),
        ([work("fetch", is_done=True), ALERT, work("other", {"gate/approval": "pending"})], False),
    ],
)
def test_a_run_is_over_once_nothing_that_it_waits_for_can_start(works, is_over):
    assert Ending(works).is_over == is_over
