"""Fixtures of the tests on a real cluster: that of KONDUCTOR_E2E_KUBECONFIG, which `make test-cluster` sets.

They delete and restart parts of the cluster, so KUBECONFIG never chooses it. Konductor is installed with
`kubectl apply -k deploy/` if it is not there, and stays. KONDUCTOR_E2E_IMAGE names the image of the tests' own pods.

namespace    an empty, labelled namespace of the test's own
"""

import os
import sysconfig
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.e2e.cluster import Namespace, allow_time, new_namespace, use_cluster

if TYPE_CHECKING:
    from collections.abc import Iterator


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    allow_time(item for item in items if item.path.parent == Path(__file__).parent)


@pytest.fixture(autouse=True)
def _installed(monkeypatch: pytest.MonkeyPatch) -> None:
    use_cluster(monkeypatch)
    # Tests run commands that Konductor prints, and make does not activate its virtual environment.
    monkeypatch.setenv("PATH", sysconfig.get_path("scripts"), prepend=os.pathsep)


@pytest.fixture
def namespace() -> Iterator[Namespace]:
    with new_namespace() as made:
        yield made
