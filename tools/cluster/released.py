"""The images of an earlier release, built from its own commit, for the test of an upgrade."""

import subprocess
import sys
import tomllib
from typing import TYPE_CHECKING, Literal

from tools.cluster.clusters import run
from tools.podman import DOCKERFILE, ROOT, Base, Podman
from tools.stamps import REGISTRY

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["build"]


def build(commit: str, folder: Path, engine: Literal["docker", "podman"]) -> list[str]:
    """Build the images that the chart uses, and return their names. Their tag is `commit`."""
    clone = folder / "released"
    run("git", "clone", "--quiet", "--no-checkout", ROOT, clone)
    run("git", "-C", clone, "checkout", "--quiet", "--detach", commit)
    subprocess.run([sys.executable, "-m", "tools.dist", "packages"], cwd=clone, check=True)
    version = tomllib.loads((clone / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"]
    dockerfile, names = clone / DOCKERFILE.relative_to(ROOT), []
    for target in ("konductor-slim", "konductor"):
        names.append(f"{REGISTRY}/{target}:{commit}")
        options = (f"--target={target}", f"--build-arg=VERSION={version}")
        if engine == "docker":
            base = f"--build-arg=BASE={Base.of(dockerfile).official}"
            run("docker", "build", f"--file={dockerfile}", f"--tag={names[-1]}", base, *options, clone)
        else:
            Podman(folder, dockerfile).build(dockerfile, names[-1], *options, context=clone)
    return names
