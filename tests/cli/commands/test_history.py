"""`koncli history` on real servers."""

from typing import TYPE_CHECKING, Any

import pytest

from konductor_core import Superseded
from konductor_core.flows.acquisition.requests import AcquireRequest
from konductor_core.flows.reading import origins
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from tests.cli.running import Cli
    from tests.support.servers import Server


def history(cli: Cli, *words: str) -> Any:
    return cli.ok("history", *words, "-o", "json").json


def rows(cli: Cli, target: str, *fields: str) -> list[tuple[Any, ...]]:
    return [tuple(map(lease.get, fields)) for lease in history(cli, target)["leases"]]


def test_each_lease_has_a_row_with_its_slot_wait_and_end(etl: Cli) -> None:
    etl.ok("semaphore", "create", "dbs", "--slots", "a,b")
    dbs = etl.k.semaphore("dbs")
    dbs.acquire(holder="first")
    dbs.acquire(holder="second")
    waiter = etl.start("semaphore", "acquire", "dbs", "--holder", "third", "--wait")
    waiter.said("position 1")
    etl.ok("semaphore", "force-release", "dbs", "second")
    assert waiter.end().code == 0
    dbs.release("first")
    assert rows(etl, "semaphore/dbs", "holder", "slots", "outcome") == [
        ("first", ["a"], "released"),
        ("second", ["b"], "force-released"),
        ("third", ["b"], "held"),
    ]
    document = history(etl, "semaphore", "dbs", "--since", "12h")
    assert document["waited"] == {"leases": 3, "medianMs": 0, "p95Ms": dbs.status().counters["waitedMs"]}
    assert (document["held"]["leases"], document["cutOff"]) == (2, False)
    assert 0 < document["full"]["share"] < 1
    assert "force-released (by host-1)" in etl.ok("history", "semaphore/dbs").out


@pytest.mark.parametrize("key", ["", "orders"])
@pytest.mark.parametrize("holder", ["load-x7k2p", "chosen"])
def test_job_and_run_are_those_of_the_recorded_pod(cli: Cli, key: str, holder: str) -> None:
    cli.k.mutex("m").define(keyed=bool(key))
    cli.k.driver.run(origins.publish("etl", {"load-x7k2p": Origin("Job", "load", run="monday")}))
    mutex, keys = cli.k.mutex("m", key=key or None), ObjectKeys("etl", Kind.MUTEX, "m", key)
    mutex.lock(holder="guess-x7k2p")
    mutex.unlock("guess-x7k2p")
    cli.k.driver.call(AcquireRequest((keys,), (1,), holder, owner=Owner("load-x7k2p", "uid")).call("try"))
    mutex.force_release(holder)
    assert rows(cli, "mutex/m", "jobs", "run") == [(None, None), (["load"], "monday")]


def test_rows_outlive_their_key_and_not_their_object(cli: Cli, valkey_server: Server) -> None:
    cli.k.mutex("table").define(keyed=True)
    for key in ("a:b", "killed", "busy"):
        cli.k.mutex("table", key=key).lock(holder="load")
    cli.k.mutex("table", key="a:b").unlock("load")
    with valkey_server.client() as client:
        client.unlink(*client.scan_iter("*:table/[ak]*"))
        assert rows(cli, "mutex/table", "key", "outcome") == [
            ("a:b", "released"),
            ("killed", "unknown"),
            ("busy", "held"),
        ]
        assert rows(cli, "mutex/table/a%3Ab", "key") == [("a:b",)]
        assert not history(cli, "mutex/table")["cutOff"]
        cli.k.mutex("table").delete()
        cli.k.mutex("table", key="busy").delete()
        assert client.ttl("konductor:{etl}:mutex:table:history") in range(1, 61)


