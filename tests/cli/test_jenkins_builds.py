"""The builds of a Jenkins agent have one Unix session, and only `BUILD_TAG` tells their locks apart."""

import pytest

from tests.cli.scripts import VERBS, holders

pytestmark = pytest.mark.extended


def step(build, line):
    """Return a step of a Jenkins build, which prints the exit code of koncli's line."""
    return f"BUILD_TAG={build} bash -c 'koncli {line} >/dev/null; echo $?'"


@pytest.mark.parametrize("place", ["host", "pod"])
@pytest.mark.parametrize("ref", VERBS)
def test_a_build_ends_its_own_lease_but_not_that_of_another_build(ref, place, request):
    cli = request.getfixturevalue(place)
    acquire, release = VERBS[ref]
    done = cli.shell("; ".join([step("shop-1", acquire), step("shop-2", release), step("shop-1", release)]))
    assert (done.out.split(), holders(cli, ref)) == (["0", "4", "0"], ())
    assert "it was acquired by a build with another BUILD_TAG" in done.err


@pytest.mark.parametrize("locking, unlocking", [("shop-1", ""), ("", "shop-2")])
def test_a_build_tag_on_one_side_refuses_no_unlock(locking, unlocking, host):
    done = host.shell(f"{step(locking, 'mutex lock m')}; {step(unlocking, 'mutex unlock m')}")
    assert (done.out.split(), holders(host)) == (["0", "0"], ())


def test_each_build_releases_its_own_slot(host):
    host.k.semaphore("gpu").define(slots=["a", "b"], ttl="1h")
    acquire, release = "semaphore acquire gpu", "semaphore release gpu"
    host.shell("; ".join([step("shop-1", acquire), step("shop-2", acquire), step("shop-2", release)]))
    assert [lease.slots for lease in holders(host, "semaphore/gpu")] == [("a",)]
