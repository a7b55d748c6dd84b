"""With no option set, a lock lasts as long as the program, session or pod that has taken it."""

import asyncio
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import click
import pytest
import redis

import koncli
import konductor_core
from konductor_core import WouldBlock
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.storage import keys
from konductor_core.values.identity import Kind
from tests.cli.scripts import TTL, VERBS, WORK, holders, pod_variables, script, stays_held, working
from tests.controller.emulation import pods
from tests.controller.stage import Stage, eventually
from tests.support.servers import PATIENCE, until

pytestmark = pytest.mark.extended

THREADS = """
from konductor_core import Konductor
k = Konductor()
{}
    print("working", flush=True)
    input()
"""
ASYNCIO = """
import asyncio
from konductor_core import AsyncKonductor
async def main():
    k = AsyncKonductor()
    {}
        print("working", flush=True)
        await asyncio.to_thread(input)
asyncio.run(main())
"""
PROGRAMS = {
    "koncli": ["bash", "-ec", f"koncli mutex lock m >/dev/null; {WORK}"],
    "koncli, several": ["bash", "-ec", f"koncli acquire mutex/m semaphore/s >/dev/null; {WORK}"],
    "threads, block": [sys.executable, "-c", THREADS.format('with k.mutex("m").lock():')],
    "threads, call": [sys.executable, "-c", THREADS.format('if k.mutex("m").lock():')],
    "asyncio, block": [sys.executable, "-c", ASYNCIO.format('async with k.mutex("m").lock():')],
    "asyncio, call": [sys.executable, "-c", ASYNCIO.format('if await k.mutex("m").lock():')],
}


@asynccontextmanager
async def cluster(cli, server):
    """Yield a stage with a running controller, and let koncli run in its pod `web-0`."""
    async with Stage(server.url) as stage, stage.controller():
        await stage.shown("m", Kind.MUTEX, phase="Unlocked")
        await eventually(lambda: stage.konductor.driver.run(namespace_markers.is_marked("etl")), "it manages etl")
        cli.env |= pod_variables(await pods.new(stage, "web-0"), stage.installation)
        yield stage


@pytest.mark.parametrize("place", ["outside", "pod"])
@pytest.mark.parametrize("program", PROGRAMS)
@pytest.mark.usefixtures("short_ttl")
async def test_work_of_three_ttls_has_no_second_holder_and_a_dead_owners_lock_becomes_free(
    program, place, host, valkey_server
):
    def work_and_die():
        with working(host, PROGRAMS[program]):
            stays_held(host, "mutex/m")
            with pytest.raises(WouldBlock):
                host.k.mutex("m").lock(timeout=0)

    if place == "outside":
        work_and_die()
        host.k.mutex("m").lock(timeout=PATIENCE).release()
    else:
        async with cluster(host, valkey_server) as stage:
            await asyncio.to_thread(work_and_die)
            await pods.end(stage, "web-0", "Failed")
            await eventually(lambda: not holders(host), "the lock is free")
    until(lambda: not host.renewers(), "no renewer is left")


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("options", ["", "--holder loader"])
@pytest.mark.usefixtures("short_ttl")
def test_every_verb_keeps_its_lease(place, options, request):
    cli = request.getfixturevalue(place)
    with script(cli, "; ".join(f"koncli {acquire} {options}" for acquire, _ in VERBS.values())):
        stays_held(cli, *VERBS)
        assert len(cli.renewers()) == (len(VERBS) if place == "host" else 0)


@pytest.mark.parametrize("place", ["host", "pod"])
def test_with_a_ttl_the_lease_expires_under_a_running_script(place, request):
    cli = request.getfixturevalue(place)
    with script(cli, f"koncli mutex lock m --ttl {TTL}s"):
        assert cli.renewers() == []
        until(lambda: not holders(cli), "it has expired")


def test_the_answer_names_the_session(host):
    text, owner = host.shell(
        "koncli mutex lock m; koncli lease acquire l -o json | jq -r .owner; true"
    ).out.splitlines()
    assert text.endswith(f"expires in 1h, renewed while session {os.getsid(0)} runs")
    assert owner == f"session/{os.getsid(0)}"


