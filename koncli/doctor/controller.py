"""Checks that the controller would work as this Redis user, by trying what it needs beyond a namespace's rights."""

from math import inf
from typing import TYPE_CHECKING, Final

from redis.exceptions import RedisError

from koncli.doctor.findings import Finding, bad, doubtful, good, hidden
from koncli.doctor.probe import RefusedError
from konductor_core.drivers.failures import is_unsupported
from konductor_core.flows.protocol.steps import Command
from konductor_core.storage import administration, keys

if TYPE_CHECKING:
    from koncli.doctor.probe import Probe
    from konductor_core.drivers.thread_runtime.connection import Connection

REQUIRED: Final = ("EXISTS", "SCARD")
"""The commands without which the controller does not work, and which users of namespaces do not have."""
SUBSCRIPTION: Final = administration.Trial("PSUBSCRIBE", (keys.ALL_NUDGES,), "changes are noticed late")
"""The subscription by which the controller hears of changes in all namespaces, and the effect of lacking it."""
FOREIGN_KEY: Final = keys.index("_doctor")
"""A key of a namespace that cannot exist. Only a user of all namespaces may read it."""


def controller(probe: Probe) -> Finding:
    """Try the commands, keys and channels of the controller, without effect."""
    # A namespace's user is not meant to run the controller, so its lack of rights is no failure.
    forbidden = _forbidden(probe, [(command, probe.key) for command in REQUIRED])
    refusals = {REQUIRED[position]: refusal for position, refusal in forbidden.items()}
    if sum(refusal.denied for refusal in refusals.values()) == len(REQUIRED):
        return _other_user(f"it may not run {', '.join(REQUIRED)}")
    if _refusal(probe, ("GET", FOREIGN_KEY), FOREIGN_KEY):
        return _other_user("it may not read other namespaces")

    # What the controller cannot work without.
    missing_required = list(refusals)
    for key in (keys.INSTALLATION, keys.ELECTION):
        # PERSIST takes the right to write, and changes nothing: these keys have no TTL.
        refusal = _refusal(probe, ("GET", key), key) or _refusal(probe, ("PERSIST", key), key)
        if refusal:
            missing_required.append(f"access to the key {key}")
    if missing_required:
        remedy = "allow these to the controller's user; docs/external-redis.md has its ACL rule"
        return bad(f"the controller cannot work without {', '.join(missing_required)}", remedy)

    # What it can work without, but worse.
    trials = administration.trials(probe.key)
    missing_optional = [trials[position] for position in _forbidden(probe, [trial.words for trial in trials])]
    if not _may_subscribe(probe):
        missing_optional.append(SUBSCRIPTION)
    if missing_optional:
        return doubtful(
            administration.sentence(missing_optional), "allow these to the controller's user, if the server can"
        )
    return good("this user may run all administrative commands of the controller")


def _other_user(reason: str) -> Finding:
    """Return the finding for a user that is not meant for the controller."""
    remedy = "run koncli doctor as the controller's user; docs/external-redis.md has its ACL rule"
    return hidden(f"this is not a user for the controller: {reason}", remedy)


def _forbidden(probe: Probe, commands: list[tuple[str, ...]]) -> dict[int, RefusedError]:
    """Send commands together; return the error of each that is disabled or denied, by its position."""
    refusals = enumerate(probe.refusals(commands))
    return {position: refusal for position, refusal in refusals if refusal and refusal.forbidden}


def _refusal(probe: Probe, words: tuple[str, ...], key: str = "") -> RefusedError | None:
    """Send a command to the server that has `key`; return the error if the command is disabled or denied, else None."""
    try:
        probe.perform(Command(words), key)
    except RefusedError as refused:
        if refused.forbidden:
            return refused
    return None


def _may_subscribe(probe: Probe) -> bool:
    """Return whether this user may make the controller's `SUBSCRIPTION`."""
    pool = probe.server().pool
    connection: Connection | None = None
    try:
        connection = pool.borrow_for_wait(inf)
        connection.exchange(SUBSCRIPTION.words)
    except (RedisError, OSError) as error:
        if is_unsupported(error):
            return False
        raise probe.failure(error) from None
    finally:
        if connection is not None:
            pool.drop(connection)
    return True
