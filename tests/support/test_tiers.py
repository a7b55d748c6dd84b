"""The tier of a test follows from what it starts, and a quick test cannot start anything unnoticed."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import forks

ROOT = Path(__file__).parents[2]
SMOKE = "tests/webhook/test_program.py::test_it_serves_until_sigterm_and_then_a_little_longer"


@pytest.mark.parametrize(
    "start",
    [
        lambda: socket.create_server(("127.0.0.1", 0)),
        lambda: subprocess.run(["true"], check=True),
        lambda: os.fork() or os._exit(0),
        lambda: forks.run(["koncli", "version"], {}, ROOT, 10),
    ],
    ids=["server", "process", "fork", "koncli"],
)
def test_an_unmarked_test_fails_at_what_it_starts(start):
    with pytest.raises(pytest.fail.Exception, match="starts a server or a process"):
        start()


@pytest.mark.server
def test_only_rules_lua_functions_and_smoke_tests_are_quick():
    quick = ["tests/flows/test_leases.py", "tests/lua/test_bound_leases.py"]
    others = ["tests/docs/test_links.py", "tests/library/test_shares.py", "tests/webhook/test_program.py"]
    command = [sys.executable, "-m", "pytest", "--tier=quick", "--collect-only", "--quiet", *quick, *others]
    listed = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    assert {line.partition("::")[0] for line in listed if "::" in line and line != SMOKE} == {*quick}
    assert SMOKE in listed
