"""Fixtures of the deployments' tests.

made      makes a deployment of the test's own, running: `made(TlsServer, "redis")`
cluster   three masters, shared by a module, on Redis and Valkey, one after the other
"""

import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from tests.support.clusters import ClusterSet
from tests.support.tiers import SERVERS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from tests.support.servers import Kind


def directory() -> Path:
    """Return a new directory with a short path: that of a unix socket has 107 bytes at most."""
    return Path(tempfile.mkdtemp(prefix="konductor-"))


@pytest.fixture
def made() -> Iterator[Callable[..., Any]]:
    with ExitStack() as stack:

        def make[Made](what: Callable[..., Made], kind: Kind = "redis", **options: Any) -> Made:
            deployment: Any = what(kind, directory(), **options)
            entered: Made = stack.enter_context(deployment)
            return entered

        yield make


@pytest.fixture(scope="module", params=SERVERS)
def cluster(request: pytest.FixtureRequest) -> Iterator[ClusterSet]:
    with ClusterSet(request.param, directory()) as running:
        yield running


@pytest.fixture(autouse=True)
def _no_pod(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("POD_NAME", "POD_UID", "NODE_NAME", "KONDUCTOR_HOLDER", "KONDUCTOR_ARRIVAL_ID"):
        monkeypatch.delenv(name, raising=False)
