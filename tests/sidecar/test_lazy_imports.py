"""The programs defer imports, but none that a holder needs later, when it may be unable to read a file."""

import signal
import sys

import pytest

from tests.cli.running import KONCLI, Running
from tests.sidecar.running import SIDECAR
from tests.support import forks
from tests.support.servers import until

pytestmark = pytest.mark.skipif(sys.version_info < (3, 15), reason="lazy imports are new in Python 3.15")

ACQUIRE = ("semaphore/load", "--ttl", "3s")


def traced(pod, *command):
    """Start a program that reports each import on stderr."""
    running = Running(forks.start([sys.executable, "-X", "importtime", *command], pod.env, "/"))
    pod.running.append(running)
    return running


def imports(lines):
    return {line.rpartition("|")[2].strip() for line in lines if line.startswith("import time:")}


def keeper(pod):
    pod.run("acquire", *ACQUIRE)
    pod.running.append(Running(forks.start(["sleep", "100"], pod.env, "/")))  # the app, which a loss stops
    running = traced(pod, SIDECAR, "keep", "--on-lost", "signal")
    return running, running.lines.index(running.said("keeping"))


def keeper_with_api(pod):
    pod.run("acquire", *ACQUIRE)
    running = traced(pod, SIDECAR, "keep", "--api", "--no-loopback")
    return running, running.lines.index(running.said("keeping"))


def command(pod):
    script = "echo holding >&2; exec sleep 100"
    running = traced(pod, KONCLI, "exec", "--semaphore", "load", "--ttl", "9s", "--", "sh", "-c", script)
    return running, running.lines.index(running.said("holding"))


def await_renewal(pod):
    def expiry():
        (holder,) = pod.k.semaphore("load").status().holders
        return holder.expires_ms

    former = expiry()
    until(lambda: expiry() != former, "the lease is renewed")


def release_after_an_outage(pod, running):
    pod.server.kill()
    pod.server.start()
    await_renewal(pod)
    running.end(signal.SIGTERM)
    assert pod.k.semaphore("load").status().in_use == 0


def lose(pod, running):
    pod.k.semaphore("load").reset()
    running.said("lost")
    running.end(signal.SIGTERM)


def release_without_redis(pod, running):
    pod.server.kill()
    running.end(signal.SIGTERM)


@pytest.mark.parametrize("end", [release_after_an_outage, lose, release_without_redis])
@pytest.mark.parametrize("hold", [keeper, keeper_with_api, command])
def test_a_holder_imports_nothing_once_it_has_its_lock(fragile, hold, end):
    running, holds_since = hold(fragile)
    end(fragile, running)
    assert imports(running.lines[holds_since:]) == set()


@pytest.mark.parametrize("program", [(KONCLI, "acquire", *ACQUIRE), (SIDECAR, "acquire", *ACQUIRE)])
def test_a_program_loads_neither_asyncio_nor_the_commands_of_redis_py(pod, program):
    done = traced(pod, *program).end()
    assert done.code == 0, done
    assert imports(done.err.splitlines()) & {"redis.connection", "redis.client", "asyncio"} == {"redis.connection"}


def test_the_library_leaves_the_imports_of_a_users_program_alone(pod):
    program = "import konductor_core as c, sys; c.Konductor().mutex('m').define(); print(sys.get_lazy_imports())"
    assert traced(pod, "-c", program).end().out == "normal"
