"""Cost of a lock that is one key of a keyed mutex: its first use, later ones, and beside many other keys."""

from itertools import count
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, at_most, line, ratios
from benchmarks.harness import NAMESPACE, interleave
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    import redis

    from benchmarks.harness import Place
    from konductor_core import Konductor

__all__ = ["TITLE", "run"]

TITLE: Final = "Keys"
OBJECTS: Final = 20
PLAIN, KEYED, FIRST = "a mutex", "a key of a keyed mutex", "the first use of a key"
ALONE, CROWDED = "a key without others", "a key beside 100,000 others"


def run(place: Place) -> list[Line]:
    """Time locks with few keys, then fill many objects with keys."""
    client, rounds = place.client(), place.options.rounds(60, 15)
    with place.konductor() as k:
        for name, is_keyed in (("plain", False), ("keyed", True), ("alone", True)):
            k.mutex(name).define(keyed=is_keyed)
        plain, keyed, fresh = k.mutex("plain"), k.mutex("keyed", key="customers"), count()
        seconds = interleave(
            {
                PLAIN: lambda: plain.lock().release(),
                KEYED: lambda: keyed.lock().release(),
                FIRST: lambda: k.mutex("keyed", key=f"new-{next(fresh)}").lock().release(),
            },
            rounds=rounds,
            each=50,
        )
        _fill(client, k, 100_000 // OBJECTS)
        alone, crowded = k.mutex("alone", key="one"), k.mutex("full-0", key="one")
        seconds |= interleave(
            {ALONE: lambda: alone.lock().release(), CROWDED: lambda: crowded.lock().release()}, rounds=rounds, each=50
        )
    lines = [line(name, [each * 1e6 for each in times], "µs") for name, times in seconds.items()]
    for name, other, most in ((KEYED, PLAIN, 1.1), (FIRST, PLAIN, 2), (CROWDED, ALONE, 1.1)):
        lines.append(line(f"{name} / {other}", ratios(seconds[name], seconds[other]), target=at_most(most)))
    return lines


def _fill(client: redis.Redis, k: Konductor, each: int) -> None:
    """Lock so many keys of each of the objects."""
    for number in range(OBJECTS):
        k.mutex(f"full-{number}").define(keyed=True)
        pipeline = client.pipeline(transaction=False)
        for key in range(each):
            keys = ObjectKeys(NAMESPACE, Kind.MUTEX, f"full-{number}", f"key-{key}")
            call = AcquireRequest((keys,), (1,), "holder", owner=Owner(), ttl_ms=3_600_000).call("try")
            pipeline.fcall(call.function, 1, call.key, *call.args)
        pipeline.execute()
