"""Reads and writes the marker that says which installation of Konductor a Redis belongs to.

Another installation may take the Redis over, as after a move to a new cluster. It then inherits the objects.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.errors import Unavailable, Unreadable
from konductor_core.flows.protocol.objects import list_objects
from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values import process
from konductor_core.values.identity import Kind
from konductor_core.values.installation import INHERITED_OWNER, InstallationMarker

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.settings.config import Settings

__all__ = ["claim", "inherit_objects", "is_served", "read_mark", "read_mark_if_allowed", "serves", "write_mark"]


def read_mark() -> Flow[InstallationMarker | None]:
    """Return the marker, or None if Redis is new, has lost its data, or has a stored format before 5, without one."""
    text = yield Command(("GET", layout.INSTALLATION))
    return InstallationMarker.parse(text) if text else None


def read_mark_if_allowed() -> Flow[InstallationMarker | None]:
    """Return the marker, or None if Redis has none or this user may not read it."""
    try:
        return (yield from read_mark())
    except Unavailable as error:
        if error.is_transient or not error.answered:
            raise
        return None


def serves(installation: str, namespace: str) -> Flow[bool]:
    """Return whether Redis belongs to an installation, and that installation's controller manages the namespace."""
    marker = yield from read_mark_if_allowed()
    if marker is None or marker.refusal(installation):
        return False
    return bool((yield Command(("GET", layout.marker(namespace)))))


def is_served(env: Mapping[str, str], settings: Settings, namespace: str) -> Flow[bool]:
    """Return whether this process runs in a pod whose own controller frees its leases in this Redis and namespace."""
    pod = process.owner(env)
    if not pod.uid:
        return False
    if local_run := env.get(process.LOCAL_RUN):
        namespaces, _, redis = local_run.partition(" ")
        return redis == settings.redis.display and namespace in namespaces.split(",")
    return bool(pod.installation) and (yield from serves(pod.installation, namespace))


def claim(installation: str) -> Flow[InstallationMarker | None]:
    """Write the marker unless Redis has one. Return the marker then: another installation may have been faster."""
    yield Command(("SET", layout.INSTALLATION, installation, "NX"))
    return (yield from read_mark())


def write_mark(mark: InstallationMarker | None) -> Flow[None]:
    """Replace the marker, or remove it."""
    yield Command(("SET", layout.INSTALLATION, str(mark)) if mark else ("UNLINK", layout.INSTALLATION))


def inherit_objects(namespace: str) -> Flow[int]:
    """Detach the objects of a namespace from the resources of the former cluster, and return the number of objects.

    No controller may run meanwhile. It could delete the object of a custom resource between the read of the owner and
    the write, which would leave a hash with nothing but an owner.
    """
    objects = yield from list_objects(namespace, None)
    for kind, name in objects:
        meta = layout.ObjectKeys(namespace, kind, name).meta
        owner = yield Command(("HGET", meta, "owner"))
        if owner and owner.startswith("cr/"):  # `cr/<uid>` names a custom resource, which this cluster does not have
            yield Command(("HSET", meta, "owner", INHERITED_OWNER))
        if kind == Kind.GATE:  # discard its verdict, which is about the Jobs and other objects of the former cluster
            with suppress(Unreadable):  # what one team has written must not stop the takeover
                yield Call(FUNCTIONS["gate_inherit"], meta, ())
    # A *mirror* is a custom resource that the controller creates for an object made with koncli or Python. Forget
    # those of the former cluster: this cluster lacks them, so each would count as deleted by a user.
    yield Command(("UNLINK", layout.mirrors(namespace)))
    return len(objects)
