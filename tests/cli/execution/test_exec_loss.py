"""`koncli exec` and a lost lease: the command and its descendants end before the lease does.

`test_guardian.py` has the moments on a controlled clock, and `tests/faults/test_exec.py` in real time.
"""

import os
import signal
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core.flows.maintenance.restore import restore
from tests.cli.conftest import cli_on
from tests.cli.execution.commands import HOLD, gone, hold, hold_back_renewals, noted, started, witness
from tests.lua.restoring import remains
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from tests.cli.running import Cli, Running
    from tests.conftest import FreshServer
    from tests.support.servers import Server

TTL = 2.0


@pytest.fixture
def own(fresh_server: FreshServer) -> Server:
    return fresh_server("valkey")


@pytest.fixture
def s(own: Server, tmp_path: Path) -> Iterator[Cli]:
    """Koncli on the test's own server, with a semaphore of one permit and a TTL of two seconds."""
    with cli_on(own.url, tmp_path) as cli:
        cli.k.semaphore("s").define(1, ttl=f"{TTL}s")
        yield cli


def test_the_lease_is_renewed_as_long_as_the_command_runs(s: Cli) -> None:
    running, log, _ = hold(s)
    token = s.k.semaphore("s").status().holders[0].token
    until(lambda: s.k.semaphore("s").status().counters["renewals"] >= 4, "it was renewed beyond its TTL")
    assert s.k.semaphore("s").status().holders[0].token == token
    assert running.end(signal.SIGTERM).code == 7
    assert noted(log)[-1] == "SIGTERM"


def test_a_command_keeps_its_lease_through_a_loss_of_data_and_a_late_restore(s: Cli, own: Server) -> None:
    s.k.semaphore("s").define(1, ttl="15s")
    running, log, _ = hold(s)
    status = s.k.semaphore("s").status()
    with own.client() as admin:
        admin.flushall()
        admin.config_resetstat()
        until(lambda: admin.info("commandstats").get("cmdstat_fcall", {}).get("calls", 0) >= 2, "renewals are repeated")
    s.k.driver.run(restore(s.k.semaphore("s")._keys, status.spec, {}, "cli", remains(status)))
    until(lambda: s.k.semaphore("s").status().counters["renewals"] >= 1, "it was renewed")
    assert s.k.semaphore("s").status().holders[0].token == status.holders[0].token
    assert "SIGTERM" not in noted(log)
    assert running.end(signal.SIGTERM).code == 7


def test_a_command_whose_lease_was_force_released_may_clean_up(s: Cli) -> None:
    running, log, _ = hold(s)
    s.k.semaphore("s").force_release(s.k.semaphore("s").status().holders[0].holder)
    ended = running.end()
    assert ended.code == 6
    assert ended.err.splitlines()[:2] == [
        "semaphore/s: the lease is lost: ending the command, and killing it in 0.7s",
        "error: lost the lease on semaphore/s while the command ran: it ended with exit code 7",
    ]
    assert noted(log)[-1] == "SIGTERM"


def test_a_command_that_does_not_end_is_killed_with_all_it_started(s: Cli) -> None:
    running, log, pids = hold(s, "ignore", "children", witnesses=3)
    s.k.semaphore("s").reset()
    ended = running.end()
    assert ended.code == 6
    assert "it was killed" in ended.err
    assert noted(log).count("SIGTERM") == 3
    assert all(gone(pid) for pid in pids)


def test_with_redis_away_the_command_is_ended_and_killed(s: Cli, own: Server) -> None:
    running, log, pids = hold(s, "ignore", "children", witnesses=3)
    until(lambda: s.k.semaphore("s").status().counters["renewals"] >= 1, "it was renewed")
    hold_back_renewals(own)
    until(lambda: all(gone(pid) for pid in pids), "all are gone")
    assert noted(log).count("SIGTERM") == 3
    ended = running.end()
    assert ended.code == 6
    assert "cannot be renewed in time" in ended.err


def test_an_outage_that_is_shorter_does_no_harm(s: Cli, own: Server) -> None:
    log = s.cwd / "log"
    running = s.start(*HOLD, "--grace", "50ms", *witness(log))  # most of the TTL is left for the outage
    started(log, 1)
    renewals = s.k.semaphore("s").status().counters["renewals"]
    own.pause()
    running.said("could not be renewed yet")
    own.resume()
    running.said("renewed again")
    until(lambda: s.k.semaphore("s").status().counters["renewals"] > renewals + 2, "it is renewed")
    assert "SIGTERM" not in noted(log)
    assert running.end(signal.SIGTERM).code == 7


def _stop(pid: int) -> None:
    os.kill(pid, signal.SIGSTOP)


def _kill(pid: int) -> None:
    os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("attack", [_kill, _stop])
