"""Creates and deletes the directories of a local run: its own temporary folder, and the volumes in that.

On a machine that allows no mounts, `Rewriter` replaces a mount path such as `/data` by the volume's real directory in a
container's command line and variables.
"""

import contextlib
import fcntl
import os
import re
import shutil
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from koncli.local.pods.mounts import CLAIM, ELSEWHERE, HOST
from koncli.local.pods.values import resolve
from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

    from koncli.local.containers.isolation import Mount
    from koncli.local.pods.mounts import Volume, VolumeMount
    from koncli.local.pods.podspec import Container, PodSpec
    from koncli.local.pods.references import Sources
    from koncli.local.pods.values import Identity

_PATH_START = r"(?:(?<![\w./~$})\]*?@%+-])|(?<=://))"
"""Matches where an absolute path can begin: in `--out=/data` and `file:///data`, but not in `/var/data` or
`$DIR/data`."""
_PATH_END = r"(?=/|$|[^\w./-]|\.(?:$|\s))"
"""Matches where a mount path can end: after `/data` in `/data/x`, but not in `/database` or `/data.csv`."""


class Rewriter:
    """Replaces mount paths in texts; `used` collects the mount paths that were found."""

    def __init__(self, targets: Mapping[str, str]) -> None:
        """`targets`: mount path → real path."""
        self._targets = targets
        self.used: set[str] = set()
        longest_first = sorted(targets, key=len, reverse=True)
        any_path = "|".join(re.escape(path) for path in longest_first)
        self._pattern = re.compile(f"{_PATH_START}({any_path}){_PATH_END}") if targets else None

    def __call__(self, text: str) -> str:
        """Return `text` with every mount path replaced."""
        if self._pattern is None:
            return text

        def replace(match: re.Match[str]) -> str:
            if _closes_a_quote(text, match.start()):
                return match[0]  # "$DIR"/data: the path continues after the quotes
            self.used.add(match[1])
            return self._targets[match[1]]

        return self._pattern.sub(replace, text)


def _closes_a_quote(text: str, position: int) -> bool:
    """Return whether the character before `position` is a closing quote, judging by the quotes on its line."""
    before = text[position - 1 : position]
    line = text[text.rfind("\n", 0, position) + 1 : position]
    return before in ("'", '"') and line.count(before) % 2 == 0


def written_paths(pods: Iterable[PodSpec]) -> frozenset[str]:
    """Return the paths of `hostPath` volumes that any container may write to."""
    return frozenset(
        pod.volumes[mount.volume].source
        for pod in pods
        for container in pod.containers
        for mount in container.mounts
        if not mount.read_only and pod.volumes[mount.volume].kind == HOST
    )


def host_folder(path: str) -> str | None:
    """Return the name of the shared directory that replaces a writable `hostPath`: `hostPath-var-log` for `/var/log`.

    Return None if the path is a file of this machine, which is not replaced.
    """
    return None if Path(path).exists() and not Path(path).is_dir() else f"hostPath{path.replace('/', '-')}"


class Volumes:
    """Creates the volumes of the pods of one namespace, below the run's folder `root`.

    `written` are the `hostPath` paths that some container may write to. Directories replace them, which all namespaces
    share.
    """

    def __init__(self, root: Path, sources: Sources, written: Collection[str] = ()) -> None:
        self.root = root
        self._sources = sources
        self._written = written
        self.stage = root / "stage"
        """An empty directory, on which each container's root file system is built."""
        self.claims = root / "claims"
        """The folder with the directories that pods share: those of claims, external storage and written host paths."""
        for folder in (self.stage, self.claims, root / "pods"):
            folder.mkdir(parents=True, exist_ok=True)

    def make(self, identity: Identity, spec: PodSpec) -> PodVolumes:
        """Create the directories of a pod's volumes. Raises `InvalidInput` for a value that cannot be written."""
        folder = self.root / "pods" / identity.name
        if folder.exists():  # an earlier pod of a StatefulSet had the same name, and its folder was kept
            folder = folder.with_name(f"{identity.name}-{identity.uid}")
        folder.mkdir(mode=0o755)
        directories = {
            name: self._make_directory(folder, volume, identity, spec) for name, volume in spec.volumes.items()
        }
        return PodVolumes(
            folder, {name: directory for name, directory in directories.items() if directory is not None}, self.root
        )

    def claim(self, name: str) -> Path:
        """Return the directory of a claim, created at its first use."""
        folder = self.claims / name
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def _make_directory(self, folder: Path, volume: Volume, identity: Identity, spec: PodSpec) -> Path | None:
        """Return the directory of a volume; None for a `hostPath` that this machine lacks and no container writes."""
        if volume.kind in (CLAIM, ELSEWHERE):
            name = f"{volume.source}-{identity.name}" if volume.per_pod else volume.source
            return self.claim(identity.prefix + name if volume.kind == CLAIM else name)
        if volume.kind == HOST:
            path = Path(volume.source)
            shared = host_folder(volume.source)
            if volume.source in self._written and shared is not None:
                return self.claim(shared)
            return path if path.exists() else None

        # All other volumes belong to the pod alone. An emptyDir has no files.
        directory = folder / volume.name
        directory.mkdir()
        for entry in volume.imports:
            for key, content in (self._sources.keys(entry.source, entry.name) or {}).items():
                _write(directory / key, content, volume.mode)
        for file in volume.files:
            content_or_none = resolve(file.reference, spec, identity, self._sources)
            if content_or_none is not None:
                _write(directory / file.path, content_or_none, volume.mode if file.mode is None else file.mode)
        return directory


