"""Supplies *stand-ins* for what manifests only name: the programs inside images, and Secrets and ConfigMaps.

A local run pulls no images, so each container needs a program of this machine. The user can give stand-ins with
`--path`, `--command`, `--secret` and `--configmap`.
"""

import os
import re
import shlex
import shutil
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from koncli.commands.apply import SUFFIXES, decoded
from koncli.local.containers.probes import PROBES
from koncli.local.containers.provided import PROGRAMS
from konductor_core.errors import InvalidInput, instead, quoted

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

_OWN_FOLDERS: Final = tuple(str(Path(path).parent) for path in (shutil.which(sys.argv[0]), sys.executable) if path)
"""The folders of koncli and of Python."""

REST: Final = "*"
"""The name in `--command` that stands for all containers without a program."""

_PLAIN_IMAGES: Final = frozenset((
    "almalinux", "alpine", "amazonlinux", "archlinux", "busybox", "centos", "debian", "eclipse-temurin", "fedora",
    "golang", "mariadb", "mongo", "mysql", "node", "openjdk", "perl", "php", "postgres", "python", "redis",
    "rockylinux", "ruby", "rust", "ubi", "ubi8", "ubi9", "ubuntu", "valkey",
))  # fmt: skip
"""Images that run their arguments as a command."""


