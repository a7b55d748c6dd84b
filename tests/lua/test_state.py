"""Variables of a library survive a call: a failed one must not change what the next one does."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.errors import KonductorError
from konductor_core.storage.library import OPERATIONS
from tests.lua.arguments import ARGUMENTS, kind_of
from tests.lua.bench import NAMESPACE

if TYPE_CHECKING:
    from tests.lua.bench import Bench


def fail_in_the_middle(bench: Bench) -> None:
    """Let an acquire fail when it has opened two objects, and knows the request that it is for."""
    bench.k.semaphore("x").define(0)
    bench.client.set(f"konductor:{{{NAMESPACE}}}:seq", "no number")
    with pytest.raises(KonductorError, match="not an integer"):
        bench.ask("a", several={"x": 1, "y": 1}).wait()
    bench.client.flushall()


@pytest.mark.parametrize("operation", OPERATIONS)
def test_after_a_failed_call_every_function_does_the_same_as_before(fake: Bench, operation: str) -> None:
    kind = kind_of(operation)
    part = operation.partition("_")[0]
    key = f"konductor:{{{NAMESPACE}}}:{part}" if part in {"dirty", "pulse"} else fake.keys("x", kind).meta
    found = []
    for attempt in range(2):
        if attempt:
            fail_in_the_middle(fake)
        fake.define(kind)
        found.append((fake.fcall(operation, key, *ARGUMENTS[operation]), fake.dump()))
        fake.client.flushall()
    assert found[0] == found[1]
