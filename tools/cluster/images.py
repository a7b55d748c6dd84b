"""The images that a test cluster gets: Konductor's own, and one for the pods of the tests."""

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final

from tools import dist
from tools.cluster.clusters import run
from tools.podman import DOCKERFILE, Base, Podman
from tools.stamps import REGISTRY, VERSION

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["ALL", "MIRROR", "OF_TESTS", "OWN", "own_with_docker", "own_with_podman", "with_docker", "with_podman"]

_TARGETS: Final = {target: f"{REGISTRY}/{target}:{VERSION}" for target in ("konductor-slim", "koncli", "konductor")}
OWN: Final = tuple(_TARGETS.values())
OF_TESTS: Final = f"localhost/e2e:{VERSION}"
MIRROR: Final = f"localhost/mirror/konductor-slim:{VERSION}"
"""A second name of the sidecar's image, for pods with the annotation `konductor.io/image`."""
ALL: Final = (*OWN, OF_TESTS, MIRROR)
_FILE: Final = dist.ROOT / "tests/e2e/Dockerfile"
_KONCLI: Final = f"--build-arg=KONCLI={_TARGETS['koncli']}"


def own_with_docker() -> None:
    """Build Konductor's images in Docker, under their default names."""
    run("make", "-C", dist.ROOT, "images", "DOCKER=docker", f"IMAGES={REGISTRY}")


def own_with_podman(podman: Podman) -> None:
    """Build Konductor's images in podman, from the same layers as tests/images."""
    dist.packages()

    def build(target: str) -> None:
        podman.build(DOCKERFILE, _TARGETS[target], f"--target={target}")

    first, *others = _TARGETS
    build(first)  # the others use its layers
    with ThreadPoolExecutor() as threads:
        list(threads.map(build, others))


def with_docker() -> None:
    """Build all images in Docker."""
    own_with_docker()
    base = Base.of(DOCKERFILE).official
    run("docker", "build", _KONCLI, f"--build-arg=BASE={base}", f"--tag={OF_TESTS}", _FILE.parent)
    run("docker", "tag", _TARGETS["konductor-slim"], MIRROR)


def with_podman(folder: Path) -> None:
    """Build all images in podman."""
    podman = Podman(folder)
    own_with_podman(podman)
    podman.build(_FILE, OF_TESTS, _KONCLI)
    run("podman", "tag", _TARGETS["konductor-slim"], MIRROR)
