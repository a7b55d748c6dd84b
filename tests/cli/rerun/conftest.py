"""The cluster in memory."""

import pytest

from tests.cli.rerun.cluster import Cluster


@pytest.fixture
def empty_cluster(cli, tmp_path, monkeypatch):
    env = {"KONDUCTOR_REDIS_URL": cli.k.settings.redis_url, "KONDUCTOR_NAMESPACE": "etl", "HOME": str(tmp_path)}
    made = Cluster(cli.k, {**env, "KUBERNETES_SERVICE_HOST": "127.0.0.1"})
    monkeypatch.setattr("koncli.rerun.api.output_of", made.kubectl)
    monkeypatch.setattr("koncli.rerun.api.Proxy", lambda *_: made)
    monkeypatch.setattr("koncli.rerun.api.PAUSE", 0)
    return made
