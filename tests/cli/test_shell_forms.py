"""However a script calls koncli, its lock lasts as long as its Unix session, and no other script ends it."""

import shlex
import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest

from konductor_core.settings import callers
from konductor_core.storage import keys
from konductor_core.values.identity import Kind
from tests.cli.scripts import TTL, VERBS, holders, script, stays_held
from tests.support import needs
from tests.support.servers import until

pytestmark = pytest.mark.extended

FORMS = {
    "plain": "LOCK && WORK",
    "helper": "sh -c 'LOCK || exit; true' && WORK",
    "piped-substitution": "said=$(LOCK | cat); WORK",
    "background-work": "LOCK && { nohup sh -c 'WORK' <&3 & }",
    "function": "take() { LOCK; }; take && WORK",
    "subshell": "(LOCK || exit; true) && WORK",
    "substitution": "said=$(LOCK) && WORK",
    "quiet-substitution": 'got=$(LOCK >/dev/null && echo yes); [ "$got" ] && WORK',
    "piped-function": "take() { LOCK || exit; }; take | cat; WORK",
    "timeout": "timeout 200 LOCK && WORK",
    "timeout-helper": "timeout 200 sh -c 'LOCK; true' && WORK",
    "job-control": "set -m; sh -c 'LOCK; true' && WORK",
    "unknown-wrapper": "find . -maxdepth 0 -exec LOCK ';'; WORK",
    "make": "make -s -f /dev/null --eval 'all: ; LOCK >/dev/null; true' && WORK",
    "os-system": f"{sys.executable} -S -c 'import os; os.system(\"LOCK\")'; WORK",
    "killed-script": "sh -c 'LOCK; kill -9 $$'; WORK",
}
"""Scripts for bash. LOCK stands for the call of koncli, and WORK for the work under the lock."""

WITHOUT_PROC = """
import os, sys

def hide(event, arguments):
    if event in {"open", "os.listdir", "os.scandir"} and str(arguments[0]).startswith("/proc"):
        raise FileNotFoundError

def readlink(path, real=os.readlink):
    hide("open", [path])
    return real(path)

def uname(real=os.uname):
    system, host, *rest = real()
    return os.uname_result((system, "renamed" if os.path.exists("renamed") else host, *rest))

sys.addaudithook(hide)
os.readlink, os.uname = readlink, uname
"""
"""Shows Python a system like macOS, which has `ps` but no /proc. A file `renamed` changes the name of the host."""


@pytest.fixture(params=["proc", "ps"])
def forms(request, host):
    """Return the forms to try. Without /proc, each call of koncli is slow, so only the first ones."""
    if request.param == "proc":
        needs.program("make")
        return FORMS
    needs.program("ps")
    (host.cwd / "sitecustomize.py").write_text(WITHOUT_PROC)
    host.env["PYTHONPATH"] = str(host.cwd)
    return dict(list(FORMS.items())[:4])


@contextmanager
def at_work(cli, forms):
    """Run each form in a session of its own, under a mutex of its name. Their work ends with the block."""
    with ExitStack() as stack:
        for name, form in forms.items():
            cli.k.mutex(name).define(ttl=TTL)
            text = form.replace("LOCK", f"koncli mutex lock {name}").replace("WORK", f"{{ touch {name}; read line; }}")
            streams = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
            command = ["bash", "-c", f"exec 3<&0; {text}; true"]
            stack.enter_context(subprocess.Popen(command, env=cli.env, cwd=cli.cwd, start_new_session=True, **streams))
            until((cli.cwd / name).exists, f"{name} works")
        yield


def sessions_end(cli, name):
    """Wait until the session that has locked a mutex has ended."""
    session = holders(cli, f"mutex/{name}")[0].client.split(".")[3]

    def has_ended():
        states = subprocess.run(["ps", "-o", "stat=", "-s", session], capture_output=True, check=False).stdout.split()
        return all(state.startswith(b"Z") for state in states)

    until(has_ended, f"the session of {name} has ended")


def run(cli, lines):
    """Return the exit codes of koncli's lines, as one script of another session calls them."""
    if not (cli.cwd / "sitecustomize.py").exists():
        return [done.code for done in cli.lines(lines)]
    text = "; ".join(f"koncli {line} >/dev/null; echo $?" for line in lines)
    return [int(code) for code in cli.shell(text).out.split()]


