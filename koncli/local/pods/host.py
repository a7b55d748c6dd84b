"""Decides how a container is launched on this machine: with which variables, programs and volumes.

Where Linux namespaces are allowed, the volumes are mounted. Elsewhere, each mount path is replaced by the volume's real
directory in the container's command, args, env and working directory.
"""

import os
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from koncli.local.containers import isolation
from koncli.local.containers.process import Launch
from koncli.local.pods.values import environment, expand
from koncli.local.pods.volumes import Rewriter
from konductor_core.values.process import LOCAL_CONTAINER

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from koncli.local.containers.isolation import Mount
    from koncli.local.containers.provided import Provided
    from koncli.local.pods.podspec import Container, PodSpec
    from koncli.local.pods.references import Sources
    from koncli.local.pods.values import Identity
    from koncli.local.pods.volumes import PodVolumes, Volumes

_INHERITED_VARIABLES = ("HOME", "LANG", "TERM")
_KONCLI_FOLDERS = (sys.prefix, str(Path(__file__).resolve().parents[3]))
"""The folders that koncli and konductor-sidecar need to run."""


@dataclass(frozen=True, slots=True)
class Host:
    """The surroundings that the containers of one Kubernetes namespace share."""

    mode: str
    """The Linux namespaces that this machine allows: one of the modes of `isolation`."""
    search: tuple[str, ...]
    """The folders in which programs are searched before this machine's PATH."""
    node: str
    connection: Mapping[str, str]
    """The KONDUCTOR_… variables with which containers connect to Redis. They include the password."""
    sources: Sources
    volumes: Volumes
    provided: Provided
    """The replacements for what a cluster provides, such as the names of Services."""
    run_variables: Mapping[str, str] = field(default_factory=dict)
    """The KONDUCTOR_… variables that describe the run, and contain no secret."""
    inherited: Mapping[str, str] = field(default_factory=lambda: dict(os.environ))
    """The environment of koncli itself."""

    def base_variables(self, container: Container | None = None) -> dict[str, str]:
        """Return PATH, HOME, LANG, TERM and the run's variables, for a container or for a command of the user.

        As in a cluster, a container gets the connection only if the webhook or its author has given it the URL's
        variable. An empty KUBECONFIG keeps a rehearsed `kubectl delete` away from the user's clusters.
        """
        connection = self.connection
        if container is not None and all(variable.name != "KONDUCTOR_REDIS_URL" for variable in container.env):
            connection = {"KONDUCTOR_CONFIG": os.devnull}  # the user's config file may name a Redis, too
        kept = {name: self.inherited[name] for name in _INHERITED_VARIABLES if name in self.inherited}
        path = os.pathsep.join((str(self.provided.programs), *self.search, self.inherited.get("PATH", os.defpath)))
        return kept | {"PATH": path, "KUBECONFIG": os.devnull, **self.run_variables, **connection}

    def variables(self, container: Container, spec: PodSpec, identity: Identity, restarts: int = 0) -> dict[str, str]:
        """Return the container's environment: the base, what Kubernetes and the webhook add, and the manifest's."""
        base = self.base_variables(container) | {
            "HOSTNAME": (spec.hostname or identity.name)[:63],
            "KONDUCTOR_POD_NAME": identity.name,
            "KONDUCTOR_POD_NAMESPACE": identity.namespace,
            "KONDUCTOR_POD_UID": identity.uid,
            "KONDUCTOR_NODE_NAME": identity.node,
            LOCAL_CONTAINER: f"{container.name}:{restarts}",  # a later start may take over the locks of an earlier one
        }
        if identity.index is not None:
            base["JOB_COMPLETION_INDEX"] = str(identity.index)
        return environment(container, spec, identity, self.sources, base)

    def launch(
        self, container: Container, spec: PodSpec, identity: Identity, volumes: PodVolumes, restarts: int
    ) -> Launch:
        """Return the launch of one container. Raises `InvalidInput` if a volume cannot be mounted."""
        variables = self.variables(container, spec, identity, restarts)
        argv = [expand(text, variables) for text in (*container.command, *container.args)]
        mounts = volumes.mounts(container, lambda text: expand(text, variables))
        mounts += self.provided.mounts(argv, [target for _, target, _ in mounts])
        # The termination message gets a file only if the command line mentions its path.
        if any(container.message_path in text for text in argv):
            mounts.append((str(volumes.message(container)), container.message_path, False))
        label = f"{identity.name}/{container.name}"
        if self.mode != isolation.NONE:
            mounts += self._hidden_programs(argv, mounts)
            return Launch(
                argv=argv,
                env=variables,
                cwd=container.workdir or "/",
                mode=self.mode,
                hostname=variables["HOSTNAME"],
                mounts=mounts,
                staging=str(self.volumes.stage),
                label=label,
            )

        # Without mounts, replace each mount path by the real one.
        rewrite = Rewriter({target: source for source, target, _ in mounts})
        base_variables = self.base_variables(container)
        workdir = rewrite(container.workdir) if container.workdir else str(volumes.workdir(container))
        # Variables of the base, such as PATH, contain paths of the host: leave those as they are.
        variables = {
            name: text if base_variables.get(name) == text else rewrite(text) for name, text in variables.items()
        }
        return Launch([rewrite(text) for text in argv], variables, workdir, label=label)

    def _hidden_programs(self, argv: Sequence[str], mounts: Sequence[Mount]) -> list[Mount]:
        """Return mounts of the folders with programs that a volume would hide, such as one at /tmp."""
        writable_prefixes = tuple(f"{target}/" for _, target, read_only in mounts if not read_only)
        folders = (*self.provided.folders(argv), *self.search, *_KONCLI_FOLDERS)
        return [(folder, folder, True) for folder in folders if folder.startswith(writable_prefixes)]

    def notes(self, specs: Sequence[PodSpec]) -> list[str]:
        """Return notes about volumes that are not mounted."""
        mounts = [mount for spec in specs for container in spec.containers for mount in container.mounts]
        if self.mode != isolation.NONE or not mounts:
            return []
        paths = sorted({mount.path for mount in mounts})
        become = f"{', '.join(paths)} become directories below {self.volumes.root}"
        notes = [f"volumes are not mounted: in command, args and env {become}"]
        if any(mount.read_only for mount in mounts):
            notes.append("without mounts, read-only volumes can be written to")
        return notes
