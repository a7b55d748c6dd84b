"""An unlock ends exactly what its caller has locked."""

import sys

import pytest

from konductor_core.flows.maintenance import reclaiming
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import leased_object
from konductor_core.values.process import Owner
from tests.cli.scripts import VERBS, holders

pytestmark = pytest.mark.extended

LOCKS = [ref for ref in VERBS if ref != "once/o"]
PAIR = "koncli mutex lock m --timeout 0; koncli mutex unlock m"


def acquire_by_annotation(cli, ref, holder="web-0", number=0):
    return (
        cli.k.as_pod(owner=Owner(f"web-{number}", f"uid-{number + 1}")).permits(ref).take(1, holder=holder, renew=False)
    )


def released_token(cli, ref, holder="web-0"):
    return cli.k.driver.run(reclaiming.released_token(ObjectKeys("etl", *leased_object(ref)), holder, "uid-1"))


@pytest.mark.parametrize("ref", LOCKS)
def test_a_pod_gives_back_the_lock_of_its_annotation(pod, ref):
    lease = acquire_by_annotation(pod, ref)
    assert pod.shell(f"koncli {VERBS[ref][1]} || exit").code == 0
    assert (holders(pod, ref), released_token(pod, ref)) == ((), lease.token)


def test_a_forced_release_by_the_pod_itself_stays_a_loss(pod):
    acquire_by_annotation(pod, "mutex/m")
    pod.ok("mutex", "force-release", "m", "web-0")
    assert (holders(pod), released_token(pod, "mutex/m")) == ((), 0)


def test_a_pod_gives_back_only_its_own_share_of_a_shared_holder(pod):
    lease = acquire_by_annotation(pod, "mutex/m", "team")
    acquire_by_annotation(pod, "mutex/m", "team", 1)
    assert pod.ok("mutex", "unlock", "m", "-o", "json", KONDUCTOR_HOLDER="team").json["outcome"] == "left"
    assert [user.uid for user in holders(pod)[0].users] == ["uid-2"]
    assert released_token(pod, "mutex/m", "team") == lease.token


def test_a_scripts_lock_and_unlock_leave_the_lock_of_the_annotation(pod):
    lease = acquire_by_annotation(pod, "mutex/m")
    result = pod.shell(f"set -e; {PAIR}; {PAIR}; koncli mutex unlock m --ignore-not-held; koncli mutex unlock m; true")
    assert (result.code, result.out.count("it stays held by web-0")) == (4, 2)
    assert "add --holder web-0" in result.err
    assert ([held.token for held in holders(pod)], released_token(pod, "mutex/m")) == ([lease.token], 0)
    pod.ok("mutex", "unlock", "m", "--holder", "web-0")
    assert (holders(pod), released_token(pod, "mutex/m")) == ((), lease.token)


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("options", [(), ("--holder", "loader")], ids=["default", "named"])
def test_no_unlock_within_exec_ends_its_lock_and_a_script_there_locks_twice(place, options, request):
    cli = request.getfixturevalue(place)
    bare_unlock = "koncli mutex unlock m || echo refused with $?"
    # The renewer of the first lock looks at its lease within half a second of the unlock.
    command = f"{bare_unlock}; {PAIR}; sleep 1; {PAIR}; {bare_unlock}; koncli mutex renew m"
    result = cli.ok("exec", "--mutex", "m", *options, "--", "sh", "-ec", command)
    assert (result.out.count("refused with 4"), holders(cli)) == (2, ())


LIBRARY = """
from konductor_core import Konductor, WouldBlock
mutex = Konductor().mutex("m")
if {tries}:
    try:
        mutex.lock(timeout=0)
    except WouldBlock:
        pass
print("unlock:", mutex.unlock(), [len(lease.users) for lease in mutex.status().holders])
"""
"""A program that unlocks, maybe after an attempt to lock. It prints the outcome, and the shares that remain."""


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("options", [(), ("--holder", "loader")], ids=["default", "named"])
@pytest.mark.parametrize("tries", [False, True])
def test_no_unlock_of_the_library_ends_the_lock_of_exec(place, options, tries, request):
    cli = request.getfixturevalue(place)
    result = cli.ok("exec", "--mutex", "m", *options, "--", sys.executable, "-c", LIBRARY.format(tries=tries))
    assert result.out.strip().endswith(" [1]")


@pytest.mark.parametrize("holder", ["web-0", "team"])
@pytest.mark.parametrize("tries, remaining", [(False, "[]"), (True, "[1]")])
def test_a_handle_that_has_tried_to_lock_leaves_the_lock_of_the_annotation(pod, holder, tries, remaining):
    acquire_by_annotation(pod, "mutex/m", holder)
    named = "KONDUCTOR_HOLDER=team" if holder == "team" else ""
    result = pod.shell(f"{named} {sys.executable} -c '{LIBRARY.format(tries=tries)}'")
    assert (result.code, result.out.split()[-1], bool(released_token(pod, "mutex/m", holder))) == (
        0,
        remaining,
        not tries,
    )