def test_outside_pods_each_form_keeps_its_lock_until_its_session_has_ended(forms, host):
    with at_work(host, forms):
        (host.cwd / "renamed").touch()
        stays_held(host, *(f"mutex/{name}" for name in forms), seconds=1.5 * TTL)
    until(lambda: not any(holders(host, f"mutex/{name}") for name in forms), "all locks have expired")
    assert host.renewers() == []


def test_in_a_pod_no_second_script_enters_or_unlocks_until_the_session_has_ended(forms, pod):
    needs.program("ps")
    with at_work(pod, forms):
        for name in forms:
            assert run(pod, [f"mutex lock {name}", f"mutex unlock {name}"]) == [4, 4], name
    for name in forms:
        sessions_end(pod, name)
        assert run(pod, [f"mutex lock {name}", f"mutex unlock {name}"]) == [0, 0], name


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("ref", VERBS)
def test_no_verb_ends_the_lease_of_another_session_that_runs(ref, place, request):
    cli = request.getfixturevalue(place)
    acquire, release = VERBS[ref]
    endings = [release, "once complete o"] if ref == "once/o" else [release]
    with script(cli, f"bash -c 'koncli {acquire}; true'") as session:
        (lease,) = holders(cli, ref)
        for refused in cli.lines(endings):
            assert (refused.code, f"whose session {session.pid} still runs" in refused.out) == (4, True), refused
        assert holders(cli, ref) == (lease,)
        cli.ok(*release.split(), "--holder", lease.holder)
        assert holders(cli, ref) == ()
        until(lambda: not cli.renewers(), "the renewer has ended")


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("lock", ["LOCK", "bash -c 'LOCK || exit'"])
def test_the_trap_of_a_refused_script_spares_the_running_script_of_its_own_session(lock, place, request):
    cli = request.getfixturevalue(place)
    (cli.cwd / "tick").write_text(
        "trap 'koncli mutex unlock m --ignore-not-held' EXIT\n"
        f'{lock.replace("LOCK", "koncli mutex lock m --timeout 0")} || exit\necho "entered $1"; touch in\n'
        "[ $1 != 1 ] || until [ -e end ]; do sleep 0.1; done\n"
    )
    done = cli.shell(
        "bash tick 1 & until [ -e in ]; do sleep 0.1; done; bash tick 2; echo $?; bash tick 3; touch end; wait"
    )
    assert [line for line in done.out.splitlines() if "mutex/m" not in line] == ["entered 1", "4"]
    assert holders(cli) == ()


@pytest.mark.parametrize("place", ["host", "pod"])
def test_a_script_and_its_helpers_unlock_for_an_earlier_helper(place, request):
    cli = request.getfixturevalue(place)
    lock, unlock = (f"bash -c 'koncli mutex {verb} m || exit'" for verb in ("lock", "unlock"))
    done = cli.shell(f"{lock} && {unlock} && {lock} && koncli mutex unlock m")
    assert (done.code, holders(cli)) == (0, ()), done


@pytest.mark.parametrize("place, code", [("host", 4), ("pod", 0)])
def test_a_helper_unlocks_for_its_caller_only_where_both_are_one_holder(place, code, request):
    cli = request.getfixturevalue(place)
    assert cli.shell("koncli mutex lock m; bash -c 'koncli mutex unlock m || exit'; exit").code == code
    assert bool(holders(cli)) == bool(code)


@pytest.mark.parametrize("place", ["host", "pod"])
def test_work_that_its_script_has_left_behind_unlocks(place, request):
    cli = request.getfixturevalue(place)
    work = "{ until [ -e orphaned ]; do sleep 0.1; done; koncli mutex unlock m; true; } &"
    with script(cli, f"bash -c 'koncli mutex lock m; {work}'; touch orphaned"):
        until(lambda: not holders(cli), "it is unlocked")


def test_parallel_workers_release_their_own_slots_through_helpers(host):
    host.k.semaphore("gpu").define(slots=["a", "b"], ttl="1h")
    acquire, release = (f"bash -c 'koncli semaphore {verb} gpu || exit'" for verb in ("acquire", "release"))
    first = f"({acquire}; touch first; read line <&3) & until [ -e first ]; do sleep 0.1; done"
    with script(host, f"exec 3<&0; {first}; ({acquire}; {release}; true)"):
        assert [lease.slots for lease in holders(host, "semaphore/gpu")] == [("a",)]


