"""An unlock ends exactly what its caller has locked."""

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
