"""The namespaces that use Konductor, as far as the user may see them."""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.client import Konductor
from konductor_core.drivers.browsing import scan
from konductor_core.errors import InvalidInput
from konductor_core.storage import keys
from konductor_core.values.names import check_namespace

if TYPE_CHECKING:
    from koncli.cluster.connection import Cluster
    from konductor_core.settings.config import Settings

__all__ = ["list_namespaces"]


def list_namespaces(cluster: Cluster | None, settings: Settings) -> list[str] | None:
    """Return the namespaces that use Konductor: from the cluster if there is one, else from the keys in Redis.

    Returns None if the user may not list them. Raises `Unavailable` during an outage.
    """
    if cluster:
        return cluster.namespaces()
    with Konductor(settings=settings) as client:
        index_keys = scan(client.driver, keys.index("*"))
    namespaces = set()
    for index_key in index_keys or ():
        with suppress(InvalidInput, ValueError):  # a key of another program
            namespaces.add(check_namespace(keys.namespace_of(index_key)))
    return None if index_keys is None else sorted(namespaces)
