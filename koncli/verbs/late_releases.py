"""Repeats the command that ends a lease (a granted lock), such as `koncli mutex unlock`, after Redis has not answered.

The command has no token: it finds its lease by asking Redis. So the repetition looks for the lease that the command
would have found, among those that were granted before the command failed, and ends that lease by its token.
"""

from contextlib import contextmanager
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from koncli.owners.renewers import notify_release, renewed_leases, stop_renewer
from koncli.verbs.holders import choose_holder, holder_without_leases, releaser_of
from konductor_core.errors import NotHolder, Unavailable
from konductor_core.settings.scripts import Script
from konductor_core.values.clock import boottime
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import Kind
from konductor_core.values.members import member_name

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from koncli.app import App
    from konductor_core.client import Konductor
    from konductor_core.values.identity import ObjectRef

ALL_HOLDERS: Final = 20_000
"""The most holders among which the lease is looked for."""


@contextmanager
def repeated_if_unanswered(
    app: App, ref: ObjectRef, holder: str | None, token: int | None, *, result: str | None = None
) -> Iterator[Callable[[str], None]]:
    """If Redis does not answer in the block, go on in the background, and say so in the error.

    `holder` and `token` are the command's options. With a `result`, the lease is the run of a Once, and is completed.
    The block passes its holder to the yielded function as soon as it knows that. If the release has taken effect and
    only the answer was lost, a new search might find another lease of the script.
    """
    chosen_holders: list[str] = []
    try:
        yield chosen_holders.append
    except Unavailable as error:
        from koncli.owners.pending_releases import keep_trying, patience
        from konductor_core.flows.acquisition.release_retries import is_worth_retrying

        if is_worth_retrying(error):
            release = LateRelease(app, ref, holder, token, result)
            release.holder = chosen_holders[0] if chosen_holders else release.holder
            release.stop_renewers()
            caller = f"{release.script.process} {ref.id}"
            if ref.kind is not Kind.ONCE:  # there, the `fail` of a script's trap must not overtake its `complete`
                caller += f" {release.holder} {token}"
            if keep_trying(app, ref, release.attempt, holder=holder or app.settings.holder, caller=caller):
                action = "release" if result is None else "complete"
                error.message += f"; a background process will {action} {ref.id} if Redis answers {patience(app)}"
                if result is not None:
                    error.hint = "repeat this command until it succeeds, or the work may run again"
        raise


class LateRelease:
    """A release that has failed. It remembers its caller, which the background process can no longer see."""

    def __init__(self, app: App, ref: ObjectRef, holder: str | None, token: int | None, result: str | None) -> None:
        self._app, self._ref, self._token, self._result = app, ref, token, result
        _ = app.holder  # it is cached, and only this process can find its caller
        self.holder = holder_without_leases(app, ref, holder)
        """The holder of the lease. None while only Redis' list of the leases can show it."""
        self._failed_at = boottime()
        self.script = Script.calling(app.env)
        releaser = releaser_of(app, ref, holder, token)
        # Under a name that the user has chosen, another machine may join the lease before the release arrives.
        is_exact = releaser.script or releaser.scope == "share"
        self._releaser = releaser if is_exact else releaser._replace(scope="retry")

    def stop_renewers(self) -> None:
        """Stop the renewals of the lease, so that its TTL ends it even if the release never arrives."""
        leases = renewed_leases(self._app, self._ref)
        try:
            holder = self.holder or choose_holder(self._app, self._ref, list(leases.values()), self.script)
        except NotHolder:  # it is ambiguous which lease is meant
            return
        for path, lease in leases.items():
            member = member_name(self._releaser.owner, lease.members[0].client)
            is_of_other_script = self._releaser.script and self.script.describe_keeper(member)
            if lease.holder == holder and self._token in {None, lease.token} and not is_of_other_script:
                stop_renewer(path)
                self.holder = holder

    def attempt(self, client: Konductor) -> None:
        """End the lease, if Redis still has it. Raises `Unavailable`, `NotFound`, and the command's refusals."""
        from konductor_core.flows.acquisition import permits
        from konductor_core.flows.opening import onces
        from konductor_core.flows.protocol.objects import keys_of
        from konductor_core.flows.reading.snapshots import read_permits

        handle = self._app.permits(self._ref, client)
        ref = handle.resolve() if self._ref.kind is Kind.ONCE else self._ref
        status = client.driver.run(read_permits(keys_of(ref), ALL_HOLDERS, 0))
        # By Redis' clock. The time that the reply has taken only makes this moment earlier.
        failed_ms = status.now_ms - (boottime() - self._failed_at) * SECOND
        leases = [lease for lease in status.holders if lease.since_ms <= failed_ms]
        leases.sort(key=attrgetter("since_ms"))
        self.holder = self.holder or choose_holder(self._app, ref, leases, self.script)
        holder = handle.holder_name(self.holder)
        for lease in leases:
            if lease.holder != holder or self._token not in {None, lease.token}:
                continue
            if self._result is None:
                client.driver.run(permits.release(keys_of(ref), holder, lease.token, by=self._releaser))
            else:
                script = self._releaser.script
                client.driver.run(onces.complete(keys_of(ref), holder, lease.token, self._result, script=script))
            notify_release(self._app, ref, holder)
