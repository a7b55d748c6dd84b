"""A pod that keeps failing to run a Once is a cause, although nothing waits between its attempts."""

import fakeredis
import pytest

from koncli.ui.state import State
from koncli.ui.views import holder
from konductor_core import Konductor
from konductor_core.flows.reading import obstacles, origins
from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.values.origins import Origin


@pytest.fixture
def k():
    with Konductor(fakeredis.FakeRedis(), namespace="etl") as client:
        yield client


@pytest.fixture(params=["v2", None])
def schema(k, request):
    """A Once that two replicas have failed to run."""
    k.once("schema").define(keyed=bool(request.param))
    once = k.once("schema", key=request.param)
    for pod in ("web-a", "web-b"):
        once.begin(holder=f"{pod}/1f").fail("exit code 1")
        k.driver.run(origins.publish("etl", {pod: Origin("Deployment", "web")}))
    crashing(k, "web-a", "web-b")
    return once


def crashing(k, *pods):
    k.driver.run(obstacles.publish("etl", [Obstacle(pod, "container migrate: exit code 1") for pod in pods]))


def test_every_view_names_the_failed_runs_and_their_log(k, schema):
    page = holder.view(State(k.driver.run(read_namespace_snapshot("etl")), 0), "web-b")["explanation"]
    for view in (k.stuck(), k.explain("deployment/web"), k.explain("once/schema"), page):
        (cause,) = view.causes
        assert cause.needs_action
        assert cause.text.endswith("2 runs failed, the last by web-b/1f: exit code 1")
        assert cause.remedies[0].command == "kubectl -n etl logs pod/web-b --all-containers --ignore-errors"
    assert [line.object for line in k.stuck().stuck] == [schema.status().ref.id]


def test_the_failure_needs_no_action_after_a_rollback(k, schema):
    crashing(k, "other")
    assert k.stuck().causes == k.stuck().stuck == ()


def test_the_failure_needs_no_action_after_a_successful_run(k, schema):
    schema.begin(holder="web-a/2e").complete()
    assert k.stuck().causes == k.stuck().stuck == ()


def test_a_retry_does_not_hide_the_failed_runs(k, schema):
    crashing(k)
    run = schema.begin(holder="web-a/2e")
    assert "2 runs failed" in k.explain("web-a").chain[-1].text
    run.complete()
