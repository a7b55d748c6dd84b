"""The commands that explanations and errors offer do what they say when they are run, also for keys."""

from dataclasses import fields, replace
from typing import TYPE_CHECKING

import pytest

from konductor_core.errors import Failed
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.models import Failure, SemaphoreSpec
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.support.clocks import AgeingClock
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.cli.running import Cli, Running

KEY, WRITTEN = "eu/last night", "eu/last%20night"


def waiter(cli: Cli, *arguments: str, name: str = "loader") -> Running:
    """Start a command as a pod of this name, and wait until it waits."""
    started = cli.start(*arguments, KONDUCTOR_HOLDER=name, POD_NAME=name)
    until(lambda: name in cli.k.stuck().pods, f"{name} waits", timeout=30)
    return started


def remedy(cli: Cli, verb: str, subject: str = "loader") -> None:
    """Run the command with this verb that the explanation offers. A number that it leaves open is 1."""
    (command,) = [each.command for each in cli.k.explain(subject).remedies if f" {verb} " in each.command]
    done = cli.shell(command.replace(" N ", " 1 "))
    assert done.code == 0, (command, done.err)


def test_an_offered_arrival_opens_the_run_that_is_waited_for(cli: Cli) -> None:
    cli.k.barrier("extracted").define(1, keyed=True)
    waiting = waiter(cli, "barrier", "wait", f"extracted/{WRITTEN}")
    remedy(cli, "arrive")
    assert waiting.end().code == 0


def test_an_offered_command_opens_the_key_of_a_gate(cli: Cli) -> None:
    cli.ok("gate", "create", "approved", "--keyed")
    waiting = waiter(cli, "gate", "wait", f"approved/{WRITTEN}")
    remedy(cli, "open")
    assert waiting.end().code == 0


def test_a_missing_object_is_created_with_keys_if_a_key_is_waited_for(cli: Cli) -> None:
    waiting = waiter(cli, "semaphore", "acquire", f"api/{WRITTEN}", "--wait")
    remedy(cli, "create")
    assert waiting.end().code == 0


@pytest.mark.parametrize(
    "options, target",
    [
        ("--window=1h", "api"),
        ("--keyed --key-ttl=3h --ttl=7m --policy=Backfill --max-bypass=9s -l team=data", f"api/{WRITTEN}"),
    ],
)
def test_offered_permits_change_nothing_else_of_a_semaphore(cli: Cli, options: str, target: str) -> None:
    cli.ok("semaphore", "create", "api", "--permits=0", *options.split())
    before = cli.k.semaphore("api").status()
    waiting = waiter(cli, "semaphore", "acquire", target, "--wait")
    remedy(cli, "create")
    after = cli.k.semaphore("api").status()
    assert (after.spec, after.labels) == (replace(before.spec, permits=1), before.labels)
    cli("semaphore", "acquire", target, "--timeout=0")  # a key has the new spec at its next use
    assert waiting.end().code == 0


def test_a_deadlock_at_a_barrier_ends_without_an_arrival(cli: Cli) -> None:
    cli.k.barrier("extracted").define(2, keyed=True)
    cli.k.mutex("table").define()
    cli.k.mutex("table").lock(holder="loader")
    waiter(cli, "barrier", "wait", f"extracted/{WRITTEN}")
    extract = waiter(cli, "mutex", "lock", "table", name="extract-x7k2p")
    cli.k.driver.run(pod_arrivals.expect(ObjectKeys("etl", Kind.BARRIER, "extracted", KEY), {"uid": "extract"}))
    assert cli.k.explain("loader").deadlock
    remedy(cli, "force-release")
    assert extract.end().code == 0
    assert cli.k.barrier("extracted", key=KEY).status().arrived == 0


