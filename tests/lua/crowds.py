"""Many waiters from several namespaces."""

from typing import TYPE_CHECKING

from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from tests.lua.bench import Bench


def crowd(bench: Bench, namespace: str, count: int, permits: int = 1) -> None:
    """Queue so many requests of a namespace, which nobody looks after."""
    with bench.client.pipeline(transaction=False) as pipe:
        for number in range(count):
            call = AcquireRequest((bench.keys(),), (permits,), f"@{namespace}/w{number}", owner=Owner()).call("wait")
            pipe.fcall(call.function, 1, call.key, *call.args)
        assert {reply[0] for reply in pipe.execute()} == {Code.QUEUED}
