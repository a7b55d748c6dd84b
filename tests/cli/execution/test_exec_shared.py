"""`koncli exec` beside others: under one holder, and at a mutex with `onConflict`."""

import os
import shlex
import signal
import sys

import pytest

from tests.cli.execution.commands import gone, in_a_session, noted, started, witness
from tests.support.servers import PATIENCE, until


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


def script(text, log, *ways):
    """Return a shell that exits by itself at TERM, and runs the witness in the place of `{}`."""
    return [
        "--",
        "sh",
        "-c",
        "exec >/dev/null 2>&1; trap 'exit 143' TERM; " + text.format(shlex.join(witness(log, *ways)[1:])),
    ]


@pytest.mark.parametrize(
    "text, ways, options",
    [
        pytest.param("{} & wait", ["ignore"], ["--grace", "300ms"], id="in the background, deaf"),
        pytest.param("trap - TERM; {}; true", [], [], id="in the foreground"),
        pytest.param("{}; true", ["ignore"], ["--grace", "300ms"], id="in the foreground, deaf"),
        pytest.param("{} & wait", ["ignore"], ["--ttl", "3s"], id="in the background, deaf, default grace"),
    ],
)
def test_replace_ends_all_processes_before_the_newer_command_starts(cli, tmp_path, text, ways, options):
    cli.ok("mutex", "create", "m", "--on-conflict", "Replace")
    log = tmp_path / "w"
    old = cli.start("exec", "--mutex", "m", "--holder", "old", *options, *script(text, log, "children", *ways))
    pids = started(log, 3)
    cli.ok("exec", "--mutex", "m", "--holder", "new", "--", "sh", "-c", f"echo new >> {log}")
    assert all(gone(pid) for pid in pids)
    assert (noted(log).count("SIGTERM"), noted(log)[-1]) == (3, "new")
    assert old.end().code == 7


@pytest.mark.parametrize("options", [(), ("--grace", "1m")])
def test_a_replaced_command_cleans_up_with_the_help_of_its_children(cli, options):
    cli.ok("mutex", "create", "m", "--on-conflict", "Replace")
    program = (
        "import signal, subprocess; child = subprocess.Popen(['cat'], stdin=subprocess.PIPE);"
        "signal.pthread_sigmask(signal.SIG_BLOCK, [15]); print('up', flush=True); signal.sigwait([15]);"
        "subprocess.run(['koncli', 'version']); child.communicate(b'rolled back')"
    )
    old = cli.start("exec", "--mutex", "m", *options, "--", sys.executable, "-c", program)
    old.said("up")
    cli.k.mutex("m").lock(timeout=PATIENCE)
    ended = old.end()
    assert (ended.code, ended.out.splitlines()[-1]) == (7, "rolled back")


def test_replace_kills_a_child_whose_first_thread_has_ended(cli, tmp_path):
    cli.ok("mutex", "create", "m", "--on-conflict", "Replace")
    program = (
        "import ctypes, os, threading; threading.Thread(target=threading.Event().wait).start();"
        "open('pid', 'w').write(str(os.getpid())); ctypes.CDLL(None).pthread_exit(None)"
    )
    line = f"exec >/dev/null 2>&1; trap '' TERM; {shlex.join([sys.executable, '-c', program])}; true"
    old = cli.start("exec", "--mutex", "m", "--holder", "old", "--grace", "300ms", "--", "sh", "-c", line)
    path = cli.cwd / "pid"
    until(lambda: path.exists() and path.read_text() and gone(int(path.read_text())), "only its second thread runs")
    cli.ok("exec", "--mutex", "m", "--holder", "new", "--", "test", "!", "-e", f"/proc/{path.read_text()}")
    assert old.end().code == 7


@pytest.mark.parametrize("send", [os.kill, os.killpg])
def test_a_command_that_exits_after_term_leaves_no_process(cli, tmp_path, send):
    cli.ok("mutex", "create", "m")
    log = tmp_path / "w"
    running = in_a_session(cli, "exec", "--mutex", "m", *script("{} & wait", log, "children"))
    pids = started(log, 3)
    send(running.process.pid, signal.SIGTERM)
    assert running.process.wait(PATIENCE) == 143
    assert all(gone(pid) for pid in pids)
    assert noted(log).count("SIGTERM") == 3


def test_a_killed_koncli_keeps_its_share_until_its_command_has_ended(cli, tmp_path):
    cli.ok("mutex", "create", "m", "--ttl", "1h")
    shared = ("exec", "--mutex", "m", "--holder", "job")
    killed = cli.start(*shared, "--grace", "1m", *witness(tmp_path / "w", "ignore"))
    (pid,) = started(tmp_path / "w")
    os.kill(killed.process.pid, signal.SIGKILL)
    until(lambda: "SIGTERM" in noted(tmp_path / "w"), "the guardian ends the command")
    cli.ok(*shared, "--", "true")
    is_held = cli.k.mutex("m").status().phase == "Locked"
    os.kill(pid, signal.SIGKILL)
    assert is_held
    killed.end()  # the guardian has the same output
    until(lambda: cli.ok(*shared, "--", "true") and cli.k.mutex("m").status().phase == "Unlocked", "it gives way")


def test_max_hold_kills_a_deaf_command_before_the_next_starts(cli):
    cli.ok("mutex", "create", "m", "--max-hold", "2s")
    hung = cli.start(
        "exec", "--mutex", "m", "--grace", "300ms", "--", "sh", "-c", "trap '' TERM; echo $$ >pid; sleep 99"
    )
    path = cli.cwd / "pid"
    until(lambda: path.exists() and path.read_text(), "the command runs")
    cli.k.mutex("m").lock(timeout=PATIENCE).release()
    assert gone(int(path.read_text()))
    ended = hung.end()
    assert ended.code == 6
    assert "mutex/m for longer than its maxHold of 2s" in ended.err
