"""Acquires for the script that has called koncli, and keeps the leases while their *owner* lives: its pod or session.

A *lease* is a granted lock or permit. koncli exits right after the grant, so it cannot renew the lease itself. In a
pod, it *binds* the lease: the lease stops expiring, and the controller releases it when the pod has ended. Elsewhere it
leaves a process behind that renews the lease while the calling script's Unix session has a process. With `--ttl`, it
does neither. Without a pod, a script and `--ttl`, `ownerless.py` refuses the lease.
"""

import math
from typing import TYPE_CHECKING, Self

from koncli.output.permits import LeaseOwner
from koncli.owners.pending_releases import await_releases, release_in_background
from koncli.owners.renewers import Renewer
from konductor_core.errors import Denied, KonductorError
from konductor_core.settings import callers
from konductor_core.settings.exec_holders import MADE_UP_HOLDER
from konductor_core.settings.scripts import Script
from konductor_core.values import process
from konductor_core.values.durations import SECOND, timeout_ms, to_text
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.app import App
    from konductor_core.client import Konductor
    from konductor_core.flows.protocol.steps import Flow, Notify
    from konductor_core.handles.lease import Lease
    from konductor_core.values.identity import ObjectRef


class Ownership:
    """One command that acquires, as a context manager. `holder` and `ttl` are its options."""

    def __init__(self, app: App, holder: str | None, ttl: str | None) -> None:
        self._app = app
        self._holder = holder or app.settings.holder
        self._has_ttl = ttl is not None
        self._pod = process.owner(app.env)
        calling_process = callers.script(app.env)
        self._script = Script.of(calling_process, app.env) if calling_process else None
        """The process that has called koncli. None if koncli is the own command of a container or a systemd unit."""
        self.is_exclusive = bool(self._script) and holder is None and app.settings.holder_is_default
        """True if the holder's other scripts must not share the leases: nobody has chosen a name to share them."""
        self._renewer: Renewer | None = None

    def __enter__(self) -> Self:
        if self._script and not self._has_ttl and not self._pod.uid:
            self._renewer = Renewer(self._app, self._app.client().settings, self._script)
        return self

    def __exit__(self, *_error: object) -> None:
        if self._renewer:
            self._renewer.close()

    def prepare(
        self, refs: Sequence[ObjectRef], limit: str | float | None, progress: Notify, *, must_exist: bool
    ) -> str | float | None:
        """Await the objects' pending releases, and raise `Denied` if a lease would expire for lack of an owner.

        Call this before the acquire. `limit` is the command's timeout, as `App.limit` returns it. Returns what is left
        of it for the acquire.
        """
        limit = _after(limit, await_releases(self._app, refs, timeout_ms(limit), progress))
        if self._script or self._has_ttl:
            return limit
        from koncli.owners import ownerless

        client = self._app.client(refs[0].namespace)
        flow = ownerless.require_owner(
            refs, lambda: self._is_pod_owner(client), timeout_ms(limit), must_exist=must_exist
        )
        return _after(limit, client.driver.run(flow, notify=progress))

    def _is_pod_owner(self, client: Konductor) -> Flow[bool]:
        """Return whether koncli runs in a pod to which it can bind the leases of a client."""
        # After a restart of the container, `koncli exec` makes up another name, and would wait for a bound lease.
        is_holder_of_exec = self._holder == self._app.env.get(MADE_UP_HOLDER)
        if not self._pod.uid or is_holder_of_exec:
            return False
        from konductor_core.flows.maintenance.installation import is_served

        return (yield from is_served(self._app.env, client.settings, client.namespace))

    def client(self, namespace: str | None = None) -> Konductor:
        """Return a client whose leases another koncli process can release."""
        return self._app.client(namespace).as_pod(sharing=self._script if self.is_exclusive else None)

    def keep(self, leases: Sequence[Lease], namespace: str) -> dict[str, LeaseOwner]:
        """Let new leases last while their owner lives. Return the owner of each that has one, by the lease's `ref`."""
        expiring = [lease for lease in leases if lease.ttl_ms]  # not the starts of a rate limit, which have no TTL
        if self._has_ttl or not expiring:
            return {}
        try:
            return self._keep(expiring, namespace)
        except BaseException:
            self._give_back(leases)
            raise

    def _keep(self, leases: Sequence[Lease], namespace: str) -> dict[str, LeaseOwner]:
        if self._script and self.is_exclusive and callers.has_ended(self._script.process):
            raise Denied("the script that has called koncli has ended, so nobody would use or release the lock")
        client = self._app.client(namespace)
        if client.driver.run(self._is_pod_owner(client)):
            return {lease.ref: _bind(client, lease, self._pod) for lease in leases}
        if not self._script:  # what `prepare` has read has changed during the wait
            from koncli.owners import ownerless

            raise ownerless.refusal(leases[0].ref)
        # In a pod, only Redis could tell that a renewer is needed. On Linux, it is safe to start it this late.
        self._renewer = self._renewer or Renewer(self._app, client.settings, self._script)
        self._renewer.keep(leases)
        session = self._script.sessions[-1]  # that of a helper under su ends at once
        return {
            lease.ref: LeaseOwner(
                f"session/{session}", f"expires in {to_text(lease.ttl_ms)}, renewed while session {session} runs"
            )
            for lease in leases
        }

    def _give_back(self, leases: Sequence[Lease]) -> None:
        """Release after a failure, or the script's next attempt would be refused. A repeat keeps what it had before."""
        from konductor_core.flows.acquisition.release_retries import is_worth_retrying
        from konductor_core.flows.protocol.waiting import CLEANUP_TIMEOUT

        for lease in leases:
            if self.is_exclusive and not lease.ref.startswith(f"{Kind.LEASE.key}/"):
                lease.limit = CLEANUP_TIMEOUT
                try:
                    lease.release()
                except KonductorError as error:
                    if is_worth_retrying(error):
                        release_in_background(self._app, lease, math.inf)  # Redis may have bound it


