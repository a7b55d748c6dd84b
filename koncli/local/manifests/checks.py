"""Checks before anything starts: references to missing objects, programs that are not here, paths that need mounts."""

from __future__ import annotations

import contextlib
import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from koncli.local.containers import isolation
from koncli.local.containers.provided import PROGRAMS
from koncli.local.manifests.standins import short_name
from koncli.local.pods.mounts import EMPTY, HOST
from koncli.local.pods.references import CONFIG, SECRET, Import, Reference
from koncli.local.pods.values import Identity, environment, expand, resolve
from koncli.local.pods.volumes import Rewriter
from konductor_core.errors import InvalidInput
from konductor_webhook.validation.sharing import refuse_spanning, refuse_uninvited

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from koncli.local.fields import Refusals
    from koncli.local.pods.host import Host
    from koncli.local.pods.podspec import Container, PodSpec
    from koncli.local.pods.references import Sources
    from konductor_core.check.documents import Document
    from konductor_core.values.identity import ObjectRef

_SAMPLE = Identity("pod", "default", "uid", "node", 0)
"""An identity for checks before any pod exists."""

_SCRATCH = ("/tmp", "/var/tmp", "/run", "/var/run", "/dev/shm")  # noqa: S108 - names of mount paths
"""Directories that every machine has for temporary files: without mounts, an emptyDir there is the machine's."""

_OPTIONS = {SECRET: "--secret", CONFIG: "--configmap"}


def check_sharing(
    pods: Iterable[PodSpec], declared: Mapping[str, Document], objects: Collection[ObjectRef], refusals: Refusals
) -> None:
    """Refuse guests as the webhook does. Without the document of its host among the `declared`, a guest is invited."""
    for pod in pods:
        try:
            if host := declared.get(pod.requested.acquire_namespace):
                refuse_uninvited(pod.requested, pod.namespace, host.body)
            refuse_spanning(pod.requested, pod.namespace, objects)
        except InvalidInput as error:
            refusals.refuse(pod.place, error.message)


def check_sources(pods: Iterable[PodSpec], sources: Sources, refusals: Refusals) -> None:
    """Refuse references without a value. A missing Secret or ConfigMap is refused once, with the keys it needs."""
    missing: dict[tuple[str, str], tuple[str, dict[str, None]]] = {}
    for pod in pods:
        for where, own, reference in _references(pod):
            if isinstance(reference, Import) or reference.source in _OPTIONS:
                content = sources.keys(reference.source, reference.name)
                key = "" if isinstance(reference, Import) else reference.key
                if content is None:
                    _, keys = missing.setdefault((reference.source, reference.name), (where, {}))
                    keys |= {key: None} if key else {}
                elif key and key not in content:
                    refusals.refuse(where, f"{reference.source} {reference.name} has no key {key!r}")
                continue
            try:
                if resolve(reference, pod, _SAMPLE, sources, own) is None:
                    refusals.refuse(where, f"the field {reference.name!r} is not supported here")
            except InvalidInput as error:
                refusals.refuse(where, error.message)
    for (source, name), (where, keys) in missing.items():
        lines = f" with lines {', '.join(f'{key}=…' for key in keys)}" if keys else ""
        remedy = f"add it, or give {_OPTIONS[source]} {name}=FILE{lines}"
        refusals.refuse(where, f"{source} {sources.prefix}{name} is not among the manifests: {remedy}")


def _references(pod: PodSpec) -> Iterator[tuple[str, str, Reference | Import]]:
    """Yield (place, container, reference) of everything in a pod that is not optional."""
    for volume in pod.volumes.values():
        for each in volume.references:
            if not each.optional:
                yield f"{pod.place}: volume {volume.name}", "", each
    for container in pod.containers:
        for entry in container.env_from:
            if not entry.optional:
                yield f"{container.place}.envFrom", container.name, entry
        for variable in container.env:
            if variable.reference is not None and not variable.reference.optional:
                yield f"{container.place}.env[{variable.name}]", container.name, variable.reference


