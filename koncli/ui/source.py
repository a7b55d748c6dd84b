"""Connects pages to Redis, with the user's rights: to the server of a URL, or to that of each cluster namespace."""

from typing import TYPE_CHECKING, Protocol

from koncli.cluster.namespaces import list_namespaces
from koncli.output.commands import runnable
from koncli.ui.page_reads import for_pages

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from koncli.app import App
    from koncli.cluster.connection import Cluster
    from koncli.ui.uses import Use
    from konductor_core.client import Konductor

__all__ = ["AppSource", "Source"]


class Source(Protocol):
    """What the pages need from their surroundings. Its methods are called in threads."""

    @property
    def namespace(self) -> str:
        """The namespace that is shown first."""

    @property
    def where(self) -> str:
        """The name of the server or the cluster, as pages show it."""

    @property
    def cluster(self) -> Cluster | None:
        """The cluster in which Redis is looked for, if any."""

    @property
    def restart_command(self) -> str:
        """The command that starts a local run again, or "" if it is not known."""

    def connect(self, namespace: str) -> Konductor:
        """Return the connection of a namespace. Raises `KonductorError`."""

    def namespaces(self) -> list[str]:
        """Return the namespaces that the user may see, sorted. Raises `Unavailable`."""

    def runnable(self, command: str) -> str:
        """Return a koncli command with the options that make it use this source's server."""

    def planned(self, namespace: str) -> Collection[Use]:
        """Return the uses of objects that manifests announce for jobs. Empty if the manifests are not known."""

    def phases(self, namespace: str) -> Mapping[str, str]:
        """Return the phases of Jobs that have ended, `Complete` or `Failed`, where they are known."""


class AppSource:
    """The source of a koncli command, whose options, environment variables or kubeconfig name the server."""

    restart_command = ""

    def __init__(self, app: App) -> None:
        self._app = app
        self.namespace = app.settings.namespace
        self._settings = app.client(whole=True).settings  # `whole` ignores --run, because the pages show all runs
        self.cluster = app.cluster
        self._connected: set[str] = set()

    @property
    def where(self) -> str:
        """The context of kubeconfig, or the URL without its password."""
        cluster = self._app.cluster
        return f"context {cluster.context}" if cluster and cluster.has_redis else self._settings.redis.display

    def connect(self, namespace: str) -> Konductor:
        """Return the connection of a namespace. Raises `KonductorError`.

        Each further call for a namespace reads the cluster's Secret again, because it may have a new password.
        """
        if namespace in self._connected:
            self._app.forget(namespace)
        self._connected.add(namespace)
        return self._app.client(namespace, whole=True)  # for all runs, whatever --run says

    def namespaces(self) -> list[str]:
        """Return the namespaces of the cluster or server that the user may list, and always the user's own.

        Raises `Unavailable` during an outage.
        """
        cluster = self._app.cluster
        listed_names = list_namespaces(cluster if cluster and cluster.has_redis else None, for_pages(self._settings))
        return sorted({self.namespace, *(listed_names or ())})

    def runnable(self, command: str) -> str:
        """Return a koncli command with those options of the running command that name the server."""
        return runnable(command, self._app.flags)

    def planned(self, _namespace: str) -> Collection[Use]:
        """Return nothing: the manifests are not known here."""
        return ()

    def phases(self, _namespace: str) -> Mapping[str, str]:
        """Return nothing: Jobs are not read here."""
        return {}
