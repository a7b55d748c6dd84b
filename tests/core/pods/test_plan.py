"""The plan of a pod: where each step waits, in which order, and who keeps the leases."""

import pytest

from konductor_core.pods.parsed_annotations import Arrive, AwaitedLatch, ParsedAnnotations
from konductor_core.pods.plan import Custody, LeaseStep, Plan

LOCK = {"acquire_mutex": "m"}
ALL = {"wait_for": "job/j", "wait_barrier": "b", **LOCK}
GANG = {"wait_barrier": "b, gang, c", "arrive_barrier": "up, gang", "arrive_on": "start"}


def plan_of(annotations, init="", **options):
    wanted = ParsedAnnotations.from_annotations(
        {f"konductor.io/{k.replace('_', '-')}": v for k, v in annotations.items()}
    )
    return Plan.of(wanted, [{"name": name} for name in init.split()], **options)


def word(step):
    if isinstance(step, AwaitedLatch | Arrive):
        return f"{'wait' if isinstance(step, AwaitedLatch) else 'arrive'}:{step.name}"
    return step.name if isinstance(step, LeaseStep) else step["name"]


def at_gate(plan):
    return " ".join(step.name for steps in plan.scheduling_gate for step in steps)


@pytest.mark.parametrize(
    "annotations, gate, init, custody",
    [
        ({}, "", "x y", None),
        ({"wait_for": "job/j"}, "j", "x y", None),
        (ALL, "j", "wait:b x y ACQUIRE", Custody.KEEPER),
        ({**ALL, "wait_mode": "schedule"}, "j b m", "x y ACQUIRE", Custody.PARKED),
        ({**ALL, "sidecar": "false"}, "j b m", "x y", Custody.BOUND),
        ({"wait_barrier": "b", "sidecar": "false"}, "b", "x y", None),
        ({"api": "true"}, "", "x y SERVE_API", None),
        ({**LOCK, "acquire_for": "x"}, "", "ACQUIRE x END_INIT y", Custody.KEEPER),
        ({**LOCK, "acquire_for": "y, app"}, "", "x ACQUIRE y END_INIT", Custody.KEEPER),
        ({**ALL, "init_first": "y"}, "j", "y wait:b x ACQUIRE", Custody.KEEPER),
        ({**GANG, **LOCK}, "", "wait:b arrive:gang wait:gang wait:c x y ACQUIRE arrive:up", Custody.KEEPER),
    ],
    ids=str,
)
def test_each_step_has_its_place(annotations, gate, init, custody):
    plan = plan_of(annotations, "x y")
    assert (at_gate(plan), " ".join(map(word, plan.init)), plan.custody) == (gate, init, custody)
    assert plan.adds_containers == (init != "x y")


@pytest.mark.parametrize(
    "init, order",
    [("istio-init x", "x ACQUIRE istio-init"), ("x istio-init istio-proxy", "istio-init istio-proxy x ACQUIRE")],
)
def test_the_steps_reach_redis_beside_a_service_mesh(init, order):
    assert " ".join(map(word, plan_of(LOCK, init).init)) == order


@pytest.mark.parametrize(
    "more, covered, releases_after_init",
    [
        ({}, "", False),
        ({"acquire_for": "x, z"}, "x y z", True),
        ({"acquire_for": "y, app"}, "y z", False),
        ({"acquire_for": "*", "init_first": "y"}, "x z", False),
        ({"sidecar": "false"}, "x y z", False),
    ],
    ids=str,
)
def test_the_leases_cover_the_containers_from_the_first_named_one(more, covered, releases_after_init):
    plan = plan_of({**LOCK, **more}, "x y z")
    assert (" ".join(plan.covered), plan.releases_after_init) == (covered, releases_after_init)


@pytest.mark.parametrize("on, end", [("success", ["b"]), ("completion", ["b"]), ("start", [])])
def test_the_controller_arrives_at_the_end(on, end):
    assert [arrive.name for arrive in plan_of({"arrive_barrier": "b", "arrive_on": on}).end] == end


@pytest.mark.parametrize("annotations, gate", [({"wait_barrier": "b", **LOCK}, "b m"), (ALL, "j")], ids=str)
def test_a_gated_pod_that_lacks_its_wait_mode_passes_only_if_the_gate_was_for_conditions(annotations, gate):
    assert at_gate(plan_of(annotations, is_gated=True)) == gate
