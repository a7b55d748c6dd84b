"""The lock of a helper under su, sudo or runuser also belongs to the Unix session of the script that has called it."""

import os
import shlex
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.cli.running import ROOT
from tests.cli.scripts import TTL, holders, script, stays_held
from tests.support import needs
from tests.support.servers import until

pytestmark = pytest.mark.extended

KONCLI = f"""#!/bin/sh
export PYTHONPATH={ROOT}:{sysconfig.get_path("purelib")}
exec {Path(sys.executable).resolve()} -PS -c 'import sys, koncli.main; sys.exit(koncli.main.main())' "$@"
"""
"""koncli for any user. The links to the virtual environment's Python may lead through root's home."""


@pytest.fixture
def valkey_server(fresh_server):
    """Return a server with a port. Other users cannot reach the socket of the usual one."""
    return fresh_server(tcp=True)


@pytest.fixture(params=["su", "runuser", "played sudo"])
def as_other_user(request, host, valkey_server):
    """Return a function that makes the command by which a script runs a helper's text as another user.

    The played sudo needs no rights. As sudo does in a terminal, it starts its command in a new session, and waits.
    """
    (host.cwd / "koncli").write_text(KONCLI)
    (host.cwd / "koncli").chmod(0o755)
    host.cwd.chmod(0o777)
    host.env["KONDUCTOR_REDIS_URL"] = valkey_server.tcp_url
    if request.param == "played sudo":
        (host.cwd / "sudo").symlink_to(needs.program("setsid"))
        switch = f"{host.cwd}/sudo --fork --wait sh -c"
    else:
        if os.geteuid():
            needs.skip("root", "a machine or container that gives it")
        switch = f"{needs.program(request.param)} nobody -s /bin/sh -c"  # for root, su would start no session
        if host.shell(f"{switch} './koncli --version'").code:
            needs.skip("a koncli that the user nobody may run", "a clone and a Python outside root's home")
    return lambda text: f"{switch} {shlex.quote(text.replace('koncli', './koncli') + ' || exit')} </dev/null"


@pytest.mark.usefixtures("short_ttl")
def test_the_lock_of_a_helper_lasts_until_the_session_of_its_script_has_ended(as_other_user, host):
    nested = f"ln -s {needs.program('setsid')} su; ./su -fw sh -c " + shlex.quote(
        as_other_user("koncli lease acquire l")
    )
    with script(host, f"{as_other_user('koncli mutex lock m')}; {nested}"):
        stays_held(host, "mutex/m", "lease/l", seconds=1.5 * TTL)
    until(lambda: not holders(host) + holders(host, "lease/l"), "both have expired")


@pytest.mark.parametrize("place", ["host", "pod"])
def test_no_other_session_takes_or_ends_the_lock_of_a_helper(place, as_other_user, request):
    cli = request.getfixturevalue(place)
    with script(cli, as_other_user("koncli mutex lock m && koncli lease acquire l")) as session:
        lock, *endings = cli.lines(["mutex lock m --timeout 0", "mutex unlock m", "lease release l"])
        assert [done.code for done in (lock, *endings)] == [4, 4, 4]
        assert all(f"whose session {session.pid} still runs" in done.out for done in endings)


@pytest.mark.parametrize("place", ["host", "pod"])
def test_a_script_and_its_next_helper_unlock_for_a_helper(place, as_other_user, request):
    cli = request.getfixturevalue(place)
    lock, unlock = (as_other_user(f"koncli mutex {verb} m") for verb in ("lock", "unlock"))
    with script(cli, f"{lock}; {unlock}; {lock}; koncli mutex unlock m"):
        assert holders(cli) == ()


@pytest.mark.usefixtures("short_ttl")
def test_work_that_a_helper_has_left_behind_keeps_its_lock_from_its_callers_next_job(as_other_user, host):
    work = "{ until [ -e end ]; do sleep 0.1; done; koncli mutex unlock m && touch unlocked; } >/dev/null 2>&1 &"
    job = as_other_user(f"koncli mutex lock m; {work} true")
    try:
        assert host.shell(f"{job}; {as_other_user('koncli mutex unlock m')}; exit", new_session=True).code == 4
        stays_held(host, "mutex/m", seconds=1.5 * TTL)
    finally:
        (host.cwd / "end").touch()
    until((host.cwd / "unlocked").exists, "the work has unlocked")


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.usefixtures("short_ttl")
def test_a_leader_repeats_its_acquire_after_su_has_exited(place, as_other_user, request):
    cli = request.getfixturevalue(place)
    pause = "touch {0}; until [ -e after-{0} ]; do sleep 0.1; done"
    repeat = "koncli lease acquire l; echo $? >>codes"
    steps = [
        repeat,
        pause.format("first"),
        repeat,
        pause.format("second"),
        repeat,
        "koncli lease release l",
        "touch end",
    ]
    leader = f"{{ {'; '.join(steps)}; }} >/dev/null 2>&1 & until [ -e first ]; do sleep 0.1; done"
    try:
        with script(cli, f"{as_other_user(leader)}; touch after-first"):
            until((cli.cwd / "second").exists, "it has repeated")
            stays_held(cli, "lease/l", seconds=1.5 * TTL)
    finally:
        (cli.cwd / "after-first").touch()
        (cli.cwd / "after-second").touch()
    until((cli.cwd / "end").exists, "it has released")
    assert ((cli.cwd / "codes").read_text().split(), holders(cli, "lease/l")) == (["0", "0", "0"], ())


@pytest.mark.usefixtures("short_ttl")
def test_a_session_that_another_program_has_started_is_not_its_callers(host):
    with script(host, f"{needs.program('setsid')} --fork --wait sh -c 'koncli mutex lock m || exit'"):
        until(lambda: not holders(host), "it has expired")
