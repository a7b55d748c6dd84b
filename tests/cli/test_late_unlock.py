"""A command that ends a lease while Redis is away takes effect when Redis is back, and spares every other lease."""

import os
import socket
import subprocess
from contextlib import contextmanager

import pytest

from koncli.owners.pending_releases import MARK_PREFIX
from konductor_core.storage import keys
from tests.cli.scripts import VERBS, holders
from tests.support.proxy import Proxy
from tests.support.servers import until

pytestmark = pytest.mark.extended

everywhere = pytest.mark.parametrize("cli_here", ["host", "pod"], indirect=True)


@pytest.fixture
def cli_here(request, proxy_of_cli):
    cli = request.getfixturevalue(request.param)
    cli.env |= {"KONDUCTOR_REDIS_URL": proxy_of_cli.url, "KONDUCTOR_RETRIES": "0"}
    return cli


@pytest.fixture
def proxy_of_cli(valkey_server):
    with Proxy(valkey_server) as proxy:
        yield proxy


@contextmanager
def shell(cli, **env):
    """Yield a function that runs a line in one long-lived shell, and returns its exit code."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(["sh"], env=cli.env | env, cwd=cli.cwd, start_new_session=True, **pipes) as process:

        def run(line):
            print(f"{{ {line}; }} >&2; echo $?", file=process.stdin, flush=True)
            return int(process.stdout.readline())

        try:
            yield run
        finally:
            process.kill()


@contextmanager
def outage(proxy):
    proxy.refuse()
    yield
    proxy.heal()


def settle(cli):
    until(lambda: not cli.renewers(), "no background process is left")


@everywhere
@pytest.mark.parametrize("options", ["", "--holder loader"])
def test_every_verb_releases_when_redis_is_back(cli_here, proxy_of_cli, options, capfd):
    with shell(cli_here) as run:
        assert [run(f"koncli {acquire} {options}") for acquire, _ in VERBS.values()] == [0] * len(VERBS)
        with outage(proxy_of_cli):
            assert [run(f"koncli {release} {options}") for _, release in VERBS.values()] == [5] * len(VERBS)
        settle(cli_here)
        assert [holders(cli_here, ref) for ref in VERBS] == [()] * len(VERBS)
    assert capfd.readouterr().err.count("a background process will release") == len(VERBS)


@everywhere
@pytest.mark.parametrize(
    "lock, unlock",
    [
        ("koncli mutex lock m --timeout 0", "koncli mutex unlock m"),
        ("koncli mutex lock m --timeout 0 --ttl 1h", "koncli mutex unlock m"),
        ("koncli mutex lock m --timeout 0 --holder a", "koncli mutex unlock m --holder a"),
        ("sh -c 'koncli mutex lock m --timeout 0 || exit'", "sh -c 'koncli mutex unlock m || exit'"),
    ],
    ids=["script", "ttl", "named", "helpers"],
)
def test_the_next_lock_is_not_refused_and_keeps_its_new_lease(cli_here, proxy_of_cli, lock, unlock):
    with shell(cli_here, TMPDIR="/nonexistent" if "--ttl" in lock else str(cli_here.cwd)) as run:
        assert run(lock) == 0
        (first,) = holders(cli_here)
        with outage(proxy_of_cli):
            assert [run(unlock), run(lock)] == [5, 5]
        assert run(lock) == 0
        (second,) = holders(cli_here)
        assert (second.token > first.token, run("koncli mutex renew m" + " --holder a" * ("--holder" in lock))) == (
            True,
            0,
        )
        assert run(unlock) == 0


@everywhere
def test_the_trap_of_a_refused_script_ends_nothing_and_stops_no_renewer(cli_here, proxy_of_cli):
    with shell(cli_here) as owner, shell(cli_here) as other:
        assert owner("koncli mutex lock m") == 0
        leases, renewers = holders(cli_here), cli_here.renewers()
        with outage(proxy_of_cli):
            assert other("koncli mutex unlock m") == 5
        until(lambda: cli_here.renewers() == renewers, "the late release has ended")
        assert [lease.token for lease in holders(cli_here)] == [leases[0].token]


@pytest.mark.parametrize("cli_here", ["host"], indirect=True)
def test_the_renewer_stops_during_the_outage(cli_here, proxy_of_cli):
    with shell(cli_here) as run:
        assert run("sh -c 'koncli mutex lock m || exit'") == 0
        (renewer,) = cli_here.renewers()
        proxy_of_cli.refuse()
        assert run("koncli mutex unlock m") == 5
        until(lambda: renewer not in cli_here.renewers(), "the renewer has stopped")


@pytest.mark.parametrize("cli_here", ["host"], indirect=True)
@pytest.mark.parametrize("is_new_lease", [False, True], ids=["joined", "granted"])
def test_another_machine_keeps_what_it_has_acquired_under_the_same_name(cli_here, proxy_of_cli, is_new_lease):
    mutex = cli_here.k.as_pod().mutex("m")
    with shell(cli_here) as run:
        assert run("koncli mutex lock m --holder a") == 0
        with outage(proxy_of_cli):
            assert run("koncli mutex unlock m --holder a") == 5
            if is_new_lease:
                mutex.force_release("a")
            lease = mutex.lock(holder="a", renew=False)
        settle(cli_here)
    assert [held.token for held in holders(cli_here)] == [lease.token]


@pytest.mark.parametrize("cli_here", ["host"], indirect=True)
def test_after_a_lost_answer_no_second_permit_of_the_script_is_released(cli_here, proxy_of_cli):
    with shell(cli_here) as run:
        assert [run("sh -c 'koncli semaphore acquire s --ttl 1h || exit'") for _ in range(2)] == [0, 0]
        proxy_of_cli.lose_reply("permit_release", times=2)
        assert run("koncli semaphore release s") == 5
        settle(cli_here)
        assert len(holders(cli_here, "semaphore/s")) == 1


@pytest.mark.parametrize("cli_here", ["pod"], indirect=True)
def test_the_release_waits_for_the_restore_of_a_redis_that_has_come_back_empty(cli_here, proxy_of_cli, valkey_server):
    with shell(cli_here) as run, valkey_server.client(decode_responses=False) as admin:
        assert run("koncli mutex lock m") == 0
        with outage(proxy_of_cli):
            assert run("koncli mutex unlock m") == 5
            saved = {key: admin.dump(key) for key in admin.keys(keys.everything("etl"))}
            admin.delete(*saved)
        assert run("koncli mutex lock m --timeout 1s") == 2
        with admin.pipeline() as restore:
            for key, value in saved.items():
                restore.restore(key, 0, value, replace=True)
            restore.execute()
        assert run("koncli mutex lock m --timeout 0") == 0


@everywhere
def test_a_completion_is_recorded_when_redis_is_back(cli_here, proxy_of_cli):
    with shell(cli_here) as run:
        assert run("koncli once begin o") == 0
        with outage(proxy_of_cli):
            assert [run("koncli once complete o --result v7"), run("koncli once fail o")] == [5, 5]
            until(lambda: len(cli_here.renewers()) == 1, "only the completion is pending")
        settle(cli_here)
    status = cli_here.k.once("o").status()
    assert (status.phase, status.result) == ("Done", "v7")


@pytest.mark.parametrize("cli_here", ["host"], indirect=True)
def test_once_run_records_its_success_when_redis_is_back(cli_here, proxy_of_cli):
    running = cli_here.start("once", "run", "o", "--", "sh", "-c", "touch began; until [ -e end ]; do sleep .1; done")
    until((cli_here.cwd / "began").exists, "the command runs")
    with outage(proxy_of_cli):
        (cli_here.cwd / "end").touch()
        ended = running.end()
    settle(cli_here)
    assert (ended.code, "a background process goes on trying" in ended.err) == (5, True)
    assert cli_here.k.once("o").status().phase == "Done"


@pytest.mark.parametrize("cli_here", ["pod"], indirect=True)
def test_a_loop_that_repeats_its_unlock_leaves_one_process(cli_here, proxy_of_cli):
    with shell(cli_here) as run, outage(proxy_of_cli):
        assert [run("koncli mutex unlock m") for _ in range(3)] == [5] * 3
        assert len(cli_here.renewers()) == 1


def test_the_pending_release_of_another_object_does_not_shorten_a_timeout(host):
    host.k.mutex("m").lock(renew=False)
    with socket.socket(socket.AF_UNIX) as marked:
        marked.bind(f"\0{MARK_PREFIX}of-another-object-{os.getpid()}")
        assert "timed out after 200ms" in host("mutex", "lock", "m", "--timeout", "200ms").err