@pytest.mark.parametrize("place", ["host", "pod"])
def test_a_script_within_exec_unlocks_only_its_own_share(place, request):
    cli = request.getfixturevalue(place)
    inner = "koncli mutex lock m; koncli mutex unlock m; koncli mutex lock m --holder rival --timeout 0; exit"
    assert cli.shell(f"koncli exec --mutex m -- bash -c '{inner}'").code == 4
    assert holders(cli) == ()


@pytest.mark.parametrize("place", ["host", "pod"])
def test_a_lock_is_given_back_if_its_script_has_died_during_the_wait(place, request):
    cli = request.getfixturevalue(place)
    first = cli.k.mutex("m").lock()
    locking = cli.start("mutex", "lock", "m", under=["bash", "-c", '"$@"; true', "bash"])
    locking.said("position 1")
    locking.process.kill()
    locking.process.wait()
    first.release()
    locking.said("the script that has called koncli has ended")
    assert holders(cli) == ()


@pytest.mark.parametrize("way", ["--token TOKEN", "KONDUCTOR_HOLDER=web-0", "KONDUCTOR_LOCAL_CONTAINER=other:1"])
def test_a_token_a_named_holder_and_another_container_always_unlock(way, pod):
    with script(pod, "koncli mutex lock m"):
        line = f"koncli mutex unlock m {way}" if way.startswith("--") else f"{way} koncli mutex unlock m"
        assert pod.shell(line.replace("TOKEN", str(holders(pod)[0].token))).code == 0
        assert holders(pod) == ()


def test_a_script_releases_the_permit_of_its_own_session_and_never_guesses_a_slot(host):
    host.k.semaphore("gpu").define(slots=["a", "b", "c"], ttl="1h")
    helper = "bash -c 'koncli semaphore acquire gpu || exit'"
    with script(host, helper):
        assert host.shell(f"{helper}; koncli semaphore release gpu || exit", new_session=True).code == 0
        assert [lease.slots for lease in holders(host, "semaphore/gpu")] == [("a",)]
        refused = host.shell(f"{helper}; {helper}; koncli semaphore release gpu || exit", new_session=True)
        assert (refused.code, "have acquired different permits" in refused.err) == (4, True)
        assert len(holders(host, "semaphore/gpu")) == 3


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("line", ["mutex lock m --timeout 0", "mutex status m", "explain mutex/m"])
def test_after_a_scripts_end_koncli_says_so_and_prints_the_command_that_unlocks(line, place, request):
    cli = request.getfixturevalue(place)
    with script(cli, "bash -c 'koncli mutex lock m; kill -9 $$' || true") as session:
        (said,) = cli.lines([line])
        assert f"has ended, but its session {session.pid} still runs" in said.out
        command = said.out[said.out.index("koncli mutex unlock") :].splitlines()[0]
        cli.ok(*shlex.split(command)[1:])
        assert holders(cli) == ()


def test_a_waiter_and_the_explanation_of_its_wait_name_the_ended_script(host):
    with script(host, "bash -c 'koncli mutex lock m; true'"):
        host.start("mutex", "lock", "m").said("If its work has ended too, run: koncli mutex unlock m --holder laptop/")
        (cause,) = host.ok("explain", "-o", "json").json["causes"]
        assert (cause["type"], "has ended, but its session" in cause["text"]) == ("script", True)


def test_a_lease_of_format_11_lasts_as_long_as_its_process(pod, valkey_server):
    with subprocess.Popen(["sleep", "60"]) as earlier, valkey_server.client() as admin:
        try:
            assert pod.shell("koncli mutex lock m; true").code == 0
            client = f"script-0123456789.{callers.name_of(earlier.pid)}.app:1"
            admin.hset(keys.ObjectKeys("etl", Kind.MUTEX, "m").lease("web-0"), "client", client)
            assert run(pod, ["mutex lock m", "mutex unlock m"]) == [4, 4]
        finally:
            earlier.kill()
    assert run(pod, ["mutex lock m", "mutex unlock m"]) == [0, 0]
