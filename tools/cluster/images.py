"""The images that a test cluster gets: Konductor's own, and one for the pods of the tests."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final

from tools import dist
from tools.cluster.clusters import run
from tools.podman import DOCKERFILE, OFFICIAL_BASE, Podman
from tools.stamps import REGISTRY, VERSION

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["ALL", "OF_TESTS", "with_docker", "with_podman"]

_OWN: Final = {target: f"{REGISTRY}/{target}:{VERSION}" for target in ("konductor-slim", "koncli", "konductor")}
OF_TESTS: Final = f"localhost/e2e:{VERSION}"
ALL: Final = (*_OWN.values(), OF_TESTS)
_FILE: Final = dist.ROOT / "tests/e2e/Dockerfile"
_KONCLI: Final = f"--build-arg=KONCLI={_OWN['koncli']}"


def with_docker() -> None:
    """Build all of them in Docker."""
    run("make", "-C", dist.ROOT, "images", "DOCKER=docker")
    run("docker", "build", _KONCLI, f"--build-arg=BASE={OFFICIAL_BASE}", f"--tag={OF_TESTS}", _FILE.parent)


def with_podman(folder: Path) -> None:
    """Build all of them in podman, from the same layers as tests/images."""
    dist.packages()
    podman = Podman(folder)

    def build(target: str) -> None:
        podman.build(DOCKERFILE, _OWN[target], f"--target={target}")

    first, *others = _OWN
    build(first)  # the others use its layers
    with ThreadPoolExecutor() as threads:
        list(threads.map(build, others))
    podman.build(_FILE, OF_TESTS, _KONCLI)
