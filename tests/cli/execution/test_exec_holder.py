"""The holder of koncli and the library within `koncli exec` and `koncli once run`."""

import sys

import pytest

OUTER = ("exec", "--mutex", "outer", "--")
RIVALS = "koncli mutex lock inner && sh -c 'koncli mutex lock inner --timeout 0; exit $?'; exit $?"


@pytest.fixture
def host(cli):
    del cli.env["KONDUCTOR_HOLDER"]
    for name in ("outer", "middle", "inner"):
        cli.k.mutex(name).define()
    cli.k.once("o").define(keyed=True)
    return cli


@pytest.mark.parametrize(
    "wrapper",
    [OUTER, ("once", "run", "o/night", "--"), (*OUTER, "koncli", "exec", "--mutex", "middle", "--")],
    ids=["exec", "once run", "nested"],
)
def test_scripts_exclude_each_other_at_other_objects(host, wrapper):
    assert host(*wrapper, "sh", "-c", RIVALS).code == 4


def test_scripts_share_a_holder_that_the_user_has_named(host):
    host.ok("exec", "--holder", "job", *OUTER[1:], "sh", "-c", RIVALS)
    host.ok(*OUTER, "env", "KONDUCTOR_HOLDER=job", "sh", "-c", RIVALS)


def test_two_commands_of_one_pod_exclude_each_other(host):
    lock = (*OUTER, "koncli", "mutex", "lock", "inner", "--timeout", "0")
    assert [host(*lock, POD_NAME="pod").code for _ in range(2)] == [0, 4]


@pytest.mark.parametrize("option", ["", "--holder $KONDUCTOR_HOLDER"])
def test_a_script_acts_for_each_exec_above_it(host, option):
    script = "koncli renew mutex/outer mutex/middle && koncli mutex lock outer --timeout 0"
    host.ok(*OUTER, "sh", "-c", f"koncli exec --mutex middle {option} -- sh -c '{script}'")


def test_a_script_unlocks_what_it_has_locked_in_the_name_of_exec(host):
    script = "koncli mutex lock inner --holder $KONDUCTOR_HOLDER && koncli mutex unlock inner"
    host.ok(*OUTER, "sh", "-c", script)


def test_the_library_acts_for_exec_only_at_its_object(host):
    program = (
        "import os; from konductor_core import Konductor; k = Konductor();"
        "holders = k.once('o').renew().holder, k.mutex('inner').holder_name();"
        "print([holder == os.environ['KONDUCTOR_HOLDER'] for holder in holders])"
    )
    assert host.ok("--run", "night", "once", "run", "o", "--", sys.executable, "-c", program).out == "[True, False]\n"


def test_a_handle_that_acquires_does_not_release_the_lease_of_exec(host):
    host.k.semaphore("s").define(2)
    program = (
        "from konductor_core import Konductor; s = Konductor().semaphore('s');"
        "s.acquire(); print(s.release(), s.release())"
    )
    assert host.ok("exec", "--semaphore", "s", "--", sys.executable, "-c", program).out == "released not-held\n"
    assert host.k.semaphore("s").status().holders == ()
