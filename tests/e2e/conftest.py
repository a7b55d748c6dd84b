"""Fixtures of the tests on a real cluster: that of KONDUCTOR_E2E_KUBECONFIG, which `make test-cluster` sets.

They delete and restart parts of the cluster, so KUBECONFIG never chooses it. Konductor is installed with
`kubectl apply -k deploy/` if it is not there, and stays. KONDUCTOR_E2E_IMAGE names the image of the tests' own pods.

namespace    an empty, labelled namespace of the test's own
"""

from __future__ import annotations

import os
import secrets
from pathlib import Path
from typing import TYPE_CHECKING, Final

import pytest

from tests.e2e.cluster import Namespace, install, kubectl
from tests.support import needs

if TYPE_CHECKING:
    from collections.abc import Iterator

TIMEOUT: Final = 600
"""Seconds for one test."""


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Allow for what a cluster takes to schedule, roll out and delete, where a test has no timeout of its own."""
    for item in items:
        if item.path.parent == Path(__file__).parent and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(TIMEOUT))


@pytest.fixture(autouse=True)
def _installed(monkeypatch: pytest.MonkeyPatch) -> None:
    if not (kubeconfig := os.environ.get("KONDUCTOR_E2E_KUBECONFIG")):
        needs.skip("a cluster", "make test-cluster")
    monkeypatch.setenv("KUBECONFIG", kubeconfig)
    for name in ("KONDUCTOR_REDIS_URL", "KONDUCTOR_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    install()


@pytest.fixture
def namespace() -> Iterator[Namespace]:
    made = Namespace(f"konductor-e2e-{secrets.token_hex(3)}")
    kubectl("create", "namespace", made.name)
    kubectl("label", "namespace", made.name, "konductor.io/enabled=true")
    yield made
    print(made("get", "konductor,jobs,pods,events", check=False))  # noqa: T201 - pytest shows it after a failure
    kubectl("delete", "namespace", made.name, "--wait=false", "--ignore-not-found")
