"""Build what a release consists of, from committed and staged files only: `make dist` and `make chart`.

    python -m tools.dist packages            dist/koncli-*.whl and dist/koncli-*.tar.gz
    python -m tools.dist chart [IMAGE@DIGEST ...]    dist/konductor-*.tgz, with the images of these names pinned

The same files give the same bytes: times are those of the commit, and the build tools are locked with their hashes.
"""

import gzip
import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Final

from tools.stamps import REGISTRY, VERSION

__all__ = ["chart", "packages", "pin"]

ROOT: Final = Path(__file__).resolve().parent.parent
DIST: Final = ROOT / "dist"
LOCK: Final = ROOT / "deploy/images/build.txt"
_PINNED: Final = re.compile(r"(?P<name>[^@\s]+)@(?P<digest>sha256:[0-9a-f]{64})")
_NAMES: Final = {"konductor": "konductor", "konductor-slim": "slim"}
"""Image -> its key in the chart's `image.digests`."""


def packages() -> None:
    """Build the wheel and the source distribution."""
    with tempfile.TemporaryDirectory() as folder:
        tools, source = Path(folder, "tools"), Path(folder, "source")
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        _run(*pip, "--require-hashes", "--target", str(tools), "--requirement", str(LOCK))
        _export(source)
        environment = {**os.environ, "PYTHONPATH": str(tools), "SOURCE_DATE_EPOCH": str(_epoch())}
        _run(sys.executable, "-m", "hatchling", "build", "--directory", str(DIST), cwd=source, env=environment)


def chart(pinned: list[str]) -> Path:
    """Pack the chart and return the archive. `pinned` are images with digests, as `registry/name:tag@sha256:...`."""
    with tempfile.TemporaryDirectory() as folder:
        _export(Path(folder), "deploy/chart")
        source = Path(folder, "deploy/chart")
        values = source / "values.yaml"
        text = values.read_text(encoding="utf-8")
        for image in pinned:
            text = pin(text, image)
        values.write_text(text, encoding="utf-8")
        return _pack(source, DIST / f"konductor-{VERSION}.tgz")


def pin(text: str, image: str) -> str:
    """Return the chart's values with the digest of one image. Raises `SystemExit` if they do not name it."""
    found = _PINNED.fullmatch(image)
    if found is None:
        raise SystemExit(f"{image!r} has no digest: write registry/name:tag@sha256:...")
    name, digest = found["name"], found["digest"]
    for each, key in _NAMES.items():
        if name in {f"{REGISTRY}/{each}", f"{REGISTRY}/{each}:{VERSION}"}:
            return re.sub(rf'^(    {key}: )""$', rf'\g<1>"{digest}"', text, flags=re.MULTILINE)
    pinned, count = re.subn(rf"^(  image: {re.escape(name)})$", rf"\g<1>@{digest}", text, flags=re.MULTILINE)
    if not count:
        raise SystemExit(f"the chart has no image {name!r}")
    return pinned


def _pack(source: Path, archive: Path) -> Path:
    """Pack a chart as `helm package` does, but with the time of the commit and without owners."""

    def plain(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.mtime, member.mode = _epoch(), 0o755 if member.isdir() else 0o644
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        return member

    archive.parent.mkdir(exist_ok=True)
    with (
        archive.open("wb") as file,
        gzip.GzipFile("", "wb", mtime=_epoch(), fileobj=file) as packed,
        tarfile.open(fileobj=packed, mode="w") as tar,
    ):
        for path in sorted(each for each in source.rglob("*") if each.is_file()):
            tar.add(path, f"konductor/{path.relative_to(source)}", filter=plain)
    return archive


def _export(target: Path, *paths: str) -> None:
    """Write the files that git knows, as they are now, and no others."""
    target.mkdir(exist_ok=True)
    _run("git", "update-index", "-q", "--refresh")  # or the next command fails if only the time of a file has changed
    changed = _run("git", "stash", "create").decode().strip()  # a commit of the changes; it moves nothing
    with tempfile.TemporaryFile() as file:
        file.write(_run("git", "archive", changed or "HEAD", *paths))
        file.seek(0)
        with tarfile.open(fileobj=file) as tar:
            tar.extractall(target)  # noqa: S202 - our own archive


def _epoch() -> int:
    """Return the time of the last commit, in seconds."""
    return int(_run("git", "log", "-1", "--format=%ct"))


def _run(*command: str, cwd: Path = ROOT, env: dict[str, str] | None = None) -> bytes:
    return subprocess.run(command, cwd=cwd, env=env, check=True, stdout=subprocess.PIPE).stdout  # noqa: S603 - ours


if __name__ == "__main__":
    if sys.argv[1] == "chart":
        print(chart(sys.argv[2:]))
    else:
        packages()
