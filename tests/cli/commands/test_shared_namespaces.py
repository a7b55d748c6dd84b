"""What koncli shows of a shared namespace: in the host `etl`, and to a guest with a Redis user of its own."""

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import pytest
import redis

from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.flows.maintenance.guests import note_hosts
from konductor_core.storage import acl
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.cli.conftest import cli_on

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.cli.running import Cli
    from tests.support.servers import Server

SHOP = "shop-7d9c5b8f64-x7k2p"


def ask(cli: Cli, kind: Kind, name: str, *holders: str) -> None:
    """Let each holder hold or wait, in the pod of its name."""
    for holder in holders:
        keys, owner = ObjectKeys(cli.k.namespace, kind, name), Owner(split_guest(holder)[1])
        cli.k.driver.call(AcquireRequest((keys,), (1,), holder, ttl_ms=600_000, owner=owner).call("wait"))


def words(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines()]


@pytest.fixture
def host(cli: Cli) -> Cli:
    cli.k.semaphore("db").define(4, max_per_namespace=2)
    ask(cli, Kind.SEMAPHORE, "db", "@team-a/x", f"@team-a/{SHOP}", "@team-a/load", "@team-b/load")
    return cli


@pytest.fixture(params=["konductor-team-a", "viewer"])
def guest(host: Cli, valkey_server: Server, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Cli]:
    """Yield koncli in team-a. It may use `etl`, and no longer `closed`."""
    user, address = request.param, urlsplit(valkey_server.url)
    host.k.driver.run(note_hosts("team-a", ["closed", "etl"]))
    with redis.Redis.from_url(valkey_server.url) as admin:
        rights = (*acl.tenant("team-a"), *acl.keys_and_channels("etl"))
        admin.execute_command("ACL", "SETUSER", user, "on", ">secret", *rights)  # type: ignore[no-untyped-call]
        with cli_on(address._replace(netloc=f"{user}:secret@{address.netloc}").geturl(), tmp_path) as made:
            made.env["KONDUCTOR_NAMESPACE"] = "team-a"
            made.k = made.k.in_namespace("team-a")
            yield made
        admin.acl_deluser(user)


@pytest.mark.parametrize("verb", ["status", "holders"])
def test_a_table_has_use_and_waits_by_namespace(host: Cli, verb: str) -> None:
    assert words(host("semaphore", verb, "db").out)[-3:] == [
        ["NAMESPACE", "IN-USE", "CAP", "WAITING"],
        ["team-a", "2", "2", "1"],
        ["team-b", "1", "2", "0"],
    ]
    shown = host("semaphore", verb, "db", "-o", "json").json
    assert shown["namespaces"][0] == {"namespace": "team-a", "inUse": 2, "waiting": 1}


def test_a_lock_has_the_table_once_it_has_a_guest(cli: Cli) -> None:
    cli.k.mutex("m").define()
    ask(cli, Kind.MUTEX, "m", "own")
    assert "NAMESPACE" not in cli("mutex", "status", "m").out
    ask(cli, Kind.MUTEX, "m", "@team-a/x")
    assert words(cli("mutex", "status", "m").out)[-2:] == [["etl", "1", "0"], ["team-a", "0", "1"]]


def test_an_idle_semaphore_shows_its_cap(cli: Cli) -> None:
    cli.k.semaphore("db").define(4, max_per_namespace=2)
    assert ["Cap:", "2", "per", "namespace"] in words(cli("semaphore", "status", "db").out)


def test_top_has_the_namespaces_in_the_line_of_the_object(host: Cli) -> None:
    assert "team-a 2 of 2 (1 waiting), team-b 1 of 2" in host("top", "--once").out


def test_a_forced_release_names_the_namespace_of_the_deployment(host: Cli) -> None:
    said = host("semaphore", "force-release", "db", f"@team-a/{SHOP}").err
    assert said.splitlines()[-1].startswith("deployment/shop of namespace team-a holds semaphore/db")


def test_the_remedy_for_the_cap_lets_the_waiter_go(host: Cli) -> None:
    command = host("explain", "team-a/load", "-o", "json").json["remedies"][-1]["command"]
    assert host(*command.split()[1:]).code == 0
    assert host.k.semaphore("db").status().waiting == 0


def test_a_guest_finds_its_pods_in_the_host(guest: Cli) -> None:
    found = guest("explain", "pod/load", "-o", "json").json
    assert (found["namespace"], found["subject"], found["waiting"]) == ("team-a", "load", True)
    assert found["summary"].startswith("in namespace etl: @team-a/load has waited for semaphore/db")
    assert {link["namespace"] for link in found["chain"]} == {"etl"}
    assert "@team-b/load" not in str(found)
    assert found["remedies"][-1]["command"].endswith(" -n etl")
    assert "@team-a/x has held 1 permit of semaphore/db" in guest("explain", "x").out
    assert "\nin namespace etl: semaphore/db: 3 of 4" in guest("explain", "etl/semaphore/db").out
    assert "in namespace team-a" in guest("explain", "nobody").error


def test_a_pod_that_holds_at_home_and_waits_in_the_host_has_both_explained(guest: Cli) -> None:
    guest.k.mutex("m").define()
    ask(guest, Kind.MUTEX, "m", "load")
    firsts = [line for line in guest("explain", "load").out.splitlines() if line.startswith("in namespace")]
    assert firsts[0].startswith("in namespace etl: @team-a/load has waited")
    assert firsts[1:] == ["in namespace team-a: load waits for nothing"]


def test_the_overview_of_a_guest_has_what_concerns_it_in_the_host(host: Cli, guest: Cli) -> None:
    for name, holder in (("ours", "@team-a/x"), ("theirs", "@team-b/x")):
        host.k.mutex(name).define()
        ask(host, Kind.MUTEX, name, holder, "@team-b/y")
    assert guest("explain", "-o", "name").out.split() == ["etl/semaphore/db", "etl/mutex/ours"]
    cause, waits, _ = guest("explain").out.split("\n\n")
    assert cause.startswith("Cause    in namespace etl: @team-a/shop-7d9c5b8f64-x7k2p and @team-a/x have held")
    assert waits.startswith("in namespace etl: semaphore/db: 1 waiting")
    assert waits.splitlines()[0].endswith("; waiting from team-a: load")
    assert guest.k.stuck().pods == {"load"}


def test_foreign_content_in_a_host_leaves_a_guest_its_own_explanations(guest: Cli, valkey_server: Server) -> None:
    with redis.Redis.from_url(valkey_server.url) as admin:
        admin.set(ObjectKeys("etl", Kind.SEMAPHORE, "db").meta, "foreign")
    assert guest("explain", "-o", "json").json["unread"] == 1
