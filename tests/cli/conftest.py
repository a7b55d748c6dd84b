"""Fixtures of the CLI's tests.

cli     runs koncli as the holder `host-1`, against the Valkey of the wheel, which every machine has
etl     the same on Redis and Valkey, one after the other
host    as `cli`, with the default holder of a host outside Kubernetes, and with an object of each kind of lock
pod     the same in a pod
"""

import os
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core.client import Konductor
from konductor_core.storage import keys
from tests.cli.running import KONCLI, Cli
from tests.cli.scripts import TTL, define_all, pod_variables

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.support.servers import Server


@contextmanager
def cli_on(url: str, directory: Path) -> Iterator[Cli]:
    """Yield koncli on the server at `url`, as the holder `host-1`, with `directory` as its home."""
    env = {
        "PATH": f"{Path(KONCLI).parent}:{os.environ['PATH']}",
        "HOME": str(directory),
        "KONDUCTOR_HOLDER": "host-1",
        "LANG": "C.UTF-8",
        "PYTHONPATH": os.environ.get("PYTHONPATH", ""),
        "KONDUCTOR_REDIS_URL": url,
        "KONDUCTOR_NAMESPACE": "etl",
    }
    with Konductor(url, namespace="etl") as k:
        cli = Cli(env, directory, k)
        try:
            yield cli
        finally:
            cli.close()


@pytest.fixture
def cli(valkey_server: Server, tmp_path: Path) -> Iterator[Cli]:
    with cli_on(valkey_server.url, tmp_path) as made:
        yield made


@pytest.fixture
def etl(server: Server, tmp_path: Path) -> Iterator[Cli]:
    with cli_on(server.url, tmp_path) as made:
        yield made


@pytest.fixture
def host(cli):
    """Return koncli as on a host outside Kubernetes."""
    del cli.env["KONDUCTOR_HOLDER"]
    cli.env |= {"HOSTNAME": "laptop", "TMPDIR": str(cli.cwd)}
    define_all(cli, "1h")
    return cli


@pytest.fixture
def short_ttl(host):
    """Give the objects a TTL that passes during the test. Other tests must not depend on how fast koncli starts."""
    define_all(host, TTL)


@pytest.fixture
def pod(host, valkey_server):
    """Return koncli as in the container `app` of a pod whose controller has marked Redis and the namespace."""
    host.env |= pod_variables("uid-1", "ours")
    with valkey_server.client() as admin:
        admin.mset({keys.INSTALLATION: "ours", keys.marker("etl"): "1"})
    return host
