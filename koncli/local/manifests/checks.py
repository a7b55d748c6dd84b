"""Checks the pods of a local run before anything starts, for missing objects and programs, and paths that need mounts.

To *refuse* is to record in `refusals` why the manifests cannot run. All reasons are reported together later.
"""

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

_SAMPLE_IDENTITY = Identity("pod", "default", "uid", "node", 0)
"""An identity for checks before any pod exists."""

_SCRATCH_FOLDERS = ("/tmp", "/var/tmp", "/run", "/var/run", "/dev/shm")  # noqa: S108 - names of mount paths
"""Directories that every machine has for temporary files: without mounts, an emptyDir there is the machine's."""

_STAND_IN_OPTIONS = {SECRET: "--secret", CONFIG: "--configmap"}
"""The option with which the user can supply a missing Secret or ConfigMap."""


def check_sharing(
    pods: Iterable[PodSpec], declared: Mapping[str, Document], objects: Collection[ObjectRef], refusals: Refusals
) -> None:
    """Refuse pods that use the locks of another namespace in a way that the webhook refuses.

    `declared` has the Namespace documents, which say who may use their locks. A namespace without one allows everyone.
    """
    for pod in pods:
        try:
            if lock_namespace := declared.get(pod.requested.acquire_namespace):
                refuse_uninvited(pod.requested, pod.namespace, lock_namespace.body)
            # A pod's locks must not be partly in the other namespace and partly only in its own.
            refuse_spanning(pod.requested, pod.namespace, objects)
        except InvalidInput as error:
            refusals.refuse(pod.place, error.message)


def check_sources(pods: Iterable[PodSpec], sources: Sources, refusals: Refusals) -> None:
    """Refuse references without a value. A missing Secret or ConfigMap is refused once, with the keys it needs."""
    # For each missing object, by kind and name: the place of its first use, and the keys that pods need.
    missing: dict[tuple[str, str], tuple[str, dict[str, None]]] = {}
    for pod in pods:
        for where, container_name, reference in _references(pod):
            # First the references to a Secret or ConfigMap. An `Import` takes all its keys, and so requires none.
            if isinstance(reference, Import) or reference.source in _STAND_IN_OPTIONS:
                content = sources.keys(reference.source, reference.name)
                key = "" if isinstance(reference, Import) else reference.key
                if content is None:
                    _, keys = missing.setdefault((reference.source, reference.name), (where, {}))
                    if key:
                        keys[key] = None
                elif key and key not in content:
                    refusals.refuse(where, f"{reference.source} {reference.name} has no key {key!r}")
                continue
            # The other references are to the pod's own fields and resources.
            try:
                if resolve(reference, pod, _SAMPLE_IDENTITY, sources, container_name) is None:
                    refusals.refuse(where, f"the field {reference.name!r} is not supported here")
            except InvalidInput as error:
                refusals.refuse(where, error.message)
    for (source, name), (where, keys) in missing.items():
        needed_lines = ", ".join(f"{key}=…" for key in keys)
        lines = f" with lines {needed_lines}" if keys else ""
        remedy = f"add it, or give {_STAND_IN_OPTIONS[source]} {name}=FILE{lines}"
        refusals.refuse(where, f"{source} {sources.prefix}{name} is not among the manifests: {remedy}")


def _references(pod: PodSpec) -> Iterator[tuple[str, str, Reference | Import]]:
    """Yield (place, container name, reference) for each reference of a pod that is not optional.

    The container name is empty for the references of volumes.
    """
    for volume in pod.volumes.values():
        for reference in volume.references:
            if not reference.optional:
                yield f"{pod.place}: volume {volume.name}", "", reference
    for container in pod.containers:
        for entry in container.env_from:
            if not entry.optional:
                yield f"{container.place}.envFrom", container.name, entry
        for variable in container.env:
            if variable.reference is not None and not variable.reference.optional:
                yield f"{container.place}.env[{variable.name}]", container.name, variable.reference


def check_programs(pods: Iterable[PodSpec], sources: Sources, path: str, refusals: Refusals) -> None:
    """Refuse all missing programs in one line. `path` is the PATH of containers that have none of their own."""
    missing: dict[tuple[str, str], str] = {}  # (program, container name) → place
    for pod in pods:
        for container in pod.containers:
            with contextlib.suppress(InvalidInput):  # a value that `check_sources` has refused
                variables = environment(container, pod, _SAMPLE_IDENTITY, sources, {"PATH": path})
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
    program = expand(container.command[0], variables)
    search = variables["PATH"]
    mount_prefixes = tuple(f"{mount.path}/" for mount in container.mounts)
    if program.startswith(mount_prefixes) or any(
        f"{folder}/".startswith(mount_prefixes) for folder in search.split(os.pathsep)
    ):
        return ""  # the program, or a folder of its PATH, is in a volume, whose content is not known yet
    return "" if program in PROGRAMS or shutil.which(program, path=search) else program


def check_mounts(pods: Iterable[PodSpec], host: Host, refusals: Refusals) -> None:
    """Refuse volumes and working directories that need mounts, where none are allowed."""
    if host.mode != isolation.NONE:
        return
    for pod in pods:
        for container in pod.containers:
            _check_paths(container, pod, host.variables(container, pod, _SAMPLE_IDENTITY), refusals)
            _check_files(container, pod, host.sources, refusals)


def _check_paths(container: Container, pod: PodSpec, variables: Mapping[str, str], refusals: Refusals) -> None:
    """Refuse a container whose paths cannot work without mounts.

    A mount path can only be replaced in the container's command, args, env and working directory. If none of them
    mentions it, the program would use that path of this machine. A missing working directory is refused too.
    """
    mounts = {mount.path: mount.volume for mount in container.mounts}
    rewriter = Rewriter({path: path for path in mounts})  # changes nothing, but collects the mentioned paths in `used`
    own_values = (variables.get(variable.name, "") for variable in container.env)
    for text in (*container.command, *container.args, container.workdir, *own_values):
        rewriter(expand(text, variables))
    for path, volume in mounts.items():
        kind = pod.volumes[volume].kind
        source = pod.volumes[volume].source
        is_usable_as_is = (kind == HOST and source == path) or (kind == EMPTY and path in _SCRATCH_FOLDERS)
        if path not in rewriter.used and not is_usable_as_is:
            refusals.refuse(
                container.place,
                f"volume {volume} is mounted at {path}, which neither command, args nor env mention; "
                "without mounts only paths that they mention can be replaced: pass the path to the program",
            )
    is_workdir_in_volume = f"{container.workdir}/".startswith(tuple(f"{path}/" for path in mounts))
    if container.workdir and not is_workdir_in_volume and not Path(container.workdir).is_dir():
        refusals.refuse(
            f"{container.place}.workingDir", f"{container.workdir} does not exist, and cannot be created without mounts"
        )


def _check_files(container: Container, pod: PodSpec, sources: Sources, refusals: Refusals) -> None:
    """Refuse a mounted ConfigMap that mentions a mount path: paths in files are not replaced."""
    paths = {mount.path: mount.path for mount in container.mounts}
    config_names = {
        reference.name
        for mount in container.mounts
        for reference in pod.volumes[mount.volume].references
        if reference.source == CONFIG
    }
    for name in sorted(config_names):
        for key, data in (sources.keys(CONFIG, name) or {}).items():
            rewriter = Rewriter(paths)  # changes nothing, but collects the mentioned paths in `used`
            rewriter(data.decode(errors="replace"))
            for path in sorted(rewriter.used):
                refusals.refuse(
                    container.place,
                    f"ConfigMap {name} mentions {path} in {key}, which cannot be replaced without mounts",
                )
