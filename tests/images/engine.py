"""Images as podman builds and runs them, with the limits that the webhook's containers have."""

import io
import subprocess
import tarfile
from typing import TYPE_CHECKING, Final

from konductor_webhook.injection.containers import RESOURCES
from tests.support import needs
from tools.podman import Podman

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

__all__ = ["Engine"]

_MILLICORES: Final = next(each.limit for each in RESOURCES if each.resource == "cpu").removesuffix("m")
_MEMORY: Final = next(each.limit for each in RESOURCES if each.resource == "memory").removesuffix("i").lower()
_CONFINED: Final = (
    *("--read-only", "--read-only-tmpfs=false", "--cap-drop=ALL", "--security-opt=no-new-privileges"),
    *("--user=65532:65532", f"--memory={_MEMORY}", f"--memory-swap={_MEMORY}", f"--cpus={int(_MILLICORES) / 1000}"),
    *("--ulimit=nofile=1024:1024", "--ulimit=nproc=4000:4000"),  # podman's own can be more than a machine allows
)


class Engine(Podman):
    """podman. Making one ends the test where podman or the right to run containers is missing."""

    def __init__(self, folder: Path) -> None:
        self._podman = needs.program("podman")
        super().__init__(folder)
        if self.run(self.base, "true").returncode:
            needs.skip("podman with the right to run containers", "a machine or container that allows them")

    def run(
        self, image: str, *command: str, args: Sequence[str] = (), memory: str = "", **variables: str
    ) -> subprocess.CompletedProcess[str]:
        """Run a container with the `command`, `args` and variables of a pod, on the network of this machine."""
        env = [f"--env={name}={value}" for name, value in variables.items()]
        entry = [f"--entrypoint={each}" for each in command[:1]]
        env += [f"--memory={memory}", f"--memory-swap={memory}"] if memory else []
        return self.call("run", "--rm", "--network=host", *_CONFINED, *env, *entry, image, *command[1:], *args)

    def fresh(self, script: str, *folders: Path) -> subprocess.CompletedProcess[str]:
        """Run a script as root in the image of Python, in which these folders can be read."""
        shown = [f"--volume={folder}:{folder}:ro" for folder in folders]
        limits = [each for each in _CONFINED if each.startswith("--ulimit")]
        return self.call("run", "--rm", "--network=host", *limits, *self.mounts, *shown, self.base, "sh", "-c", script)

    def files(self, image: str) -> Iterator[tarfile.TarInfo]:
        """Yield every file of an image."""
        container = self.call("create", image, "-").stdout.strip()
        exported = subprocess.run([self._podman, "export", container], check=True, capture_output=True).stdout
        self.call("rm", container)
        with tarfile.open(fileobj=io.BytesIO(exported)) as archive:
            yield from archive
