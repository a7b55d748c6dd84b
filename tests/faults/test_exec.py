"""In real time, nothing that `koncli exec` has started runs beyond its lease."""

import os
import signal

import pytest

from tests.cli.conftest import cli_on
from tests.cli.execution.commands import alive, gone, hold, hold_back_renewals
from tests.support.servers import until


@pytest.mark.parametrize("to_koncli", [0, signal.SIGKILL, signal.SIGSTOP], ids=["no signal", "killed", "stopped"])
def test_the_kill_comes_before_the_end_of_the_lease(to_koncli, fresh_server, tmp_path):
    server = fresh_server("valkey")
    with cli_on(server.url, tmp_path) as cli:
        cli.k.semaphore("s").define(1, ttl="10s")
        running, log, pids = hold(cli, "ignore", "children", witnesses=3)
        end = hold_back_renewals(server)
        os.kill(running.process.pid, to_koncli)
        until(lambda: all(gone(pid) for pid in pids), "all are gone")
        assert alive(log)[-1] < end
