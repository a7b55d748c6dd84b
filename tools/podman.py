"""Builds of the images with podman, also on a machine that reaches package mirrors and no registry."""

import configparser
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tools.binaries import from_conda
from tools.stamps import VERSION

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["DOCKERFILE", "ROOT", "Base", "BuildError", "Podman"]

ROOT: Final = Path(__file__).resolve().parent.parent
DOCKERFILE: Final = ROOT / "deploy/images/Dockerfile"


@dataclass(frozen=True)
class Base:
    """The image that a build starts from: a version of Python on a release of Debian."""

    python: str
    debian: str

    @classmethod
    def of(cls, dockerfile: Path) -> Base:
        """Return the base that the Dockerfile of this or an earlier release needs."""
        defaults = dict(re.findall(r"^ARG (\w+)=(.*)$", dockerfile.read_text(encoding="utf-8"), re.MULTILINE))
        return cls(defaults["PYTHON"], defaults["DEBIAN"])

    @property
    def official(self) -> str:
        """The name of the official image."""
        return f"docker.io/library/python:{self.python}-slim-{self.debian}"

    @property
    def stand_in(self) -> str:
        """The name of the image that tools/base-image makes where no registry answers."""
        return f"localhost/konductor-base:{self.python}-{self.debian}"


class BuildError(RuntimeError):
    """An image was not built; the message has podman's output."""


class Podman:
    """podman, with the base of `dockerfile` and with `mounts` for pip. `folder` takes a file with pip's settings."""

    def __init__(self, folder: Path, dockerfile: Path = DOCKERFILE) -> None:
        self._runtime = [f"--runtime={path}" for path in [shutil.which("runc")] if path]
        self.mounts = list(_settings_of_pip(folder / "pip.conf"))
        self.base = self._image_of(Base.of(dockerfile))

    def build(self, file: Path, name: str, *options: str, context: Path = ROOT) -> str:
        """Build an image of a checkout and return its digest, which tells whether two are the same."""
        given = [f"--build-arg=BASE={self.base}", f"--build-arg=VERSION={VERSION}", "--timestamp=1700000000"]
        fixed = ["--isolation=chroot", "--pull=never", *self.mounts]
        done = self.call("build", *fixed, *given, *options, f"--file={file}", f"--tag={name}", str(context))
        if done.returncode:
            raise BuildError(f"{done.stdout}{done.stderr}podman could not build {name}")
        return done.stdout.split()[-1]

    def call(self, verb: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run podman."""
        command = ["podman", *self._runtime, verb, *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603 - our own arguments

    def _image_of(self, base: Base) -> str:
        """Return the official image of Python, or without a registry one like it."""
        for name in (base.official, base.stand_in):
            if self.call("image", "exists", name).returncode == 0:
                return name
        if self.call("pull", "--quiet", base.official).returncode == 0:
            return base.official
        python = from_conda(f"python={base.python}").parent
        command = [str(ROOT / "tools/base-image"), str(python), base.python, base.debian, base.stand_in]
        subprocess.run(command, stdout=sys.stderr, check=True)  # noqa: S603
        return base.stand_in


def _settings_of_pip(file: Path) -> Iterator[str]:
    """Yield mounts that let pip install from where this machine's pip does, without a trace in the image."""
    command = [sys.executable, "-m", "pip", "config", "list"]
    listed = subprocess.run(command, capture_output=True, text=True, check=False).stdout  # noqa: S603
    settings = configparser.RawConfigParser()
    settings["global"] = {}
    for line in listed.splitlines():
        name, _, value = line.partition("=")
        settings["global"][name.rpartition(".")[2]] = value.strip("'")
    with file.open("w", encoding="utf-8") as text:
        settings.write(text)
    yield f"--volume={file}:/etc/pip.conf:ro"
    yield "--volume=/etc/resolv.conf:/etc/resolv.conf:ro"
    for word in " ".join(settings["global"].values()).replace("file://", "").split():
        path = Path(word)
        if path.is_dir():
            path = Path(*path.parts[:3])  # an index refers to files beside it
        if path.is_absolute() and path.exists():
            yield f"--volume={path}:{path}:ro"