def _after(limit: str | float | None, waited_s: float) -> str | float | None:
    """Return what is left of a timeout. A try stays a try, and a wait stays a wait."""
    limit_ms = timeout_ms(limit)
    if not limit_ms or not waited_s:
        return limit
    return max(1, limit_ms - round(waited_s * SECOND)) / SECOND


def renew(app: App, ref: ObjectRef, holder: str, token: int | None, ttl: str | None) -> Lease:
    """Renew a holder's lease. In a pod and without a `ttl`, it lasts no longer than a minute after its `maxHold`.

    The TTL of such a lease may be as long as `maxHold` itself, so a renewal would otherwise double that limit.
    """
    await_releases(app, [ref], 0)  # a pending release would end the lease right after its renewal
    lease = app.permits(ref).renew(holder=holder, token=token, ttl=ttl)
    if ttl is None and lease.ttl_ms and process.owner(app.env).uid:
        from konductor_core.flows.acquisition import max_hold

        left_ms = app.client(ref.namespace).driver.run(max_hold.renewable_for(lease._state))  # noqa: SLF001 - our own
        if left_ms is not None and left_ms < lease.ttl_ms:
            lease.renew(ttl=max(1, math.ceil(left_ms / SECOND)))  # a TTL of 0 would never end
    return lease


def _bind(client: Konductor, lease: Lease, pod: process.Owner) -> LeaseOwner:
    """Let a lease last until its pod ends. Under `maxHold`, it expires when Redis would stop renewing it."""
    from konductor_core.flows.acquisition import binding

    state = lease._state  # noqa: SLF001 - our own
    state.ttl_ms = client.driver.run(binding.bind_lease(state, pod))
    name = pod.pod or pod.uid
    limit = f", for at most {to_text(state.ttl_ms)}" if state.ttl_ms else ""
    return LeaseOwner(f"pod/{name}", f"held until pod {name} ends{limit}")