def test_the_answer_names_the_pod(pod):
    assert pod.shell("koncli mutex lock m; true").out.endswith(", held until pod web-0 ends\n")
    shown = pod.ok("lease", "acquire", "l", "-o", "json").json
    assert (shown["owner"], shown["ttl"], "expiresIn" in shown) == ("pod/web-0", "0s", False)


@pytest.mark.usefixtures("short_ttl")
def test_an_init_container_locks_and_the_app_unlocks_three_ttls_later(pod):
    pod.ok("mutex", "lock", "m", KONDUCTOR_LOCAL_CONTAINER="init:1")
    assert pod.shell("KONDUCTOR_LOCAL_CONTAINER=init:1; koncli semaphore acquire s; true").code == 0
    stays_held(pod, "mutex/m", "semaphore/s")
    assert pod.shell("koncli mutex renew m && koncli release mutex/m semaphore/s").code == 0
    assert holders(pod) + holders(pod, "semaphore/s") == ()


@pytest.mark.parametrize(
    "command",
    [("SET", keys.INSTALLATION, "theirs"), ("SET", keys.INSTALLATION, "ours taking-over"), ("DEL", keys.INSTALLATION),
     ("DEL", keys.marker("etl"))],
)  # fmt: skip
@pytest.mark.usefixtures("short_ttl")
def test_a_pod_whose_controller_would_not_free_the_lease_acts_as_a_script_outside_pods(command, pod, valkey_server):
    with valkey_server.client() as admin:
        admin.execute_command(*command)
    with script(pod, "koncli mutex lock m"):
        assert (len(pod.renewers()), holders(pod)[0].expires_ms is None) == (1, False)
    until(lambda: not holders(pod), "it has expired")


@pytest.mark.parametrize("waits", [False, True])
def test_under_max_hold_a_pods_lease_lasts_until_a_minute_after_that(waits, pod):
    pod.k.mutex("m").define(ttl=TTL, max_hold="1h")
    first = waits and pod.k.mutex("m").lock()
    locking = pod.start("acquire", "mutex/m", "semaphore/s", "--wait") if not waits else pod.start("mutex", "lock", "m")
    if first:
        locking.said("position 1")
        first.release()
    assert "held until pod web-0 ends, for at most 1h1m" in locking.end().out
    (lease,) = holders(pod)
    assert lease.expires_ms - lease.since_ms == pytest.approx(61 * 60_000, abs=2_000)
    assert [lease.expires_ms for lease in holders(pod, "semaphore/s")] == ([] if waits else [None])
    assert pod.renewers() == []


@pytest.mark.parametrize("verb", ["mutex renew m", "renew mutex/m"])
@pytest.mark.parametrize("late_ms", [0, 40_000])
def test_a_renewal_does_not_extend_a_pods_lease_beyond_a_minute_after_max_hold(verb, late_ms, pod, valkey_server):
    pod.k.mutex("m").define(ttl=TTL, max_hold="2s")
    pod.ok("mutex", "lock", "m")
    until(lambda: holders(pod)[0].overdue_ms, "it is overdue")
    with valkey_server.client() as admin:
        admin.hincrby(keys.ObjectKeys("etl", Kind.MUTEX, "m").lease("web-0"), "overdue", -late_ms)
    pod.ok(*verb.split())
    (lease,) = holders(pod)
    assert lease.expires_ms - lease.overdue_ms == pytest.approx(60_000, abs=1_500)


@pytest.mark.parametrize("place", ["host", "pod"])
def test_the_starts_of_a_rate_limit_are_neither_kept_nor_refused(place, request):
    cli = request.getfixturevalue(place)
    cli.k.semaphore("rate").define(2, window="1m")
    with script(cli, "koncli semaphore acquire rate; koncli semaphore acquire rate"):
        assert cli.renewers() == []
        assert cli.k.semaphore("rate").status().in_use == 2


@pytest.mark.parametrize("line", ["lease acquire l", "mutex lock m --holder loader"])
@pytest.mark.usefixtures("short_ttl")
def test_a_repeat_starts_no_second_renewer(line, host):
    with script(host, f"koncli {line}; koncli {line}; koncli {line}"):
        assert len(host.renewers()) == 1
        stays_held(host, "lease/l" if "lease" in line else "mutex/m", seconds=1.5 * TTL)


