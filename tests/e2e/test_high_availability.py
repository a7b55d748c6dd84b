"""Holders through an outage of the single Redis, and through the change to three servers and back."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.pods import annotated
from tests.e2e.programs import STAY, eventually, konductor, running
from tests.e2e.sentinels import REDIS, cli, connection, master, system, three_servers
from tests.support.servers import until


def hold_and_wait(namespace, **more):
    namespace.apply(konductor("Mutex", "m"), annotated("holder", STAY, acquire_mutex="m", **more))
    eventually("the holder runs", lambda: running(namespace, "holder"))
    namespace.apply(annotated("waiter", STAY, acquire_mutex="m"))
    return namespace.until_status("mutexes.konductor.io/m", {"waiting": 1})["status"]["token"]


def test_an_outage_longer_than_the_ttl_gives_no_permit_to_a_waiter(namespace):
    token = hold_and_wait(namespace, ttl="15s")

    def state():
        return namespace("exec", "holder", "-c", "main", "--", "cat", "/var/run/konductor/grants/mutex-m/state").strip()

    system("scale", REDIS, "--replicas=0")
    try:
        eventually("the TTL has passed without an answer", lambda: state() == "unknown")
    finally:
        system("scale", REDIS, "--replicas=1")
    eventually("it holds again", lambda: state() == "held")
    assert running(namespace, "holder")
    assert str(token) in namespace.run("asks", "koncli mutex status m -o json")
    assert not running(namespace, "waiter")


@pytest.mark.timeout(900)
def test_one_server_becomes_three_with_its_data_and_they_survive_the_masters_volume(namespace):
    token = hold_and_wait(namespace)
    namespace.apply(konductor("Barrier", "b", expected=2))
    namespace.run("first", "koncli barrier arrive b")
    cli(0, "SET", "not-restored", "kept")

    with three_servers():
        assert master() == 0
        eventually("new pods use Sentinels", lambda: "+sentinel://" in connection(namespace))
        system("delete", "pvc/data-konductor-redis-0", "--wait=false")
        system("delete", "pod/konductor-redis-0")
        eventually("a replica takes over", lambda: any(cli(each, "ROLE").startswith("master") for each in (1, 2)))
        assert cli(master(), "GET", "not-restored").strip() == "kept"
        assert str(token) in namespace.run("second", "koncli barrier arrive b; koncli mutex status m -o json")
        namespace.until_status("barrier/b", {"phase": "Open"})
        outside = [Path(sys.executable).with_name("koncli"), "-n", namespace.name, "mutex", "status", "m"]
        assert "holder" in subprocess.run(outside, capture_output=True, text=True, check=True).stdout
        assert not running(namespace, "waiter")
        namespace("delete", "pod/holder")
        until(lambda: running(namespace, "waiter"), "the waiter has followed", timeout=180, interval=1)
        system("rollout", "restart", REDIS)
        system("rollout", "status", REDIS, "--timeout=240s")
        master()
    eventually("new pods use one server", lambda: "+sentinel://" not in connection(namespace))
    assert cli(0, "GET", "not-restored").strip() == "kept"
    assert "waiter" in namespace.run("last", "koncli mutex status m")
