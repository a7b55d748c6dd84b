"""A local run as on macOS: no /proc, no adopted orphans, and few open files. These tests also run there."""

import asyncio
import fcntl
import os
import resource
import shlex
import signal
import subprocess
import sys
from contextlib import ExitStack

import pytest

from koncli.local.containers import process
from koncli.local.containers.process import Exit, Launch, Process
from tests.local.running import KONCLI, PATIENCE
from tests.support.servers import until

pytestmark = pytest.mark.server

SERVER = """
import fcntl, os, signal, sys
signal.alarm(120)
lock = open("lock", "w")
fcntl.flock(lock, fcntl.LOCK_EX)
if "--detach" in sys.argv:
    os.setsid()
print(os.getpid(), flush=True)
signal.pause()
"""
"""Holds a lock for as long as it lives."""


@pytest.fixture(autouse=True)
def _as_on_macos(monkeypatch):
    prelude = "import ctypes, sys; sys.platform = 'darwin'; "
    monkeypatch.setattr(process, "_START", prelude + process._START)


async def start_below_a_shell(folder, *options):
    """Return the container, and the process ID of the server in it."""
    script = f"{shlex.join([sys.executable, '-c', SERVER, *options])}; echo bye"
    output = asyncio.Queue()
    container = await Process.start(Launch(("/bin/sh", "-c", script), {}, str(folder)), output.put_nowait)
    return container, int((await output.get())[0])


def is_unlocked(path):
    with path.open() as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


async def test_the_child_of_a_shell_ends_with_its_container(tmp_path):
    container, _ = await start_below_a_shell(tmp_path)
    assert not is_unlocked(tmp_path / "lock")
    await asyncio.wait_for(container.stop(grace_ms=10_000), PATIENCE)
    until(lambda: is_unlocked(tmp_path / "lock"), "the server has ended")


async def test_a_detached_process_that_keeps_the_output_open_does_not_keep_the_container_running(tmp_path):
    container, server = await start_below_a_shell(tmp_path, "--detach")
    try:
        assert await asyncio.wait_for(container.kill(), PATIENCE) == process.KILLED
    finally:
        os.kill(server, signal.SIGKILL)


async def test_a_container_starts_while_the_runner_has_more_files_than_select_can_watch():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(limits[0], 4096), limits[1]))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        for _ in range(1024):
            stack.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        container = await Process.start(Launch(("/bin/sh", "-c", "exit 3"), {}, "/"), lambda _: None)
        assert await container.wait() == Exit(3)


def test_a_run_raises_a_low_limit_of_open_files(local):
    container = {"name": "main", "image": "busybox", "command": ["sh", "-c", "echo limit=`ulimit -n`"]}
    spec = {"restartPolicy": "Never", "containers": [container]}
    path = local.write({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec})
    command = ["sh", "-c", 'ulimit -Sn 256; ulimit -Hn 1000; exec "$@"', "-", KONCLI, "local", "run", path]
    assert "limit=1000" in subprocess.check_output(command, env=local.env(), text=True)
