"""Users may write anything under the keys of their namespace. No function may then occupy the server for long."""

from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, cast

import pytest

from konductor_core.errors import KonductorError
from konductor_core.storage import keys as layout
from konductor_core.storage.library import OPERATIONS
from konductor_core.storage.source import read_source
from tests.lua.arguments import ARGUMENTS, kind_of
from tests.lua.bench import NAMESPACE, Bench
from tests.lua.conftest import real_bench
from tests.lua.crowds import crowd

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.extended

STEPS: Final = "STEPS = 10000"
MOST_COMMANDS: Final = 3_000
"""With 100 steps in place of 10,000."""
SPOIL: Final = """
local scored, pairs = {}, {}
for i = 1, 3000 do
  scored[2 * i - 1], scored[2 * i] = '1000', ARGV[1] .. i
  pairs[2 * i - 1], pairs[2 * i] = ARGV[1] .. i, 'r'
end
for _, part in ipairs({'leases', 'queue', 'ageing', 'waiters', 'arrivals', 'cycles', 'members', 'finished'}) do
  redis.call('ZADD', KEYS[1] .. ':' .. part, unpack(scored))
end
for _, part in ipairs({'weights', 'waiting', 'names'}) do
  redis.call('HSET', KEYS[1] .. ':' .. part, unpack(pairs))
end
redis.call('ZADD', KEYS[2], unpack(scored))
"""


@pytest.fixture(scope="module")
def short_of_steps(shared_servers: Any) -> Iterator[Bench]:
    """A bench on a server whose functions may take a hundredth of their steps: fewer rows are too many."""
    made = real_bench(shared_servers.empty("valkey"))
    assert STEPS in read_source()
    with made.client, made.k:
        made.client.function_load(read_source().replace(STEPS, "STEPS = 100"), replace=True)
        yield made
        made.client.function_load(read_source(), replace=True)


def commands_run(bench: Bench) -> int:
    stats = cast("dict[str, dict[str, int]]", bench.client.info("commandstats"))
    return sum(each["calls"] for each in stats.values())


@pytest.mark.parametrize("state", ["absent", "existing"])
@pytest.mark.parametrize("operation", OPERATIONS)
def test_a_function_does_a_bounded_amount_of_work(short_of_steps: Bench, operation: str, state: str) -> None:
    bench, kind = short_of_steps, kind_of(operation)
    bench.client.flushall()
    key = bench.keys("x", kind).meta
    if state == "existing":
        bench.define(kind)
    for name in ("a", "b"):
        bench.client.eval(SPOIL, 2, key, f"konductor:{{{NAMESPACE}}}:awaited", name)
    before = commands_run(bench)
    with suppress(KonductorError):
        bench.fcall(operation, key, *ARGUMENTS[operation])
    assert commands_run(bench) - before < MOST_COMMANDS


@pytest.mark.parametrize("window", [None, "1m"])
@pytest.mark.parametrize("operation", [each for each in OPERATIONS if each.startswith("permit_")])
def test_a_function_does_a_bounded_amount_of_work_under_a_cap(
    short_of_steps: Bench, operation: str, window: str | None
) -> None:
    bench = short_of_steps
    bench.client.flushall()
    bench.semaphore(100_000, max_per_namespace=1, window=window)
    key = bench.keys().meta
    for name in ("@a/", "@b/"):
        bench.client.eval(SPOIL.replace("'1000'", "'+inf'"), 2, key, f"konductor:{{{NAMESPACE}}}:awaited", name)
    names = " ".join(f"n{number}" for number in range(5_000))
    bench.client.hset(key, mapping={"shares": names, "queued": f"6000 {names}", "several": 1, "calm": 0})
    bench.client.set(layout.guests(NAMESPACE), names)
    arguments = [{"a": "@n1/a", "wait": "try" if window else "wait"}.get(each, each) for each in ARGUMENTS[operation]]
    before = commands_run(bench)
    with suppress(KonductorError):
        bench.fcall(operation, key, *arguments)
    assert commands_run(bench) - before < MOST_COMMANDS


@pytest.mark.parametrize("permits", [1, 2])
def test_heartbeats_of_a_long_queue_at_its_cap_do_not_read_it(real: Bench, permits: int) -> None:
    """With two permits for each waiter, the namespace is below its cap, and the head is too large for it."""
    real.semaphore(9, max_per_namespace=2).acquire(3 - permits, holder="@a/first")
    crowd(real, "a", 2_000, permits)
    (last,) = real.queue("@a/last", permits=permits)
    before = commands_run(real)
    assert last.wait().position == 2_001
    assert commands_run(real) - before < 70


def test_more_leases_than_a_call_can_count_are_charged_to_their_namespaces(short_of_steps: Bench) -> None:
    short_of_steps.client.flushall()
    semaphore = short_of_steps.semaphore(2_000, max_per_namespace=500)
    for number in range(1_000):
        semaphore.acquire(holder=f"@{'ab'[number // 500]}/{number}", timeout=0)
    assert short_of_steps.ask("@a/more").attempt().share == 500


def test_the_guests_are_read_once_in_a_call(real: Bench) -> None:
    semaphore = real.semaphore(0)
    real.client.set(layout.guests(NAMESPACE), "a")
    crowd(real, "a", 50)
    real.client.config_resetstat()
    assert semaphore.status().waiting == 50
    assert cast("Any", real.client.info("commandstats"))["cmdstat_get"]["calls"] <= 2


def test_long_text_in_place_of_a_requests_objects_is_read_in_one_pass(real: Bench) -> None:
    real.semaphore(1).acquire(timeout=0, holder="other")
    (waiter,) = real.queue("a")
    real.client.hset(f"konductor:{{{NAMESPACE}}}:request:{waiter.id}", "items", "a" * 500_000)
    assert real.k.semaphore("x").release("other") == "released"