def test_if_koncli_is_killed_or_stopped_the_command_is_ended_and_killed(s: Cli, attack: Callable[[int], None]) -> None:
    running, log, pids = hold(s, "ignore", "children", witnesses=3)
    attack(running.process.pid)
    until(lambda: all(gone(pid) for pid in pids), "all are gone")
    assert noted(log).count("SIGTERM") == 3


def test_a_stopped_koncli_reports_the_loss_when_it_continues(s: Cli) -> None:
    running, _, pids = hold(s)
    _stop(running.process.pid)
    until(lambda: gone(pids[0]), "it is gone")
    os.kill(running.process.pid, signal.SIGCONT)
    assert running.end().code == 6


def guardian_of(running: Running) -> int:
    """Return the pid of koncli's only child."""
    koncli = running.process.pid
    (child,) = Path(f"/proc/{koncli}/task/{koncli}/children").read_text().split()
    return int(child)


def test_if_the_guardian_is_killed_the_command_and_its_descendants_end(s: Cli) -> None:
    running, _, pids = hold(s, "ignore", "children", witnesses=3)
    _kill(guardian_of(running))
    assert running.end().code == 137
    assert all(gone(pid) for pid in pids)
    assert s.k.semaphore("s").status().in_use == 0


def test_if_the_guardian_is_stopped_koncli_kills_the_command(s: Cli, own: Server) -> None:
    running, _, pids = hold(s, "ignore", "children", witnesses=3)
    _stop(guardian_of(running))
    own.pause()
    assert running.end().code == 6
    assert all(gone(pid) for pid in pids)


def test_with_koncli_killed_and_the_guardian_stopped_the_command_still_ends(s: Cli) -> None:
    running, _, pids = hold(s, "ignore", "children", witnesses=3)
    _stop(guardian_of(running))
    _kill(running.process.pid)
    until(lambda: all(gone(pid) for pid in pids), "all are gone")


def test_a_stopped_command_is_killed_without_running_again(s: Cli, own: Server) -> None:
    """Without a terminal koncli renews for a stopped command; when it cannot, the command never runs again."""
    running, log, pids = hold(s, "ignore")
    _stop(pids[0])
    until(lambda: s.k.semaphore("s").status().counters["renewals"] >= 4, "it is renewed all the same")
    own.pause()
    assert running.end().code == 6
    assert "SIGTERM" not in noted(log)
    assert gone(pids[0])


def test_a_loss_that_is_noticed_only_at_the_release_is_reported(s: Cli) -> None:
    s.k.semaphore("s").define(1, ttl="1h")
    running, _, pids = hold(s)
    s.k.semaphore("s").force_release(s.k.semaphore("s").status().holders[0].holder)
    assert not gone(pids[0])
    os.kill(pids[0], signal.SIGTERM)
    ended = running.end()
    assert (ended.code, ended.err.partition("\n")[0]) == (
        6,
        "error: lost the lease on semaphore/s while the command ran: it ended with exit code 7",
    )


def test_a_redis_that_never_answers_the_release_does_not_change_the_exit_code(s: Cli, own: Server) -> None:
    s.k.semaphore("s").define(1, ttl="1h")
    running, _, pids = hold(s)
    own.pause()
    os.kill(pids[0], signal.SIGTERM)
    ended = running.end()
    assert (ended.code, "could not be released" in ended.err, "Traceback" in ended.err) == (7, True, False)


@pytest.mark.parametrize("command", [HOLD, ("once", "run", "o")], ids=["exec", "once"])
def test_the_release_outlasts_a_short_outage(s: Cli, own: Server, command: tuple[str, ...]) -> None:
    s.k.semaphore("s").define(1, ttl="1h")
    s.k.once("o").define(ttl="1h")
    log = s.cwd / "log"
    running = s.start(*command, *witness(log), KONDUCTOR_RETRIES="0", KONDUCTOR_CALL_TIMEOUT="1h")
    (pid,) = started(log, 1)
    with own.client() as client:
        client.config_set("min-replicas-to-write", 1)  # Redis refuses every write, as in a failover
        os.kill(pid, signal.SIGTERM)
        until(lambda: client.info("errorstats").get("errorstat_NOREPLICAS", {}).get("count", 0) > 1, "koncli retries")
        client.config_set("min-replicas-to-write", 0)
    ended = running.end()
    assert (ended.code, ended.err) == (7, "")
    assert s.k.semaphore("s").status().holders == s.k.once("o").status().holders == ()


def test_a_grace_longer_than_the_ttl_allows_is_cut(s: Cli) -> None:
    done = s.ok(*HOLD, "--grace", "5s", "--", "true")
    assert done.err == "semaphore/s: its TTL is 2s, so --grace is cut to half of that\n"
