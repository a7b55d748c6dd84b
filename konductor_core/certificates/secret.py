"""Keeps a certificate in a Secret that several replicas share. The first replica that finds a renewal due writes it."""

import base64
import logging
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from konductor_core.certificates.bundle import CertificateBundle, renewed
from konductor_core.kube_client import ApiError, Conflict, ObjectMissing

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from konductor_core.certificates.bundle import Lifetimes
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["TRIES", "CertificateSecret", "now"]

log = logging.getLogger(__name__)

TRIES: Final = 5
"""The most attempts at a write that conflicts with the writes of other replicas."""


def now() -> datetime:
    """Return the present date and time, by which certificates expire."""
    return datetime.now(UTC)  # noqa: TID251 - certificates have calendar dates


class CertificateSecret:
    """Creates, reads and renews the Secret `ref`, which has the certificate of a server with the DNS names `names`."""

    def __init__(
        self,
        api: KubernetesClient,
        ref: ObjectRef,
        names: Sequence[str],
        lifetimes: Lifetimes,
        clock: Callable[[], datetime] = now,
    ) -> None:
        self._api = api
        self._ref = ref
        self._names = names
        self._lifetimes = lifetimes
        self._clock = clock
        self._last: CertificateBundle | None = None
        """What `current` has returned last."""

    async def current(self) -> CertificateBundle:
        """Return the certificates, after the next step of their renewal if one is due. Raises `ApiError`.

        A Secret that was deleted or spoiled is written again as this replica has last seen it.
        """
        for _ in range(TRIES):
            document = await self._api.get(self._ref)
            present = None if document is None else self._read(document)
            desired = renewed(present or self._last, self._names, self._lifetimes, self._clock())
            if desired is not present:
                try:
                    await self._store(desired, document)
                except Conflict:  # another replica was faster: use what that replica has written
                    continue
                log.info("%s: valid until %s", self._ref, desired.certificate.not_valid_after_utc.isoformat())
            self._last = desired
            return desired
        raise ApiError(f"{self._ref} changes faster than it can be read: find out what writes it")

    def _read(self, document: Mapping[str, Any]) -> CertificateBundle | None:
        """Return the bundle in the Secret, or None if it is malformed."""
        data = document.get("data") or {}
        try:
            return CertificateBundle.from_secret({name: base64.b64decode(value) for name, value in data.items()})
        except ValueError as error:
            log.warning("replacing %s: %s", self._ref, error)
            return None

    async def _store(self, bundle: CertificateBundle, before: Mapping[str, Any] | None) -> None:
        """Update the Secret if it is still as `before`, or create it. Raises `Conflict`."""
        data = {name: base64.b64encode(value).decode() for name, value in bundle.to_secret().items()}
        if before is None:
            await self._api.create(
                self._ref, {"type": "Opaque", "data": data}, {"app.kubernetes.io/part-of": "konductor"}
            )
            return
        try:
            await self._api.patch(self._ref, {"data": data}, version=before["metadata"]["resourceVersion"])
        except ObjectMissing:
            raise Conflict(f"{self._ref} was deleted meanwhile") from None
