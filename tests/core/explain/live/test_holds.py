"""`check`, `explain` and the count of arrivals know holds, members and superseded pods."""

from dataclasses import replace

import pytest

from konductor_core.models.objects import Missing
from konductor_core.rules.arrivals.attempts import Attempt
from tests.core.check.manifests import example
from tests.core.explain.live.given import held
from tests.support.snapshots import barrier, lines, listener, told, waiter

STAGING, HOLD = "staging-releases", "        konductor.io/hold-until: barrier/tested\n"
OF_TEST = f"konductor.io/acquire-mutex: staging\n{HOLD}        konductor.io/arrive-barrier: tested"


@pytest.mark.parametrize(
    "file,old,new,text",
    [
        (
            "objects.yaml",
            "  timeout: 30m\n",
            "",
            "never: job/deploy-v41 holds until barrier/tested, which has no timeout",
        ),
        (
            "releases.yaml",
            "barrier/tested",
            "barrier/tsted",
            "holds until barrier/tsted, which is defined by no manifest",
        ),
        (
            "releases.yaml",
            OF_TEST,
            OF_TEST.replace(HOLD, ""),
            "job/deploy-v41 holds mutex/staging until barrier/tested/v41, where job/test-v41 cannot arrive meanwhile",
        ),
    ],
)
def test_check_finds_a_hold_that_does_not_end(file, old, new, text):
    assert any(text in str(each) for each in example(STAGING, file, old, new).findings)


def test_explain_follows_a_hold_to_its_barrier():
    snapshot = held("barrier/b", waiters=(waiter("next"),)), barrier("b", 1, missing=(Missing("test", "test"),))
    found = told("next", *snapshot)
    assert [line.strip() for line in lines(found)[1:3]] == [
        (
            "barrier/b has held mutex/m for 1m; "
            "it is kept until barrier/b has opened or failed, although none of its pods runs now"
        ),
        "barrier/b: 0 of 1 have arrived, 1 is missing: test",
    ]
    assert not found.to_dict()["deadlock"]


def test_a_barrier_that_needs_a_waiter_of_its_own_hold_is_a_deadlock():
    queue = (waiter("test-x7k2p", pod="test-x7k2p"),)
    found = told("test", held("barrier/b", waiters=queue), barrier("b", 1, missing=(Missing("test", "test"),)))
    assert found.summary == (
        "likely a deadlock: test-x7k2p waits for mutex/m, which barrier/b holds; "
        "barrier/b waits for barrier/b, where test-x7k2p has not arrived"
    )


def test_a_job_that_waits_between_its_pods_for_a_waiter_of_its_hold_is_a_deadlock():
    queue = (waiter("other-x7k2p", pod="other-x7k2p"),)
    waits = barrier("b", 1, missing=(Missing("other", "other"),))
    waits = replace(waits, waiters=(listener("load-1-b2c4d", "load-1-b2c4d"),))
    assert told("other", held("job/load/0a1b2c3d", waiters=queue), waits).to_dict()["deadlock"]


def test_a_member_is_explained_by_its_pod_or_job():
    snapshot = held("job/load/0a1b2c3d", "load-0-x7k2p", "load-1-b2c4d", superseded_by="new")
    for name in ("load", "load-1-b2c4d"):
        assert lines(told(name, snapshot))[-1].strip() == (
            "job/load/0a1b2c3d (pods load-0-x7k2p and load-1-b2c4d) has held mutex/m for 1m; "
            "new has asked it to stop, and goes on when it has"
        )


@pytest.mark.parametrize(
    "container,stopped,on",
    [("konductor-acquire", "", "success"), ("app", "Superseded", "success"), ("app", "", "completion")],
)
def test_the_end_of_a_superseded_pod_is_no_completion(container, stopped, on):
    annotations = {"konductor.io/arrive-barrier": "b", "konductor.io/arrive-on": "completion"}
    annotations |= {"arrival.konductor.io/stopped": stopped} if stopped else {}
    status = {"phase": "Failed", "containerStatuses": [{"name": container, "state": {"terminated": {"exitCode": 7}}}]}
    pod = Attempt.of(
        {"metadata": {"name": "p", "namespace": "etl", "uid": "u", "annotations": annotations}, "status": status}
    )
    assert ([each.on for each in pod.targets], "(Superseded)" in pod.why) == ([on], bool(stopped))
