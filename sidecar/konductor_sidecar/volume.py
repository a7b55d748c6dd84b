"""The in-memory volume that the containers of a pod share.

A *grant* is the stored copy of a *lease*: a granted lock or permit. The *keeper* is the sidecar that renews the leases.

    grants/<kind>-<name>/token        the fencing token; of a keyed object grants/<kind>-<name>/<key>/token
                         holder       the name of the holder
                         slot         the name of each slot on a line, if the semaphore has slots
                         expires-at   the expiry unless renewed, by the node's clock, or `never`
                         state        held, lost or released
    leases.json     the same for the keeper, with expiries by the clock of `boot_ms`
    offer.json      grants that `acquire` offers to a keeper that was started before it
    acquire.args    the command of the acquire container, if it asks the keeper to run that
    acquire.sock    where the keeper then sends the log and the exit code
    deadlines/      deadlines of waits, which survive restarts of their containers
    passed/         finished waits, kept until their container has succeeded
    init-ended      exists once the init containers that run under the leases have succeeded
    ready           exists while the keeper is ready to renew the pod's leases
    failed          exists while a keeper that cannot start waits to be stopped
    started         exists once the pod's own containers may have started
    api.sock        the local API

All users may read it, except leases.json and offer.json. The pod's own containers mount it read-only.
"""
# ruff: noqa: PTH102, PTH105, PTH107, PTH110, PTH118, PTH123 - pathlib is slow to import

import _thread
import os
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.pods.grants import grant_folder
from konductor_core.values.clock import boot_id, boottime
from konductor_core.values.identity import ObjectRef
from konductor_sidecar.ready import RUN_DIRECTORY, RUN_VARIABLE

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.handles.lease import Lease

__all__ = [
    "HELD",
    "LEASES",
    "LOST",
    "RELEASED",
    "UNKNOWN",
    "Grant",
    "Volume",
    "as_grant",
    "boot_ms",
    "expiry_ms",
    "root",
]

HELD, LOST, RELEASED = "held", "lost", "released"
UNKNOWN: Final = "unknown"
"""The state of a lease whose TTL has passed without an answer from Redis, which may still have the lease."""

LEASES: Final = "leases.json"


def boot_ms() -> int:
    """Return the milliseconds since the node was started, the same in all containers of a pod."""
    return int(boottime() * 1000)


def expiry_ms(expires_in: float) -> int | None:
    """Return the moment in `expires_in` seconds, by `boot_ms`; None for an infinite time."""
    return None if expires_in == float("inf") else boot_ms() + int(expires_in * 1000)


class Grant(NamedTuple):
    """A lease as the volume stores it, with all that a keeper needs to continue the lease."""

    object: str
    """The ID of the lock, such as `semaphore/db`."""
    holder: str
    permits: int
    token: int
    ttl_ms: int
    until_ms: int | None
    """The expiry by `boot_ms`; None for no expiry."""
    boot: str
    """The node's boot ID. After a restart of the node, `until_ms` is meaningless."""
    shown: bool = True
    """True if the grant has files in `grants/`, as those of the pod's annotations do. False for one from the API."""
    lost: bool = False
    """True for a lost lease, which is kept until its loss is reported to Redis."""
    slots: str = ""
    """The names of its slots, separated by spaces."""
    renewing: bool = True
    """False if the container that acquired it renews it through the API, so that it expires if that container hangs."""
    releasing: bool = False
    """True if a container has released it through the API, and Redis has yet to answer that."""

    @property
    def ref(self) -> ObjectRef:
        """The object, without its namespace."""
        return ObjectRef.parse(self.object, "")

    def seconds_left(self) -> float:
        """Return the seconds until the expiry: 0 after a restart of the node, infinite without an expiry."""
        if self.until_ms is None:
            return float("inf")
        return max(0.0, (self.until_ms - boot_ms()) / 1000) if self.boot == boot_id() else 0.0


def as_grant(name: str, lease: Lease | AsyncLease) -> Grant:
    """Return the grant for a lease. `name` is the ID of its lock, such as `semaphore/db`."""
    until_ms = expiry_ms(lease.expires_in)
    slots = " ".join(lease.slots)
    return Grant(name, lease.holder, lease.permits, lease.token, lease.ttl_ms, until_ms, boot_id(), slots=slots)