@pytest.mark.parametrize("ref", VERBS)
def test_a_release_ends_the_renewer_long_before_its_first_renewal(ref, host):
    kind, name, *key = ref.split("/")
    getattr(host.k, kind)(name).define(*([2] if kind == "semaphore" else []), ttl="1h", keyed=bool(key))
    with script(host, "; ".join(f"koncli {line}" for line in VERBS[ref])):
        until(lambda: not host.renewers(), "the renewer has ended")
    assert list(host.cwd.glob("koncli-renewer*")) == []


@pytest.mark.usefixtures("short_ttl")
def test_the_renewer_exits_when_the_lease_was_taken_away_and_never_touches_the_next(host):
    with script(host, "koncli mutex lock m --holder loader"):
        host.k.mutex("m").force_release("loader")
        host.k.mutex("m").lock(ttl=TTL, holder="loader")
        until(lambda: not host.renewers() and not holders(host), "both have ended")


@pytest.mark.usefixtures("short_ttl")
def test_the_renewer_needs_no_file_and_has_none_of_the_callers_pipes(host):
    host.env["TMPDIR"] = "/nonexistent"
    text = f"said=$(koncli mutex lock m 2>&1 3>&1); {WORK}"
    with working(host, ["bash", "-ec", text]):
        stays_held(host, "mutex/m", seconds=1.5 * TTL)


@pytest.mark.usefixtures("short_ttl")
def test_the_renewer_needs_none_of_konclis_files(host):
    copy = host.cwd / "installed"
    for package in (koncli, konductor_core, click, redis):
        shutil.copytree(package.__path__[0], copy / package.__name__)
    # The installed packages are out of reach, or an import would still find its file there.
    program = "import sys, koncli.main; assert 'installed' in koncli.__file__; sys.exit(koncli.main.main())"
    libraries = f"{copy}:{sysconfig.get_path('purelib')}"
    with script(host, f'{sys.executable} -S -c "{program}" mutex lock m; rm -r {copy}', PYTHONPATH=libraries):
        stays_held(host, "mutex/m", seconds=1.5 * TTL)


def test_the_renewer_shows_none_of_konclis_arguments(host):
    with script(host, "koncli mutex lock m --holder secret"):
        (renewer,) = host.renewers()
        assert Path(f"/proc/{renewer}/cmdline").read_bytes().strip(b"\0") == b"koncli-renewer"


def test_a_lock_whose_renewer_has_died_is_given_back_and_a_refused_one_leaves_no_renewer(host):
    first = host.k.mutex("m").lock()
    assert (host("mutex", "lock", "m", "--timeout", "0").code, host.renewers()) == (4, [])
    locking = host.start("mutex", "lock", "m")
    locking.said("position 1")
    until(host.renewers, "the renewer waits for the lease")
    os.kill(host.renewers()[0], signal.SIGKILL)
    first.release()
    done = locking.end()
    assert (done.code, "the process that was to renew the lock has died" in done.err, holders(host)) == (5, True, ())


def test_the_renewer_outlasts_a_restart_of_redis(fresh_server, host):
    server = fresh_server(options={"appendonly": "yes", "appendfsync": "always"})
    other = ("--redis-url", server.url)
    host.ok("mutex", "create", "m", "--ttl", "12s", *other)
    with script(host, f"koncli mutex lock m --redis-url {server.url}"):
        server.kill()
        end = time.monotonic() + 4.5  # the first renewal fails
        until(lambda: time.monotonic() > end, "the time has passed")
        server.start()
        until(lambda: host.ok("mutex", "status", "m", "-o", "json", *other).json["counters"]["renewals"], "it renews")


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("options", ["", "--ttl 1m"])
def test_a_script_gets_no_lease_twice_but_may_repeat_lease_acquire(place, options, request):
    cli = request.getfixturevalue(place)
    lines = [f"koncli {acquire} {options} >/dev/null; echo $?" for acquire, _ in VERBS.values() for _ in range(2)]
    done = cli.shell("; ".join(lines))
    assert done.out.split() == ["0", "4"] * 5 + ["0", "0"]
    assert "already holds mutex/m, acquired by this script" in done.err
    assert "run each with koncli exec; to go on under that lease" in done.err
    assert "check or extend it with koncli mutex renew" in done.err


