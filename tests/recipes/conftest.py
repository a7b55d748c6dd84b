"""Fixtures of the recipes' trials. Only a test that takes `namespace` needs the cluster of KONDUCTOR_E2E_KUBECONFIG.

namespace    an empty, labelled namespace of the test's own; KUBECONFIG names its cluster
apps         finds the pods in that namespace, and controls their apps
processes    starts programs in the test's folder, and ends them
loads        controls the work of the Python recipes in that folder
k            a client of a server without a cluster; the test's programs connect there too

CI runs the tests that are marked `core`.
"""

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor
from tests.e2e.cluster import Namespace, allow_time, new_namespace, use_cluster
from tests.recipes.apps import Apps
from tests.recipes.processes import Loads, Processes

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.support.servers import Server


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    allow_time(item for item in items if item.path.is_relative_to(Path(__file__).parent))


@pytest.fixture
def namespace(monkeypatch: pytest.MonkeyPatch) -> Iterator[Namespace]:
    use_cluster(monkeypatch)
    with new_namespace() as made:
        yield made


@pytest.fixture
def apps(namespace: Namespace) -> Apps:
    return Apps(namespace)


@pytest.fixture
def processes(tmp_path: Path) -> Iterator[Processes]:
    with Processes(tmp_path) as started:
        yield started


@pytest.fixture
def loads(tmp_path: Path) -> Loads:
    return Loads(tmp_path)


@pytest.fixture
def k(any_server: Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[Konductor]:
    monkeypatch.setenv("KONDUCTOR_REDIS_URL", any_server.url)
    monkeypatch.setenv("KONDUCTOR_NAMESPACE", "etl")
    with Konductor() as client:
        yield client
