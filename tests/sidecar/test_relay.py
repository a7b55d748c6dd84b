"""The keeper runs the command of the acquire container. Logs, exit codes and guarantees are those of two programs."""

import signal
import socket
import subprocess
import sys

import pytest

from konductor_core.values.members import ACQUIRE_IN_KEEPER
from konductor_sidecar import relay
from tests.sidecar.leases import ACQUIRE, holders, renews
from tests.support.servers import PATIENCE, until

KEEP = ("keep", "--before-acquire")


@pytest.fixture
def pod(pod):
    pod.env[ACQUIRE_IN_KEEPER] = "true"
    return pod


def waiters(pod):
    return [waiter.holder for waiter in pod.k.semaphore("load").status().waiters]


def queued(pod, *options):
    """Return another holder's lease, and the two containers once the pod waits for it."""
    other = pod.k.semaphore("load").acquire(holder="other", ttl="1h")
    keeper, acquire = pod.start(*KEEP), pod.start(*ACQUIRE, *options)
    until(lambda: waiters(pod), "it waits")
    return other, keeper, acquire


def test_the_acquire_container_imports_neither_redis_nor_click(pod):
    program = (
        "import sys; from konductor_sidecar.main import main; code = main(); "
        "print(sorted({'asyncio', 'click', 'konductor_core', 'redis'} & set(sys.modules))); sys.exit(code)"
    )
    pod.keep(*KEEP[1:])
    command = [sys.executable, "-c", program, *ACQUIRE]
    done = subprocess.run(command, env=pod.env, capture_output=True, text=True, timeout=PATIENCE, check=True)
    assert (done.stdout, holders(pod)) == ("[]\n", ["load-1"])


@pytest.mark.smoke
def test_each_container_has_its_own_log(pod):
    pod.k.barrier("b").define(1)
    other = pod.k.semaphore("load").acquire(holder="other", ttl="1h")
    keeper, acquire = pod.start(*KEEP), pod.start(*ACQUIRE, "--ttl", "3s", "--after", "barrier/b", "forever")
    pod.k.barrier("b").arrive("one")
    until(lambda: waiters(pod), "it waits")
    other.release()
    acquired = acquire.end()
    assert acquired.code == 0
    assert "barrier/b is open" in acquired.err
    assert acquired.err.splitlines()[-1].startswith(f"acquired semaphore/load=1 as load-1, token {pod.token('load')}")
    keeper.said("keeping")
    renews(pod)
    kept = keeper.end(signal.SIGTERM)
    assert (kept.code, kept.err.splitlines()) == (0, ["keeping semaphore/load", "semaphore/load: released"])
    assert holders(pod) == []


@pytest.mark.parametrize(
    "options, code",
    [(("--timeout", "200ms"), 3), (("--timeout", "0"), 4), (("--ttl", "bald"), 64), (("--holder", "\udcff"), 64)],
)
def test_a_failure_has_the_exit_code_and_the_error_of_a_container_that_acquires_by_itself(pod, options, code):
    other = pod.k.semaphore("load").acquire(holder="other", ttl="1h")
    keeper = pod.keep(*KEEP[1:])
    relayed, alone = pod.run(*ACQUIRE, *options), pod.run(*ACQUIRE, *options, **{ACQUIRE_IN_KEEPER: ""})
    assert (relayed.code, alone.code, waiters(pod)) == (code, code, [])
    assert relayed.err.splitlines()[-1] == alone.err.splitlines()[-1]
    other.release()
    assert pod.run(*ACQUIRE, "--ttl", "3s").code == 0  # as after restartPolicy: OnFailure
    renews(pod)
    assert keeper.end(signal.SIGTERM).code == 0


@pytest.mark.parametrize("is_keeper_terminated_too", [False, True])
def test_a_terminated_container_has_left_the_queue_when_it_exits(pod, is_keeper_terminated_too):
    _, keeper, acquire = queued(pod)
    acquire.process.terminate()
    if is_keeper_terminated_too:
        keeper.process.terminate()
    ended = acquire.end()
    assert (ended.code, ended.err.splitlines()[-1], waiters(pod)) == (143, "terminated", [])
    assert (keeper.end().code, holders(pod)) == (0, ["other"])


@pytest.mark.parametrize("killed", ["keeper", "acquire"])
def test_a_pod_keeps_its_place_and_its_deadline_when_a_container_is_killed(pod, killed):
    options = ("--ttl", "3s", "--timeout", "1h")
    other, keeper, acquire = queued(pod, *options)
    pod.start("acquire", "semaphore/load", "--holder", "later", KONDUCTOR_RUN_DIRECTORY=str(pod.volume / "later"))
    until(lambda: waiters(pod) == ["load-1", "later"], "another one waits behind it")
    if killed == "acquire":
        acquire.end(signal.SIGKILL)
        assert "the acquire container was killed" in keeper.end().err
        acquire = pod.start(*ACQUIRE, *options)
    else:
        keeper.end(signal.SIGKILL)
    assert "of 1h left" in acquire.said("started again")
    until(lambda: "started again" not in acquire.lines[-1], "it has asked again")
    pod.start(*KEEP)
    other.release()
    assert (acquire.end().code, holders(pod)) == (0, ["load-1"])
    renews(pod)


def test_the_container_acquires_by_itself_beside_a_keeper_that_does_not_listen(pod):
    pod.keep(*KEEP[1:], **{ACQUIRE_IN_KEEPER: ""})
    assert pod.run(*ACQUIRE, "--ttl", "3s").code == 0
    renews(pod)


def test_a_keeper_that_listens_takes_the_offer_of_a_container_that_acquires_by_itself(pod):
    pod.keep(*KEEP[1:])
    assert pod.run(*ACQUIRE, "--ttl", "3s", **{ACQUIRE_IN_KEEPER: ""}).code == 0
    renews(pod)


def test_the_keeper_runs_nothing_for_a_container_that_cannot_write_to_the_volume(pod):
    pod.keep(*KEEP[1:])
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(PATIENCE)
        connection.connect(str(pod.volume / relay.SOCKET))
        assert connection.recv(1) == b""
    assert pod.run(*ACQUIRE).code == 0
    assert not (pod.volume / relay.COMMAND).exists()
