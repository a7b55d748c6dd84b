"""Programs and rights that tests need and a machine may lack.

Lacking a program skips a test at home, and fails it where CI=true. The last line of a run counts what was skipped, by
what would bring it: "skipped tests: 812 need redis-server (apt-get install redis-server)".
"""

import os
import re
import socket
from collections import Counter
from typing import TYPE_CHECKING, Final, NoReturn

from tools.binaries import MissingProgramError, find

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["NAMESPACES", "in_ci", "ipv6", "missing", "program", "programs_of", "skip", "summary"]

_PACKAGES: Final = {
    "actionlint": "python -m tools.binaries actionlint",
    "helm": "make tools",
    "initdb": "apt-get install postgresql",
    "kubectl": "make tools",
    "postgres": "apt-get install postgresql",
    "promtool": "apt-get install prometheus",
    "ps": "apt-get install procps",
    "pyright": "python -m tools.binaries pyright",
    "redis-cli": "apt-get install redis-tools",
    "setpriv": "apt-get install util-linux",
    "setsid": "apt-get install util-linux",
    "unshare": "apt-get install util-linux",
}
"""Install commands of programs that are not in a Debian package of the same name."""

NAMESPACES: Final = ("user and mount namespaces", "a machine or container that allows them")
"""Requirement and remedy that `skip` reports where the system refuses namespaces."""

_ON_A_BARE_MACHINE: Final = ("git", "setpriv", "setsid", "unshare")
"""The programs that the quick tier may need."""

is_quick_tier = False
"""True in a run of `make test`."""

_IN_SCRIPTS: Final = ("curl", "jq", "ps", "redis-cli")


def in_ci() -> bool:
    """Return whether this machine is meant to have everything."""
    return os.environ.get("CI", "").lower() == "true"


def program(name: str) -> str:
    """Return the path of a program; without it the test ends, skipped at home and failed in CI."""
    assert not is_quick_tier or name in _ON_A_BARE_MACHINE, f"a test that needs {name} takes @pytest.mark.extended"
    try:
        return find(name)
    except MissingProgramError:
        missing(name, _PACKAGES.get(name, f"apt-get install {name}"))


def missing(name: str, remedy: str) -> NoReturn:
    """End a test that lacks a program: skipped at home, and failed in CI."""
    if in_ci():
        import pytest  # the benchmarks use this module without it

        pytest.fail(f"needs {name} ({remedy})", pytrace=False)
    skip(name, remedy)


def programs_of(script: str) -> None:
    """End the test, as `program` does, if a shell script uses a program that is not here."""
    for name in _IN_SCRIPTS:
        if re.search(rf"\b{name} ", script):
            program(name)


def skip(need: str, remedy: str) -> NoReturn:
    """Skip the test, also in CI: for rights that no package brings."""
    import pytest

    pytest.skip(f"needs {need} ({remedy})")


def summary(reasons: Iterable[str]) -> str:
    """Return one line that counts the skipped tests by their reasons, the most frequent first."""
    counted = Counter(reason.removeprefix("Skipped: ") for reason in reasons)
    return "skipped tests: " + ", ".join(
        f"{number} {re.sub('^needs', 'need', reason) if number > 1 else reason}"
        for reason, number in counted.most_common()
    )


def ipv6() -> None:
    """Skip the test on a machine without an IPv6 loopback address."""
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        skip("IPv6", "a machine that has the address ::1")
