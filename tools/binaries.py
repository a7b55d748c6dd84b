"""Programs that are not Python's: those on the path, or else conda-forge's, installed into the virtual environment.

python -m tools.binaries PROGRAM...    install those that are missing, and print the path of each
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

__all__ = ["PACKAGES", "MissingProgramError", "conda_prefix", "find", "from_conda", "installer"]

PACKAGES: Final = {
    "actionlint": "actionlint",
    "helm": "kubernetes-helm",
    "kubectl": "kubernetes-client",
    "pyright": "pyright nodejs>=26",
    "python3.15": "python=3.15",
}
"""Program → its packages in conda-forge."""
_BIN: Final = Path(sys.prefix) / "bin"


class MissingProgramError(Exception):
    """A program is not installed; the message says what to do."""


def find(name: str) -> str:
    """Return the path of a program: that on the path, else the virtual environment's."""
    places = os.pathsep.join([os.environ.get("PATH", os.defpath), str(_BIN)])
    if path := shutil.which(name, path=places):
        return path
    raise MissingProgramError(f"{name} is not installed: put it on the path, or run make tools")


def installer() -> str | None:
    """Return a program that installs from conda-forge, if there is one."""
    return next(filter(None, map(shutil.which, ("micromamba", "mamba", "conda"))), None)


def conda_prefix(first_package: str) -> Path:
    """Return where `from_conda` puts an environment."""
    return Path(sys.prefix, "conda", first_package.replace("=", "-"))


def from_conda(*packages: str) -> Path:
    """Return the `bin` folder of an environment with these packages, which is created at the first call."""
    prefix = conda_prefix(packages[0])
    done = prefix / ".installed"
    if not done.exists():
        if (program := installer()) is None:
            raise MissingProgramError(
                f"no micromamba, mamba or conda is there to install {', '.join(packages)} from conda-forge: "
                "install one of them, or put the programs on the path"
            )
        shutil.rmtree(prefix, ignore_errors=True)
        options = ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--prefix", str(prefix)]
        subprocess.run([program, "create", *options, *packages], stdout=sys.stderr, check=True)  # noqa: S603 - our own
        done.touch()
    return prefix / "bin"


def _installed(name: str) -> str:
    if name.startswith("python"):  # one on the path may be a shim that does not run
        return str(from_conda(*PACKAGES[name].split()) / name)
    try:
        return find(name)
    except MissingProgramError:
        (_BIN / name).unlink(missing_ok=True)
        (_BIN / name).symlink_to(from_conda(*PACKAGES[name].split()) / name)
        return str(_BIN / name)


if __name__ == "__main__":
    try:
        print(*map(_installed, sys.argv[1:]), sep="\n")
    except MissingProgramError as error:
        sys.exit(str(error))