def check_programs(pods: Iterable[PodSpec], sources: Sources, path: str, refusals: Refusals) -> None:
    """Refuse all missing programs in one line. `path` is the PATH of containers that have none of their own."""
    missing: dict[tuple[str, str], str] = {}
    for pod in pods:
        for container in pod.containers:
            with contextlib.suppress(InvalidInput):  # a value that `check_sources` has refused
                variables = environment(container, pod, _SAMPLE, sources, {"PATH": path})
                if program := _missing_program(container, variables):
                    missing.setdefault((program, container.name), container.place)
    if missing:
        (_, name), place = next(iter(missing.items()))
        programs = ", ".join(name if program == name else f"{name} ({program})" for program, name in missing)
        refusals.refuse(
            place,
            f"images are not pulled, and no program is found for {programs}: "
            f"add it with --path DIR, or give a command with --command {name}=CMD",
        )


def _missing_program(container: Container, variables: Mapping[str, str]) -> str:
    """Return the program that a container lacks, or an empty text."""
    if not container.command:
        return short_name(container.image) or container.name
    program, search = expand(container.command[0], variables), variables["PATH"]
    mounted = tuple(f"{mount.path}/" for mount in container.mounts)
    if program.startswith(mounted) or any(f"{folder}/".startswith(mounted) for folder in search.split(os.pathsep)):
        return ""  # it may come from a volume
    return "" if program in PROGRAMS or shutil.which(program, path=search) else program


def check_mounts(pods: Iterable[PodSpec], host: Host, refusals: Refusals) -> None:
    """Refuse volumes and working directories that need mounts, where none are allowed."""
    for pod in pods if host.mode == isolation.NONE else ():
        for container in pod.containers:
            _check_paths(container, pod, host.variables(container, pod, _SAMPLE), refusals)
            _check_files(container, pod, host.sources, refusals)


def _check_paths(container: Container, pod: PodSpec, variables: Mapping[str, str], refusals: Refusals) -> None:
    """Refuse a mount path that the container does not mention: its program would use the host's directory."""
    mounts = {mount.path: mount.volume for mount in container.mounts}
    rewriter = Rewriter({path: path for path in mounts})
    own = (variables.get(each.name, "") for each in container.env)
    for text in (*container.command, *container.args, container.workdir, *own):
        rewriter(expand(text, variables))
    for path, volume in mounts.items():
        kind, source = pod.volumes[volume].kind, pod.volumes[volume].source
        is_here = (kind == HOST and source == path) or (kind == EMPTY and path in _SCRATCH)
        if path not in rewriter.used and not is_here:
            refusals.refuse(
                container.place,
                f"volume {volume} is mounted at {path}, which neither command, args nor env mention; "
                "without mounts only paths that they mention can be replaced: pass the path to the program",
            )
    inside = f"{container.workdir}/".startswith(tuple(f"{path}/" for path in mounts))
    if container.workdir and not inside and not Path(container.workdir).is_dir():
        refusals.refuse(
            f"{container.place}.workingDir", f"{container.workdir} does not exist, and cannot be created without mounts"
        )


def _check_files(container: Container, pod: PodSpec, sources: Sources, refusals: Refusals) -> None:
    """Refuse a mounted ConfigMap that mentions a mount path: paths in files are not replaced."""
    paths = {mount.path: mount.path for mount in container.mounts}
    configs = {
        each.name
        for mount in container.mounts
        for each in pod.volumes[mount.volume].references
        if each.source == CONFIG
    }
    for name in sorted(configs):
        for key, data in (sources.keys(CONFIG, name) or {}).items():
            rewriter = Rewriter(paths)
            rewriter(data.decode(errors="replace"))
            for path in sorted(rewriter.used):
                refusals.refuse(
                    container.place,
                    f"ConfigMap {name} mentions {path} in {key}, which cannot be replaced without mounts",
                )