@dataclass(frozen=True, slots=True)
class Programs:
    """Gives containers a command of this machine."""

    search: tuple[str, ...] = ()
    """The folders with programs: those of `--path`, and the `bin` folders next to the manifests."""
    given: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The commands of `--command`, by the name of a container or `REST`. A program alone gets the container's `args`. A
    program with arguments is the whole command line."""

    @property
    def folders(self) -> tuple[str, ...]:
        """The folders that are searched before the host's PATH: also those of koncli and Python."""
        return tuple(dict.fromkeys((*self.search, *_OWN_FOLDERS)))

    @property
    def path(self) -> str:
        """The PATH of containers."""
        return os.pathsep.join((*self.folders, os.environ.get("PATH", os.defpath)))

    def fit(self, container: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a container of a manifest with a command of this machine, or unchanged if none is known.

        The first of these counts: the command given for its name, the manifest's, a program named after the container
        or its image, its `args` if they are a command, and the command given for `REST`.
        """
        name = str(container.get("name"))
        command = container.get("command")
        args = container.get("args")
        if name in self.given:
            return self._with_command(container, self.given[name])
        if isinstance(command, list) and command:
            program = self._local_program(str(command[0]), container)
            return {**container, "command": [program, *command[1:]]} if program else self._with_fallback(container)
        if program := self._find(name) or self._find(short_name(container.get("image"))):
            return {**container, "command": [program]}
        if isinstance(args, list) and args and _is_command(str(args[0]), container.get("image")):
            return {**container, "command": args, "args": []}
        return self._with_fallback(container)

    def check(self, names: Collection[str]) -> None:
        """Raise `InvalidInput` for a given command whose container is not among `names`."""
        for name in self.given:
            if name not in {*names, REST}:
                raise InvalidInput(f"--command {name}: no container is called {quoted(name)}: {instead(name, names)}")

    def _with_fallback(self, container: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a container with the command given for `REST`, or unchanged if there is none."""
        return self._with_command(container, self.given[REST]) if REST in self.given else container

    def _local_program(self, program: str, container: Mapping[str, Any]) -> str | None:
        """Return the program to run for the first word of a container's command, or None if it is missing.

        The word stays if this machine has that program, or a volume may have it. A path inside the image, such as
        `/app/load`, is replaced by a program `load` of the search folders.
        """
        mounts = container.get("volumeMounts")
        mount_list = mounts if isinstance(mounts, list) else []
        mount_paths = [str(mount.get("mountPath")) for mount in mount_list if isinstance(mount, Mapping)]
        is_here = program in PROGRAMS or shutil.which(program, path=self.path) is not None
        if is_here or program.startswith(tuple(f"{path}/" for path in mount_paths)):
            return program
        return self._find(Path(program).name) if "/" in program else None

    def _find(self, name: str) -> str | None:
        """Return the path of a program in the search folders, or None. The PATH is not searched."""
        return shutil.which(name, path=os.pathsep.join(self.search)) if self.search and name else None

    @staticmethod
    def _with_command(container: Mapping[str, Any], command: tuple[str, ...]) -> Mapping[str, Any]:
        """Return a container with a given command. Its probes and hooks are dropped: they are meant for the image."""
        unwanted = {*PROBES, "lifecycle"}
        if len(command) > 1:  # a program with arguments is the whole command line
            unwanted.add("args")
        kept = {key: value for key, value in container.items() if key not in unwanted}
        return {**kept, "command": list(command)}


@dataclass(frozen=True, slots=True)
class StandIns:
    """What the command line supplies in addition to the manifests."""

    programs: Programs = field(default_factory=Programs)
    configs: Mapping[str, Mapping[str, bytes]] = field(default_factory=dict)
    """The ConfigMaps of `--configmap`: name → key → content. `secrets` has the same form."""
    secrets: Mapping[str, Mapping[str, bytes]] = field(default_factory=dict)
    run: str = ""
    """The value of `--run`, such as a date, for the `run` annotation of all pods. If empty, each pod keeps its own."""


def short_name(image: object) -> str:
    """Return the last part of an image's name: `shop` of `registry.example/team/shop:1`."""
    return re.split("[:@]", str(image or "").rpartition("/")[2])[0]


def _is_command(first: str, image: object) -> bool:
    """Return whether the `first` of a container's `args` is the program to run.

    It is if the image is known to run its arguments, as `busybox` does, or if it is the absolute path of a program
    here.
    """
    return short_name(image) in _PLAIN_IMAGES or (first.startswith("/") and shutil.which(first) is not None)


def read_commands(given: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Parse the values of `--command`, each `CONTAINER=CMD`. Raises `InvalidInput`."""
    commands = {}
    for text in given:
        name, _, line = text.partition("=")
        try:
            words = tuple(shlex.split(line))
        except ValueError as error:
            raise InvalidInput(f"--command {quoted(text)}: {error}: close the quotes") from None
        if not name or not words:
            raise InvalidInput(f"--command {quoted(text)} is not valid: write CONTAINER=CMD, such as web='sleep 1d'")
        commands[name] = words
    return commands


def read_keys(given: Iterable[str], option: str) -> dict[str, dict[str, bytes]]:
    """Read the stand-ins for Secrets or ConfigMaps: each `NAME=FILE`. Raises `InvalidInput`."""
    contents = {}
    for text in given:
        name, _, path = text.partition("=")
        if not name or not path:
            raise InvalidInput(f"{option} {quoted(text)} is not valid: write NAME=FILE")
        try:
            contents[name] = _read_content(Path(path), option)
        except OSError as error:
            raise InvalidInput(f"{option} {name}: cannot read {quoted(path)}: {error.strerror}") from None
    return contents


def _read_content(path: Path, option: str) -> dict[str, bytes]:
    """Return the keys of a stand-in: one for each file of a folder, or for each line of a file."""
    if path.is_dir():
        return {file.name: file.read_bytes() for file in sorted(path.iterdir()) if file.is_file()}
    if path.suffix in SUFFIXES:
        raise InvalidInput(f"{option}: {path} is a manifest: give it as an argument, like the others")
    return _read_lines(path, option)


def _read_lines(path: Path, option: str) -> dict[str, bytes]:
    """Read lines `KEY=VALUE`, as `kubectl create secret --from-env-file` does."""
    keys = {}
    for number, line in enumerate(decoded(str(path), path.read_bytes()).encode().splitlines(), start=1):
        key, equals, value = line.lstrip().partition(b"=")
        if not key or key.startswith(b"#"):
            continue
        if not equals:
            raise InvalidInput(
                f"{option}: {path}:{number}: is not KEY=VALUE",
                hint="for whole files, give a folder with a file per key",
            )
        keys[key.decode()] = value
    return keys
