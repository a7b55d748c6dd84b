"""Compares what a release has read with what the present code reads."""

BY_THE_CLOCK = {"observedAt", "expiresIn", "nextChangeIn"}
"""Fields that change while nothing happens."""


def lost(then, now, path=""):
    """Yield the places at which `now` lacks a value of `then`, or has another. It may have more fields."""
    if isinstance(then, dict) and isinstance(now, dict):
        for name in then.keys() - BY_THE_CLOCK:
            yield from lost(then[name], now.get(name), f"{path}.{name}")
    elif isinstance(then, list) and isinstance(now, list) and len(then) == len(now):
        for number, pair in enumerate(zip(then, now, strict=True)):
            yield from lost(*pair, f"{path}[{number}]")
    elif then != now:
        yield f"{path}: {then!r} is now {now!r}"