@pytest.mark.parametrize("key, kept", [(None, 250), ("k", 1_000)])
def test_the_history_is_bounded_and_says_so(cli: Cli, key: str | None, kept: int) -> None:
    cli.k.semaphore("s").define(3, keyed=bool(key))
    semaphore = cli.k.semaphore("s", key=key)
    semaphore.acquire(holder="hung", ttl="1h")
    semaphore.acquire(holder="long", ttl="1h")
    for _ in range(kept + 100):
        semaphore.acquire(holder="short")
        semaphore.release("short")
    semaphore.release("long")
    document = history(cli, "semaphore/s")
    assert document["cutOff"]
    assert kept <= len(document["leases"]) < kept + 60
    by_holder = {lease["holder"]: lease for lease in document["leases"]}
    assert by_holder["hung"]["grantedAt"] < document["since"]
    assert "heldMs" not in by_holder["long"]
    assert "Cut off:" in cli.ok("history", "semaphore/s", "--since", "1h").out


def test_what_has_no_leases_is_explained(cli: Cli) -> None:
    assert "koncli events barrier/b" in cli("history", "barrier/b").err
    assert "koncli get -n etl" in cli("history", "mutex/m").err
    cli.k.mutex("m").define()
    assert cli.ok("history", "mutex/m").out.startswith("no leases of mutex/m since")
    assert "key" in cli("history", "mutex/m/k").error


def refuse(mutex: Any, times: int) -> None:
    for number in range(times):
        with pytest.raises(Superseded):
            mutex.lock(holder=f"cron-{number}")


@pytest.mark.parametrize("key", [None, "k"])
@pytest.mark.parametrize("on_conflict", ["Skip", "Queue"])
def test_requests_without_a_grant_push_no_lease_out(cli: Cli, key: str | None, on_conflict: Any) -> None:
    cli.k.mutex("m").define(on_conflict=on_conflict, keyed=bool(key))
    mutex = cli.k.mutex("m", key=key)
    mutex.lock(holder="deploy").release()
    with mutex.lock(holder="hung", ttl="1h"):
        for number in range(2_200 if key and on_conflict == "Skip" else 700):
            request = AcquireRequest((ObjectKeys("etl", Kind.MUTEX, "m", key or ""),), (1,), f"cron-{number}", Owner())
            cli.k.driver.call(request.call("wait"))
    assert rows(cli, "mutex/m", "holder", "waitedMs")[:2] == [("deploy", 0), ("hung", 0)]
    assert not history(cli, "mutex/m")["cutOff"]


def test_a_key_keeps_its_leases_among_busy_keys(cli: Cli) -> None:
    cli.k.mutex("m").define(keyed=True, on_conflict="Skip")
    with cli.k.mutex("m", key="quiet").lock(holder="hung", ttl="1h"):
        refuse(cli.k.mutex("m", key="quiet"), 700)
    for number in range(1_100):
        cli.k.mutex("m", key=number % 5).lock().release()
    assert rows(cli, "mutex/m/quiet", "holder", "key", "waitedMs") == [("hung", "quiet", 0)]


def test_saved_leases_are_bounded_leave_no_gap_and_end_with_their_object(cli: Cli, valkey_server: Server) -> None:
    mutex, turns = cli.k.mutex("m"), 0
    mutex.define(on_conflict="Skip")
    for leases, refusals in ((150, 100), (150, 100), (100, 700), (400, 0), (1, 100)):
        for number in range(turns, turns + leases):
            with mutex.lock(holder=f"deploy-{number}", ttl="1h"):
                refuse(mutex, refusals if number == turns + leases - 1 else 0)
        turns += leases
        holders = [holder for (holder,) in rows(cli, "mutex/m", "holder")]
        assert holders == [f"deploy-{number}" for number in range(turns - len(holders), turns)]
        assert min(turns, 190) <= len(holders) <= 310
    mutex.delete()
    with valkey_server.client() as client:
        assert not client.exists(ObjectKeys("etl", Kind.MUTEX, "m").saved)


@pytest.mark.parametrize("name", ["m", "m/k"])
def test_exec_records_the_result_of_its_command(cli: Cli, name: str) -> None:
    cli.k.mutex("m").define(keyed="/" in name)
    for code in (0, 9):
        assert cli("exec", "--mutex", name, "--", "sh", "-c", f"exit {code}").code == code
    assert rows(cli, "mutex/m", "outcome", "result", "exitCode") == [
        ("released", "succeeded", 0),
        ("released", "failed", 9),
    ]
    assert "failed (exit code 9)" in cli.ok("history", "mutex/m").out