def _write(file: Path, content: bytes, mode: int | None) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
    file.chmod(0o644 if mode is None else mode)


class PodVolumes:
    """The volumes of one pod. Each is a directory below the run's folder `root`, or a path of this machine."""

    def __init__(self, folder: Path, directories: dict[str, Path], root: Path) -> None:
        self._folder = folder
        self._directories = directories
        self._root = root

    def mounts(self, container: Container, expand: Callable[[str], str]) -> list[Mount]:
        """Return the container's mounts. Raises `InvalidInput` for a subPath that leads out of its volume.

        `expand` replaces `$(NAME)` in a `subPathExpr`.
        """
        mounts = []
        for mount in container.mounts:
            if mount.volume not in self._directories:  # a hostPath that this machine lacks
                continue
            source = self._mount_source(mount, container, expand)
            # Paths of this machine, outside of the run's folder, are always mounted read-only.
            read_only = mount.read_only or not source.is_relative_to(self._root)
            mounts.append((str(source), mount.path, read_only))
        return mounts

    def directory(self, name: str) -> Path | None:
        """Return the directory of a volume, None if the pod does not have it."""
        return self._directories.get(name)

    def workdir(self, container: Container) -> Path:
        """Return a working directory for one container alone."""
        folder = self._folder / ".work" / container.name
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def message(self, container: Container) -> Path:
        """Return the file to which a container may write the reason of its end."""
        file = self._folder / ".messages" / container.name
        file.parent.mkdir(exist_ok=True)
        file.touch()
        return file

    def remove(self) -> None:
        """Delete the pod's directories; those of claims stay."""
        shutil.rmtree(self._folder, ignore_errors=True)

    def _mount_source(self, mount: VolumeMount, container: Container, expand: Callable[[str], str]) -> Path:
        """Return the path to mount: the volume, or its `subPath`. Create a missing one if it is below `root`."""
        directory = self._directories[mount.volume]
        sub_path = expand(mount.sub_path) if mount.expand else mount.sub_path
        source = directory / sub_path
        if not source.resolve().is_relative_to(directory.resolve()):
            raise InvalidInput(f"{container.place}: subPath {sub_path!r} leads out of volume {mount.volume}")
        if not source.exists() and source.is_relative_to(self._root):
            source.mkdir(parents=True)
        return source


_RUN_FOLDER_PREFIX = "konductor-run-"
_LOCK_FILE = "lock"


@contextlib.contextmanager
def run_folder(*, keep: bool) -> Iterator[Path]:
    """Create the folder of a run, and delete it afterwards unless `keep` is set."""
    _delete_abandoned(Path(tempfile.gettempdir()))
    folder = Path(tempfile.mkdtemp(prefix=_RUN_FOLDER_PREFIX))
    try:
        # The lock tells `_delete_abandoned` of other runs that the folder is in use. The kernel releases it however
        # this process ends. A kept folder has no lock file, and so is never deleted.
        with contextlib.nullcontext() if keep else _locked(folder / _LOCK_FILE):
            yield folder
    finally:
        if not keep:
            shutil.rmtree(folder, ignore_errors=True)


@contextlib.contextmanager
def _locked(path: Path) -> Iterator[None]:
    with path.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield


def _delete_abandoned(place: Path) -> None:
    """Delete the folders that killed runs have left behind in `place`: those whose lock file is no longer locked."""
    for folder in place.glob(f"{_RUN_FOLDER_PREFIX}*"):
        with contextlib.suppress(OSError):  # still locked, deleted meanwhile, or of another user
            if folder.stat().st_uid == os.getuid():
                with (folder / _LOCK_FILE).open("r+") as file:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    shutil.rmtree(folder, ignore_errors=True)