def test_the_hint_of_a_failed_run_reopens_that_run_only(cli, valkey_server):
    cli.k.barrier("extracted").define(1, keyed=True, timeout="1h")
    cli.k.barrier("extracted", key="tonight").arrive("orders")
    assert cli("barrier", "wait", f"extracted/{WRITTEN}", "--timeout=10ms").code == 3
    with valkey_server.client() as client:
        AgeingClock(client).advance(3_600_000)
    assert "has failed" in cli("barrier", "wait", f"extracted/{WRITTEN}").err
    hint = cli("barrier", "arrive", f"extracted/{WRITTEN}", "orders").err.partition("hint: ")[2]
    assert cli.shell(hint).code == 0, hint
    assert hint == f"koncli barrier reopen extracted/{WRITTEN}\n"
    assert cli.k.barrier("extracted", key="tonight").status().arrived == 1


def test_hints_name_the_key_that_the_error_is_about(cli: Cli) -> None:
    for kind in ("once", "mutex"):
        cli.ok(kind, "create", "load", "--keyed")
    target = f"load/{WRITTEN}"
    cli.ok("mutex", "lock", target, "--holder=first")
    assert f"koncli mutex status {target} shows" in cli("mutex", "unlock", target, "--holder=second").err
    cli.ok("once", "begin", target, "--holder=first")
    assert f"koncli once begin {target}\n" in cli("once", "complete", target, "--holder=second").err


@pytest.mark.parametrize(
    "arrivals, cause",
    [
        ([], "barrier/extracted/monday: nothing is known to use this key"),
        (["orders"], "barrier/extracted/monday: 1 of 2 have arrived"),
    ],
)
def test_a_key_that_only_a_gate_waits_for_is_no_missing_object(cli, arrivals, cause):
    cli.k.barrier("extracted").define(2, keyed=True)
    cli.k.gate("go").define([{"type": "Barrier", "name": "extracted", "key": "monday"}])
    for arrival in arrivals:
        cli.k.barrier("extracted", key="monday").arrive(arrival)
    waiter(cli, "gate", "wait", "go")
    (found,) = cli.k.explain("loader").causes
    assert (found.type, found.text[: len(cause)]) == ("unknown", cause)
    assert not [remedy for remedy in found.remedies if " create " in remedy.command or "if you meant" in remedy.text]


SETTINGS = [
    {
        "ttl": "7m",
        "policy": "Backfill",
        "max_bypass": "9s",
        "max_hold": "2h",
        "max_per_namespace": 1,
        "slots": ["a", "b"],
    },
    {"window": "1m", "keyed": True, "key_ttl": "3h", "overrides": {"a b": 5}},
]


@pytest.mark.parametrize("settings", SETTINGS)
def test_more_permits_change_nothing_else(cli, settings):
    cli.k.semaphore("db").define(0, **settings)
    before = cli.k.semaphore("db").status().spec
    waiter(cli, "semaphore", "acquire", "db/eu" if before.keyed else "db", "--wait")
    remedy(cli, "create")
    assert cli.k.semaphore("db").status().spec == replace(before, permits=1)


def test_those_settings_have_every_field_of_a_semaphore():
    assert {"permits"}.union(*SETTINGS) == {field.name.removesuffix("_ms") for field in fields(SemaphoreSpec)}


@pytest.mark.parametrize("is_superseded", [False, True])
@pytest.mark.parametrize("kind", [Kind.BARRIER, Kind.WAITGROUP])
def test_a_waiter_behind_superseded_work_is_not_told_to_reopen(cli, kind, is_superseded):
    cli.k.barrier("tested").define(1, keyed=True, on_failure="Fail")
    cli.k.waitgroup("tested").define(keyed=True, on_failure="Fail")
    cli.k.waitgroup("tested", key="v1").add()
    waiting = waiter(cli, kind.key, "wait", "tested/v1")
    failure = Failure(id="test", job="test", reason="why", at_ms=1, lost=1, is_superseded=is_superseded)
    keys = ObjectKeys(cli.k.namespace, kind, "tested", "v1")
    cli.k.driver.run(pod_arrivals.report(keys, [pod_arrivals.Expected("test", "test", failure, 1)], 0))
    with pytest.raises(Failed) as later:
        getattr(cli.k, kind.key)("tested", key="v1").wait()
    for advice in (waiting.end().err, later.value.hint):
        assert ("no repair" if is_superseded else f"koncli explain {kind.key}/tested/v1 -n etl") in advice
        assert "reopen" not in advice