def root(env: Mapping[str, str]) -> str:
    """Return the directory of the volume."""
    return env.get(RUN_VARIABLE) or RUN_DIRECTORY


class Volume:
    """The volume at a directory. Methods raise OSError if it can't be used, unless their docstring says otherwise."""

    def __init__(self, directory: str) -> None:
        self.directory = directory

    def path(self, *parts: str) -> str:
        """Return the path of a file or folder in the volume."""
        return os.path.join(self.directory, *parts)

    # ---- files

    def write(self, text: str, *parts: str, private: bool = False) -> None:
        """Replace a file atomically. Only the keeper's user can read a `private` one."""
        path = self.path(*parts)
        folder = os.path.dirname(path)  # noqa: PTH120
        self._make_folder(folder)
        temporary_path = f"{path}.{_thread.get_native_id()}"
        with open(temporary_path, "w", encoding="utf-8") as file:
            os.fchmod(file.fileno(), 0o600 if private else 0o644)  # regardless of the umask
            file.write(text)
        os.replace(temporary_path, path)

    def read(self, *parts: str) -> str:
        """Return a file's text, or an empty string if it does not exist. Never raises."""
        try:
            with open(self.path(*parts), encoding="utf-8", errors="replace") as file:
                return file.read()
        except OSError:
            return ""

    def remove(self, *parts: str) -> None:
        """Remove a file, if it exists. Never raises."""
        with suppress(OSError):
            os.remove(self.path(*parts))

    def has(self, *parts: str) -> bool:
        """Return whether a file exists."""
        return os.path.exists(self.path(*parts))

    def _make_folder(self, folder: str) -> None:
        """Create a folder and its missing parents."""
        if not os.path.isdir(folder):  # noqa: PTH112
            self._make_folder(os.path.dirname(folder))  # noqa: PTH120
            with suppress(FileExistsError):
                os.mkdir(folder)
                os.chmod(folder, 0o755)  # noqa: PTH101, S103 - for all users of the pod, regardless of the umask

    # ---- grants

    def write_grants(self, grants: Sequence[Grant], name: str = LEASES) -> None:
        """Write a list from which a keeper takes over the pod's leases."""
        import json

        self.write(json.dumps([grant._asdict() for grant in grants]), name, private=True)

    def read_grants(self, name: str = LEASES) -> list[Grant]:
        """Return the grants in a file; none if it is absent or malformed. Never raises."""
        import json

        try:
            documents: list[dict[str, Any]] = json.loads(self.read(name) or "[]")
            return [Grant(**document) for document in documents]
        except ValueError, TypeError:
            return []

    def show(self, grant: Grant, state: str) -> None:
        """Write the files of one grant, its state last."""
        folder = self.folder(grant)
        self.write(f"{grant.token}\n", folder, "token")
        self.write(f"{grant.holder}\n", folder, "holder")
        if grant.slots:
            self.write(grant.slots.replace(" ", "\n") + "\n", folder, "slot")
        else:
            self.remove(folder, "slot")
        self.show_expiry(grant)
        self.show_state(grant, state)

    def show_state(self, grant: Grant, state: str) -> None:
        """Write the state of one grant."""
        self.write(f"{state}\n", self.folder(grant), "state")

    def state(self, grant: Grant) -> str:
        """Return the state that was last written for a grant. Never raises."""
        return self.read(self.folder(grant), "state").strip()

    def show_expiry(self, grant: Grant) -> None:
        """Write the expiry of a grant."""
        self.write(_expiry(grant) + "\n", self.folder(grant), "expires-at")

    @staticmethod
    def folder(grant: Grant) -> str:
        """Return the folder of a grant, relative to the volume."""
        return grant_folder(grant.ref)


def _expiry(grant: Grant) -> str:
    """Return the text of the file `expires-at`: the grant's expiry by the wall clock, or `never`."""
    from konductor_core.values.durations import rfc3339

    if grant.until_ms is None:
        return "never"
    now = time.time()  # noqa: TID251 - information for the pod's containers, which share this clock
    return rfc3339(int(now * 1000) + grant.until_ms - boot_ms())
