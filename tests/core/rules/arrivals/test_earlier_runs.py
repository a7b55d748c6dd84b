"""A new Job is warned of a barrier that an earlier run has opened, and of no other."""

import pytest

from konductor_core.models import BarrierSpec
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.earlier_runs import barrier_uses, earlier_run_warning
from konductor_core.rules.arrivals.jobs import pod_of
from konductor_core.rules.schedules import FIRST_CREATED
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import KubeJob

BEFORE, CREATED, AFTER = 1_000, 2_000, 3_000
ONE, QUORUM = BarrierSpec(1), BarrierSpec(2, quorum=1)
ARRIVES = {"arrive-barrier": "b"}
HOLDS = {"acquire-mutex": "m", "hold-until": "barrier/b"}
GANG = ARRIVES | {"wait-barrier": "b", "arrive-on": "start"}
JOB_SET = {"ownerReferences": [{"kind": "JobSet", "name": "set", "controller": True}]}

CASES = {
    "first run": (ARRIVES, ONE, {}, {}, 0),
    "second run": (ARRIVES, ONE, {"j": BEFORE}, {}, 1),
    "another name": (ARRIVES, ONE, {"old": BEFORE}, {}, 1),
    "expected was raised": (ARRIVES, BarrierSpec(2), {"old": BEFORE}, {}, 1),
    "own retry": (ARRIVES, ONE, {"j": AFTER}, {}, 0),
    "rerun": (ARRIVES, ONE, {"j": BEFORE}, {"annotations": {FIRST_CREATED: rfc3339(0)}}, 0),
    "cyclic": (ARRIVES, BarrierSpec(1, cyclic=True), {"j": BEFORE}, {}, 0),
    "late": (ARRIVES, QUORUM, {"other": BEFORE}, {}, 0),
    "late, and has arrived since": (ARRIVES, QUORUM, {"other": BEFORE, "j": AFTER}, {}, 0),
    "quorum, all have arrived": (ARRIVES, QUORUM, {"a": BEFORE, "b": BEFORE}, {}, 1),
    "quorum, same work": (ARRIVES, QUORUM, {"j/1": BEFORE}, {}, 1),
    "quorum, same ID": (ARRIVES | {"arrival-id": "x"}, QUORUM, {"x": BEFORE}, {}, 1),
    "waiter": ({"wait-barrier": "b"}, ONE, {"old": BEFORE}, {}, 0),
    "hold": (HOLDS, ONE, {"old": BEFORE}, {}, 1),
    "hold and arrival": (HOLDS | ARRIVES | {"run": "v1"}, ONE, {"old": BEFORE}, {}, 1),
    "gang": (GANG, ONE, {"j": BEFORE}, {}, 1),
    "restarted gang": (GANG, ONE, {"j": BEFORE}, JOB_SET, 0),
}


@pytest.mark.parametrize("case", CASES)
def test_only_a_job_of_a_later_run_is_warned(case):
    asked, spec, arrivals, metadata, count = CASES[case]
    template = {"metadata": {"annotations": {f"konductor.io/{name}": value for name, value in asked.items()}}}
    job = KubeJob(
        {"metadata": {"name": "j", "namespace": "etl", "uid": "u", **metadata}, "spec": {"template": template}}
    )
    status = {"arrived": len(arrivals), "arrivals": [{"id": name, "at": rfc3339(at)} for name, at in arrivals.items()]}
    if arrivals:
        status |= {"phase": "Open", "openedAt": rfc3339(min(arrivals.values()))}
    warnings = [earlier_run_warning(job, use, spec, status, CREATED) for use in barrier_uses(Attempt.read(pod_of(job)))]
    assert [text.rpartition(": ")[2] for text in warnings if text] == ["koncli barrier reset b -n etl"] * count
