"""A client that resumes a lease by its holder's name succeeds those that have ended, and no others."""

import subprocess
import sys

import pytest

from konductor_core import InvalidInput, Konductor, Settings
from konductor_core.settings.sharing import SharingPolicy
from konductor_core.values import process

PREDECESSOR = """
import sys, konductor_core
semaphore = konductor_core.Konductor(sys.argv[1], namespace="team", holder="loader").semaphore("two")
print(semaphore.acquire(2, ttl=0, force=True).token, flush=True)
sys.stdin.read()
"""


@pytest.fixture
def predecessor(k, any_server):
    command = [sys.executable, "-c", PREDECESSOR, any_server.url]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        program.token = int(program.stdout.readline())
        yield program


def kill(program):
    program.kill()
    program.wait()


def test_the_successor_of_a_killed_process_has_the_lease_alone(k, predecessor, caplog):
    kill(predecessor)
    lease = k.semaphore("two").acquire(1, holder="loader", timeout=0)
    (held,) = k.semaphore("two").status().holders
    assert (held.token, held.permits, held.members) == (predecessor.token, 1, ())
    assert held.expires_ms is not None
    assert lease.release() == "released"
    assert (k.semaphore("two").status().in_use, caplog.text) == (0, "")


def test_a_process_that_is_killed_later_gives_way_at_the_end_of_a_block(k, predecessor):
    with k.semaphore("two").guard(holder="loader"):
        kill(predecessor)
    assert k.semaphore("two").status().in_use == 0


def test_a_lease_that_another_process_has_adopted_does_not_give_way(k, predecessor):
    kill(predecessor)
    k.semaphore("two").renew("loader", predecessor.token)
    assert k.semaphore("two").acquire(holder="loader").release() == "left"
    assert k.semaphore("two").status().in_use == 2


@pytest.mark.parametrize(
    "holder_takeover, outcome, warns", [(None, "left", True), (False, "left", False), (True, "released", False)]
)
@pytest.mark.parametrize("producers", [["job"], ["job", "job"], [None]])
def test_a_living_client_keeps_its_share_unless_takeover_is_on(
    k, any_server, caplog, *, producers, holder_takeover, outcome, warns
):
    for name in producers:
        with Konductor(any_server.url, namespace="team") as producer:
            holder = producer.semaphore("two").acquire(holder=name).holder
    with Konductor(any_server.url, namespace="team", holder_takeover=holder_takeover) as worker:
        assert worker.semaphore("two").acquire(holder=holder).release() == outcome
    assert k.semaphore("two").status().in_use == (outcome == "left")
    assert ("KONDUCTOR_HOLDER_TAKEOVER" in caplog.text) == warns


def test_takeover_is_a_variable_too():
    found = [
        Settings.load(env={"KONDUCTOR_HOLDER_TAKEOVER": text}).holder_takeover for text in ("", "true", "1", "False")
    ]
    assert found == [None, True, True, False]
    with pytest.raises(InvalidInput, match="KONDUCTOR_HOLDER_TAKEOVER"):
        Settings.load(env={"KONDUCTOR_HOLDER_TAKEOVER": "maybe"})


@pytest.mark.parametrize(
    "uid, start, has_ended",
    [("own", "app:01", True), ("own", "app:02", False), ("own", "proxy:01", False), ("other", "app:01", False)],
)
def test_an_earlier_start_of_the_same_container_has_ended(tmp_path, monkeypatch, uid, start, has_ended):
    log = "/var/lib/kubelet/pods/3f1c2f9e-0000-4000-8000-000000000001/containers/app/02"
    (mounts := tmp_path / "mountinfo").write_text(f"9 8 0:1 {log} /dev/termination-log rw - ext4 /dev/sda rw\n")
    monkeypatch.setattr(process, "MOUNTINFO", str(mounts))
    assert SharingPolicy(None, "own").gives_way(f"{uid} node c.7-100-0.{start} pod") == has_ended


@pytest.mark.parametrize("ended_by", ["its block", "release"])
def test_a_lease_that_was_released_ends_no_other_acquire_of_its_client(k, any_server, ended_by):
    k.mutex("m").define()
    with Konductor(any_server.url, namespace="team", holder="loader", holder_takeover=False) as other:
        kept, mutex = other.mutex("m").lock(holder="loader"), k.mutex("m")
        with mutex.lock(holder="loader") as earlier:
            if ended_by == "release":
                earlier.release()
        with mutex.lock(holder="loader"):
            earlier.release()
            kept.release()
            assert mutex.status().phase == "Locked"
