"""koncli in the pod `load` of `team-a`, with the objects of the shared namespace `etl`."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.flows.maintenance.guests import note_guests

if TYPE_CHECKING:
    from tests.cli.running import Cli


@pytest.fixture
def guest(cli: Cli) -> Cli:
    del cli.env["KONDUCTOR_HOLDER"]
    cli.env |= {"KONDUCTOR_NAMESPACE": "team-a", "KONDUCTOR_POD_NAMESPACE": "team-a"}
    cli.env |= {"POD_NAME": "load", "POD_UID": "uid-1"}
    cli.k.semaphore("x").define(3, max_per_namespace=1)
    return cli


@pytest.mark.parametrize("given", [None, "other", "h" * 253], ids=["default", "short", "long"])
def test_a_guest_acquires_renews_and_releases(guest: Cli, given: str | None) -> None:
    flags = ("-n", "etl", *(("--holder", given) if given else ()))
    guest.ok("semaphore", "acquire", "x", *flags)
    (holder,) = guest.k.semaphore("x").status().holders
    assert (holder.holder, holder.uid) == (f"@team-a/{given or 'load'}", "uid-1")
    assert "1/1 by this namespace" in guest("semaphore", "acquire", "x", "-n", "etl", "--holder", "second").error
    guest.ok("semaphore", "renew", "x", *flags)
    guest.ok("semaphore", "release", "x", *flags)
    assert guest.k.semaphore("x").status().in_use == 0


@pytest.mark.parametrize("given", [None, "h" * 253], ids=["default", "long"])
def test_a_koncli_within_exec_is_the_same_guest(guest: Cli, given: str | None) -> None:
    flags = ("-n", "etl", "--semaphore", "x", *(("--holder", given) if given else ()))
    done = guest.ok("exec", *flags, "--", "sh", "-c", 'echo "$KONDUCTOR_HOLDER"; koncli semaphore renew x')
    assert done.out.startswith(f"@team-a/{given or 'load'}")
    assert guest.k.semaphore("x").status().in_use == 0


def test_a_guest_runs_a_once(guest: Cli) -> None:
    guest.k.once("o").define()
    guest.ok("once", "run", "o", "-n", "etl", "--", "true")
    assert guest.k.once("o").status().phase == "Done"


def test_a_request_across_namespaces_is_refused_with_the_reason(guest: Cli) -> None:
    refused = guest("acquire", "etl/semaphore/x", "mutex/m")
    assert refused.code == 64
    assert "only within one namespace" in refused.err


def test_a_guest_that_is_not_invited_gets_the_remedy(guest: Cli) -> None:
    guest.k.driver.run(note_guests("etl", ["team-b"]))
    refused = guest("semaphore", "acquire", "x", "-n", "etl", "--wait")
    assert (refused.code, refused.error) == (5, "namespace etl is not shared with team-a")
    assert "konductor.io/shared-with" in refused.err
