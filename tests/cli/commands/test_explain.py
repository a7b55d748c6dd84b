"""`koncli explain` on real servers: who waits for what, a deadlock of two processes, names, and what it prints."""

import asyncio
import os
import re
import signal
import subprocess
import sys
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core import AsyncKonductor, Konductor
from konductor_core.errors import NotFound, Unavailable
from konductor_core.flows.reading import namespace_snapshots
from tests.support.servers import free_port, until

if TYPE_CHECKING:
    from konductor_core.explain.live.explanation import Explanation
    from tests.cli.running import Cli

PARTNER = """
import sys
from konductor_core import Konductor
mine, other = sys.argv[1:3]
with Konductor(holder=sys.argv[3]) as k, k.mutex(mine).lock(renew=True):
    print("holds", flush=True)
    sys.stdin.readline()
    k.mutex(other).lock(timeout="60s").release()
"""


def partner(cli: Cli, mine: str, other: str, name: str) -> subprocess.Popen[str]:
    """Start a process that holds one mutex and, when told, waits for the other."""
    process = subprocess.Popen(
        [sys.executable, "-c", PARTNER, mine, other, name],
        env=cli.env | {"PATH": os.environ["PATH"]},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdout is not None
    assert process.stdout.readline() == "holds\n"
    return process


def known(cli: Cli, what: str) -> bool:
    """Tell whether there is anything to explain."""
    try:
        cli.k.explain(what)
    except NotFound:
        return False
    return True


def explained(cli: Cli, what: str) -> Any:
    return cli("explain", what, "-o", "json").json


def test_two_processes_that_wait_for_each_others_mutex_are_a_deadlock_until_one_is_freed(etl: Cli) -> None:
    for name in ("a", "b"):
        etl.k.mutex(name).define()
    first, second = partner(etl, "a", "b", "p"), partner(etl, "b", "a", "q")
    with first, second:
        assert etl.k.explain("p").deadlock is None
        for each in (first, second):
            assert each.stdin is not None
            each.stdin.write("go\n")
            each.stdin.flush()
        until(lambda: etl.k.mutex("a").status().waiting and etl.k.mutex("b").status().waiting, "both wait")
        found = explained(etl, "p")
        assert (found["deadlock"], found["certain"]) == (True, True)
        assert [(step["holder"], step["waitsFor"], step["blockedBy"]) for step in found["cycle"]] == [
            ("p", "mutex/b", "q"),
            ("q", "mutex/a", "p"),
        ]
        text = etl("explain", "mutex/a")
        assert text.code == 0
        assert "deadlock: q waits for mutex/a, which p holds; p waits for mutex/b, which q holds" in text.out
        way_out = next(each["command"] for each in found["remedies"] if "force-release b q" in each.get("command", ""))
        assert etl(*way_out.split()[1:]).code == 0
        until(lambda: etl.k.explain("mutex/a").deadlock is None, "the way out led out")
        assert first.wait(30) == 0
        second.wait(30)  # its own lock was taken from it, so how it ends is its affair


def test_commands_within_two_execs_that_wait_for_each_others_lock_are_a_deadlock(cli: Cli) -> None:
    cli.k.barrier("both").define(expected=2)
    for name in ("a", "b"):
        cli.k.mutex(name).define()
    script = "koncli barrier arrive both $0 --wait && koncli mutex lock $1 --holder mine-$1 --timeout 60s"
    first = cli.start("exec", "--mutex", "a", "--", "sh", "-c", script, "one", "b", KONDUCTOR_HOLDER="")
    second = cli.start("exec", "--mutex", "b", "--", "sh", "-c", script, "two", "a", KONDUCTOR_HOLDER="")
    until(lambda: cli.k.mutex("a").status().waiting and cli.k.mutex("b").status().waiting, "both wait", timeout=30)
    found = cli("explain", "-o", "json").json
    assert [(each["deadlock"], each["certain"]) for each in found["stuck"]] == [(True, True)]
    assert cli("explain").out.startswith("Cause    deadlock: ")
    assert cli.k.explain("mine-a").deadlock is not None
    for each in (first, second):
        each.end(signal.SIGTERM)
    quiet = cli("explain")
    assert (quiet.code, quiet.out, quiet.err) == (0, "", "nothing waits in namespace etl\n")


def test_a_waiter_at_a_barrier_is_explained_by_its_pod_and_by_its_name(etl: Cli) -> None:
    etl.k.barrier("extract").define(expected=3)
    etl.k.barrier("extract").arrive("customers")
    waiter = etl.start("barrier", "wait", "extract", "--holder", "loader", POD_NAME="loader-x7k2p")
    until(lambda: etl.k.barrier("extract").status().waiters, "it is named")
    for name in ("loader", "loader-x7k2p", "barrier/extract"):
        found = etl.k.explain(name)
        assert found.waiting
        assert "1 of 3 have arrived (customers), 2 are missing" in found.summary
    assert "WAITER" in etl("barrier", "status", "extract").out
    etl.k.barrier("extract").arrive("orders")
    etl.k.barrier("extract").arrive("products")
    assert waiter.end().code == 0


def test_a_wait_for_a_missing_object_is_explained_and_ends_when_it_is_created(cli: Cli) -> None:
    one = cli.start("semaphore", "acquire", "gpu", "--permits", "2", "--wait", "--holder", "early")
    two = cli.start("waitgroup", "wait", "workers", KONDUCTOR_HOLDER="early-too")
    three = cli.start("once", "wait", "migration", KONDUCTOR_HOLDER="early-as-well")
    for name, object_ in (
        ("early", "semaphore/gpu"),
        ("early-too", "waitgroup/workers"),
        ("early-as-well", "once/migration"),
    ):
        until(partial(known, cli, name), "it is noted")
        found = cli.k.explain(name)
        assert (found.chain[0].object, found.waiting) == (object_, True)
        assert "it does not exist yet" in found.summary
        assert cli.k.explain(object_).chain[1].holder == name
    cli.k.semaphore("gpu").define(permits=2)
    assert one.end().code == 0
    for each in (two, three):
        each.end(signal.SIGINT)
    assert not known(cli, "early-too")


def test_json_yaml_names_and_text_say_the_same(cli: Cli) -> None:
    cli.k.mutex("m").define()
    lease = cli.k.mutex("m").lock(holder="h")
    text = cli("explain", "mutex/m")
    found = explained(cli, "mutex/m")
    sentences = ["  " * link["depth"] + link["text"] for link in found["chain"]]
    assert [re.sub(r"\b[0-9]+[0-9dhms]*\b", "…", line) for line in text.out.splitlines()] == [
        re.sub(r"\b[0-9]+[0-9dhms]*\b", "…", line) for line in sentences
    ]
    assert list(found) == [
        "subject",
        "namespace",
        "waiting",
        "deadlock",
        "summary",
        "causes",
        "chain",
        "cycle",
        "remedies",
        "unread",
        "observedAt",
    ]
    assert cli("explain", "mutex/m", "-o", "yaml").out.startswith("subject: mutex/m\n")
    assert cli("explain", "mutex/m", "-o", "name").out == "mutex/m\n"
    lease.release()


def test_a_name_that_is_unknown_is_refused_with_the_nearest_and_exit_2(cli: Cli) -> None:
    cli.k.mutex("index").define()
    cli.k.mutex("index").lock(holder="loader-1")
    refused = cli("explain", "loader-2")
    assert refused.code == 2
    assert refused.error == "no holder, waiter or arrival is called 'loader-2' in namespace etl"
    assert "hint: did you mean loader-1?" in refused.err
    assert cli("explain", "line\nbreak").code == 64


def test_a_shell_completes_objects_pods_and_holders(cli: Cli) -> None:
    cli.k.mutex("index").define()
    cli.k.mutex("index").lock(holder="loader-1")
    completed = cli(COMP_WORDS="koncli explain ", COMP_CWORD="2", _KONCLI_COMPLETE="bash_complete")
    assert completed.out.split() == ["plain,mutex/index", "plain,loader-1"]


def test_the_asyncio_library_explains_the_same(cli: Cli) -> None:
    cli.k.mutex("m").define()
    cli.k.mutex("m").lock(holder="h")

    async def explained_there() -> Explanation:
        async with AsyncKonductor(settings=cli.k.settings) as k:
            return await k.explain("mutex/m")

    assert asyncio.run(explained_there()).chain[1].holder == "h"


def test_objects_beyond_the_limit_are_counted_but_the_subject_is_always_read(
    cli: Cli, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in "abc":
        cli.k.mutex(name).define()
    monkeypatch.setattr(namespace_snapshots, "OBJECTS_EXPLAINED", 1)
    found = cli.k.explain("mutex/c")
    assert (found.unread, found.summary) == (2, "mutex/c: it is unlocked")


def test_without_redis_it_points_to_the_events_of_the_pods(cli: Cli) -> None:
    done = cli("-n", "shop", "--redis-url", f"redis://127.0.0.1:{free_port()}", "explain", "deployment/web")
    assert done.code == Unavailable.exit_code
    assert "kubectl -n shop get events --field-selector source=konductor-controller" in " ".join(done.err.split())


@pytest.mark.parametrize(
    "causes, options, note",
    [
        (5, (), ""),
        (6, (), "1 more cause is not shown; -o wide shows all causes and remedies"),
        (6, ("-o", "wide"), ""),
        (53, (), "48 more causes are not shown; -o wide shows 50 causes with all their remedies"),
        (53, ("-o", "wide"), "3 more causes are not shown; name a workload or a resource to see its causes"),
    ],
)
def test_the_causes_that_are_left_out_are_counted(cli: Cli, causes, options, note) -> None:
    with Konductor(cli.env["KONDUCTOR_REDIS_URL"], namespace=cli.env["KONDUCTOR_NAMESPACE"]) as k:
        for number in range(causes):
            k.barrier(f"b{number}").define(1)
            k.barrier(f"b{number}").fail("broken")
        document = k.stuck().to_dict()
    lines = cli("explain", *options).out.splitlines()
    assert [line for line in lines if "not shown" in line] == ([note] if note else [])
    assert document.get("omittedCauses") == (3 if causes == 53 else None)
