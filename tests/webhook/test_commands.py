"""Each annotation reaches the sidecar: the webhook writes the command, and the sidecar's parser reads it."""

from unittest.mock import call

import pytest

from konductor_core.values.identity import Kind, ObjectRef
from konductor_sidecar.keeper import KeeperOptions
from tests.webhook.commands import parsed
from tests.webhook.pods import container, injected, named

LOCK = {"acquire-mutex": "schema"}
INIT = [container("fetch"), container("proxy", restartPolicy="Always"), container("migrate")]
BARRIER, GATE = ObjectRef(Kind.BARRIER, "", "b", "eu"), ObjectRef(Kind.GATE, "", "g")
KEEPER = KeeperOptions("continue", None, takes_offers=True, release_after=())
MIGRATING = {"on_lost": "delete-pod", "init_grace_ms": 600_000}
ACQUIRE = {
    "ttl": None,
    "timeout": None,
    "priority": 0,
    "holder": None,
    "is_hold": False,
    "after": (),
    "namespace": None,
    "hands_over": True,
    "is_keeper": False,
}


def started(annotations, name, **spec):
    return parsed(named(injected(annotations, **spec), f"konductor-{name}"))


@pytest.mark.parametrize(
    "annotations, changes",
    [
        ({}, MIGRATING),
        ({"on-lost": "continue"}, {**MIGRATING, "on_lost": "continue"}),
        ({"acquire-namespace": "warehouse"}, {**MIGRATING, "namespace": "warehouse"}),
        ({"early-release": "true"}, {**MIGRATING, "release_after": ("app",)}),
        ({"acquire-for": "app"}, {"on_lost": "delete-pod"}),
        ({"acquire-for": "migrate"}, {**MIGRATING, "releases_after_init": True}),
        ({"acquire-for": "fetch", "on-lost": "continue"}, {"init_grace_ms": 600_000, "releases_after_init": True}),
        ({"acquire-for": "migrate, app"}, MIGRATING),
        ({"acquire-for": "*"}, MIGRATING),
        ({"acquire-for": "*", "init-first": "fetch, migrate"}, {"on_lost": "delete-pod"}),
        ({"acquire-for": "*", "wait-mode": "schedule", "wait-for": "job/seed"}, MIGRATING),
    ],
    ids=str,
)
def test_the_keeper_gets_its_task(annotations, changes):
    work, asked = started({**LOCK, **annotations}, "keeper", initContainers=INIT, terminationGracePeriodSeconds=600)
    task, acquire_in_keeper = asked.args
    assert (work, task, callable(acquire_in_keeper)) == ("keep", KEEPER._replace(**changes), True)


@pytest.mark.parametrize("spec, grace_ms", [({}, 30_000), ({"terminationGracePeriodSeconds": 0}, 0)])
def test_a_keeper_outlasts_a_migration_with_any_grace_period(spec, grace_ms):
    _, asked = started({**LOCK, "acquire-for": "migrate"}, "keeper", initContainers=INIT, **spec)
    assert asked.args[0].init_grace_ms == grace_ms


@pytest.mark.parametrize("host_network", [False, True])
def test_a_keeper_with_the_api_gets_the_same_task(host_network):
    annotations = {**LOCK, "acquire-for": "*", "api": "true"}
    spec = {"initContainers": INIT, "terminationGracePeriodSeconds": 600, "hostNetwork": host_network}
    expected = call(KEEPER._replace(**MIGRATING), loopback=not host_network)
    assert started(annotations, "keeper", **spec) == ("keep with the API", expected)


@pytest.mark.parametrize(
    "names, name, on_lost, unless_lost",
    [
        ("migrate", "release", {}, True),
        ("migrate", "release", {"on-lost": "continue"}, False),
        ("*", "init-done", {}, True),
        ("*", "init-done", {"on-lost": "continue"}, False),
    ],
)
def test_the_app_starts_after_a_lost_lease_only_if_the_pod_continues(names, name, on_lost, unless_lost):
    found = started({**LOCK, "acquire-for": names, **on_lost}, name, initContainers=INIT)
    assert found == ("end-init", call(unless_lost=unless_lost))


@pytest.mark.parametrize(
    "annotations, changes",
    [
        ({}, {}),
        ({"ttl": "90s", "acquire-timeout": "1h", "priority": "-5"}, {"ttl": "1m30s", "timeout": "1h", "priority": -5}),
        ({"acquire-namespace": "warehouse"}, {"namespace": "warehouse"}),
        ({"hold-until": "barrier/tested", "run": "v1"}, {"holder": "barrier/tested/v1", "is_hold": True}),
        ({"wait-barrier": "b/eu:5m", "wait-gate": "g"}, {"after": ((BARRIER, "5m"), (GATE, None))}),
        ({"wait-gate": "g", "wait-for": "job/seed"}, {"after": ((GATE, None),)}),
        ({"wait-gate": "g", "wait-mode": "schedule"}, {}),
    ],
    ids=str,
)
def test_the_acquire_gets_its_locks_and_terms(annotations, changes):
    found = started({"acquire-semaphore": "gpu=2", "acquire-mutex": "table/orders", **annotations}, "acquire")
    assert found == ("acquire", call({"semaphore/gpu": 2, "mutex/table/orders": 1}, **{**ACQUIRE, **changes}))


def test_each_wait_gets_its_own_timeout_and_an_arrival_its_object():
    annotations = {"wait-barrier": "b/eu:5m", "wait-gate": "g", "arrive-barrier": "up", "arrive-on": "start"}
    commands = [parsed(each) for each in injected(annotations)["spec"]["initContainers"]]
    assert commands == [
        ("wait", call([(BARRIER, "5m"), (GATE, None)])),
        ("arrive", call(ObjectRef(Kind.BARRIER, "", "up"))),
    ]