def test_a_second_script_of_a_pod_is_refused_until_the_first_has_ended(pod):
    with script(pod, "koncli mutex lock m") as first:
        (lease,) = holders(pod)
        refused = pod.shell("koncli mutex lock m || exit")
        assert (refused.code, f"process {first.pid}, which still runs" in refused.err) == (4, True)
        assert holders(pod) == (lease,)
    assert pod.shell("koncli mutex lock m || exit").code == 0
    (same,) = holders(pod)
    assert (same.holder, same.token, same.expires_ms, same.members) == ("web-0", lease.token, None, ())


@pytest.mark.parametrize("container, code", [("init:1", 4), ("app:0", 0)])
def test_only_a_restart_of_the_same_container_takes_over_the_lease_of_an_ended_script(container, code, pod):
    assert pod.shell(f"KONDUCTOR_LOCAL_CONTAINER={container}; koncli mutex lock m || exit").code == 0
    assert pod.shell("koncli mutex lock m || exit").code == code


def test_koncli_as_a_containers_own_command_is_not_refused_and_refuses_nobody(pod):
    def own_command(container):
        env = pod.env | {"KONDUCTOR_LOCAL_CONTAINER": container}
        command = ["koncli", "mutex", "lock", "m"]
        return subprocess.run(command, env=env, start_new_session=True, capture_output=True, check=False).returncode

    assert [own_command("init:1"), own_command("init-2:1")] == [0, 0]
    with script(pod, "koncli mutex lock m"):
        assert own_command("other:1") == 0
        assert pod.shell("koncli mutex lock m || exit").code == 4
        pod.ok("mutex", "unlock", "m", KONDUCTOR_LOCAL_CONTAINER="other:1")
        assert [member.client for member in holders(pod)[0].members] == [""]
        pod.ok("mutex", "unlock", "m", "--holder", "web-0")
        assert holders(pod) == ()


@pytest.mark.usefixtures("short_ttl")
def test_three_scripts_of_one_pod_that_queue_together_never_overlap(pod):
    first = pod.k.mutex("m").lock(holder="first")
    text = "koncli mutex lock m || exit; mkdir inside || exit 9; read line"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE, "text": True}
    scripts = [subprocess.Popen(["bash", "-c", text], env=pod.env, cwd=pod.cwd, **pipes) for _ in range(3)]
    try:
        assert all("in the queue" in process.stderr.readline() for process in scripts)
        first.release()
        until(lambda: sum(process.poll() is not None for process in scripts) == 2, "two have ended")
        until((pod.cwd / "inside").exists, "the third works")
        assert sorted(str(process.poll()) for process in scripts) == ["4", "4", "None"]
        stays_held(pod, "mutex/m", seconds=1.5 * TTL)
    finally:
        for process in scripts:
            with suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)
            process.communicate()


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.usefixtures("short_ttl")
def test_the_holder_that_exec_makes_up_counts_as_a_default_one(place, request):
    cli = request.getfixturevalue(place)
    inner = "koncli mutex lock m; koncli mutex lock m; echo $?; koncli semaphore acquire s; true"
    done = cli.shell(f"koncli exec --mutex m -- bash -c '{inner}'", new_session=True)
    assert (done.code, done.out.splitlines()[1], "left behind" in done.err) == (0, "4", False), done
    assert holders(cli) == ()
    until(lambda: not holders(cli, "semaphore/s"), "the lease has expired, which no restarted container could unlock")


def test_exec_ends_its_lease_also_if_a_script_within_it_has_shared_that(host):
    assert host.shell("koncli exec --mutex m -- bash -c 'koncli mutex lock m; true'").code == 0
    assert holders(host) == ()


@pytest.mark.parametrize("sharer", ["library", "exec"])
def test_a_client_that_shares_the_lease_of_a_helper_leaves_it_to_the_helpers_session(sharer, pod):
    code = "from konductor_core import Konductor; Konductor().mutex('m').lock(holder='web-0').release()"
    with script(pod, "bash -c 'koncli mutex lock m; true'"):
        line = f'{sys.executable} -c "{code}"' if sharer == "library" else "koncli exec --mutex m --holder web-0 true"
        assert (pod.shell(line).code, len(holders(pod))) == (0, 1)


def test_scripts_with_a_named_holder_share_the_lease(pod):
    with script(pod, "koncli mutex lock m", KONDUCTOR_HOLDER="loader"):
        assert pod.shell("koncli mutex lock m --holder loader && KONDUCTOR_HOLDER=loader koncli mutex lock m").code == 0
