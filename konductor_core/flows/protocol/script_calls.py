"""Ends a lease (a granted lock) for a script, unless another script under the same default holder still needs it.

The EXIT trap of a script that was refused the lock must not unlock for the script that has it. Only this machine can
tell which scripts still work, and only Redis which of them hold the lease at this moment. So Redis answers `held` with
their names, and acts once the call repeats them all.
"""

import shlex
from typing import TYPE_CHECKING, cast

from konductor_core.errors import NotHolder
from konductor_core.storage.reply_codes import Code

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.flows.protocol.steps import Answer, Call, Flow
    from konductor_core.settings.scripts import Script

__all__ = ["KeptByOthers", "call_for_script"]


class KeptByOthers(NotHolder):
    """Another party may still work under the same holder name: a script, the pod's app, or `koncli exec`."""


def call_for_script(script: Script | None, call: Callable[..., Call], what: str, holder: str) -> Flow[Answer]:
    """Make a call that ends a holder's lease of the object `what`. Raises `KeptByOthers`.

    `call` gets the Redis Function's last argument, `scripts`, or without a `script` no argument.
    """
    if script is None:
        return cast("Answer", (yield call()))
    named = ""
    while True:
        answer: Answer = yield call(named)
        if answer.reply[0] != Code.HELD:
            return answer
        named = answer.reply[2]
        for client in named.split("\n"):
            if keeper := script.describe_keeper(client):
                raise KeptByOthers(
                    f"{what} stays held by {holder}: it was acquired by {keeper}",
                    hint=f"if its work has ended, add --holder {shlex.quote(holder)}",
                )
