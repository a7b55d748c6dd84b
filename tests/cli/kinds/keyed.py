"""A keyed object of any kind, and the use of its keys."""

from typing import TYPE_CHECKING, Any

from konductor_core.models import SPECS
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from tests.cli.running import Cli

_NEEDED = {Kind.SEMAPHORE: {"permits": 1}, Kind.BARRIER: {"expected": 1}}
_USES = {
    Kind.SEMAPHORE: lambda key: key.acquire(holder="h"),
    Kind.LEASE: lambda key: key.acquire(holder="h"),
    Kind.MUTEX: lambda key: key.lock(holder="h"),
    Kind.RWMUTEX: lambda key: key.read(holder="h"),
    Kind.ONCE: lambda key: key.begin(holder="h"),
    Kind.BARRIER: lambda key: key.arrive("h"),
    Kind.WAITGROUP: lambda key: key.add("h"),
    Kind.GATE: lambda key: key.open(),
}


def handle(cli: Cli, kind: Kind, key: str | None = None) -> Any:
    """Return the handle of the object `x` of a kind, or of one of its keys."""
    return getattr(cli.k, kind.key)("x", key=key)


def keyed(cli: Cli, kind: Kind, *keys: str) -> list[Any]:
    """Define the keyed object `x`, and use these keys in their order. Return what each use has returned."""
    spec = SPECS[kind].from_dict({"keyed": True, **_NEEDED.get(kind, {})})
    handle(cli, kind).define_spec(spec, labels={"stage": "load"})
    return [use(cli, kind, key) for key in keys]


def use(cli: Cli, kind: Kind, key: str) -> Any:
    """Take a key out of the phase in which it begins."""
    return _USES[kind](handle(cli, kind, key))


def numbered(count: int) -> list[str]:
    """Return the keys k000, k001 and so on."""
    return [f"k{number:03}" for number in range(count)]
