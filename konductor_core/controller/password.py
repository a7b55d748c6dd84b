"""The program `konductor-password`: an init container that creates the passwords and certificate of the chart's Redis.

`kubectl apply` cannot create random text, and a password in a manifest would be public. The controller's pod therefore
runs this program first. The pod of Redis and the controller wait for the Secrets. An existing password is not changed.
"""

import asyncio
import secrets
import sys
from typing import TYPE_CHECKING, Final

import click

from konductor_core.controller.datastore.redis_tls import certificate_of
from konductor_core.controller.watches.access import connect
from konductor_core.kube_client import ApiError, Conflict
from konductor_core.kube_http import in_cluster
from konductor_core.pods.annotations import REDIS_CERTIFICATE
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.kube_client import KubernetesClient

__all__ = ["KEY", "ensure", "main"]

KEY: Final = "password"
"""The entry of the Secret that has the password."""


async def ensure(api: KubernetesClient, namespace: str, name: str) -> bool:
    """Create the Secret `name` with a random password; return False if it exists."""
    secret_ref = ObjectRef("Secret", namespace, name)
    if await api.get(secret_ref) is not None:
        return False
    content = {"type": "Opaque", "stringData": {KEY: secrets.token_urlsafe(32)}}
    try:
        await api.create(secret_ref, content, {"app.kubernetes.io/part-of": "konductor"})
    except Conflict:  # another replica was faster
        return False
    return True


@click.command()
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@click.option("--namespace", envvar="POD_NAMESPACE", required=True, help="Namespace of the Secret. [POD_NAMESPACE]")
@click.option("--certificate", is_flag=True, help=f"Create {REDIS_CERTIFICATE} too, with a certificate for Redis.")
def main(names: Sequence[str], namespace: str, *, certificate: bool) -> None:
    """Create each Secret NAME with a random password, unless it exists."""
    try:
        asyncio.run(_run(namespace, names, certificate=certificate))
    except ApiError as error:
        click.echo(f"error: {error}", err=True)
        sys.exit(1)


async def _run(namespace: str, names: Sequence[str], *, certificate: bool) -> None:
    async with connect(in_cluster()) as api:
        if certificate:
            await certificate_of(api, namespace).current()
        for name in names:
            created = await ensure(api, namespace, name)
            click.echo(f"secret {namespace}/{name} {'created' if created else 'exists already'}")


if __name__ == "__main__":
    main()
