"""`koncli exec` beside others: under one holder, and at a mutex with `onConflict`."""

import os
import signal

import pytest

from tests.cli.execution.test_exec import noted, started, witness
from tests.support.servers import until


def test_the_lease_of_two_commands_with_one_holder_ends_with_the_last(cli, tmp_path):
    cli.ok("mutex", "create", "m")
    cli.ok("mutex", "lock", "m", "--holder", "other")
    commands = [cli.start("exec", "--mutex", "m", "--holder", "job", *witness(tmp_path / "w")) for _ in range(2)]
    until(lambda: any(each.followers for each in cli.k.mutex("m").status().waiters), "both wait")
    cli.ok("mutex", "unlock", "m", "--holder", "other")
    started(tmp_path / "w", 2)
    for command, code in zip(commands, (4, 0), strict=True):
        command.end(signal.SIGTERM)
        assert cli("mutex", "lock", "m", "--timeout", "0").code == code


@pytest.mark.parametrize("options,code", [((), 7), (("--conflict-exit-code", "0"), 0)])
def test_a_loser_does_not_run_its_command(cli, options, code):
    cli.ok("mutex", "create", "m", "--on-conflict", "Skip")
    cli.ok("mutex", "lock", "m")
    done = cli("exec", "--mutex", "m", "--holder", "late", *options, "--", "echo", "ran")
    assert (done.code, done.out) == (code, "")
    assert "late is superseded at mutex/m by host-1" in done.err


def test_replace_sends_term_and_the_newer_one_waits_until_the_command_has_ended(cli, tmp_path):
    cli.ok("mutex", "create", "m", "--on-conflict", "Replace")
    old = cli.start("exec", "--mutex", "m", "--holder", "old", *witness(tmp_path / "w", "ignore"))
    (pid,) = started(tmp_path / "w")
    new = cli.start("exec", "--mutex", "m", "--holder", "new", "--", "true")
    until(lambda: "SIGTERM" in noted(tmp_path / "w"), "the command is told")
    assert cli.k.mutex("m").status().first.holder == "old"
    os.kill(pid, signal.SIGKILL)
    ended = old.end()
    assert (ended.code, new.end().code) == (7, 0)
    assert "old is superseded at mutex/m by new" in ended.err
