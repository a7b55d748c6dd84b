"""A program for the library of any release: it stores all kinds, holds and waits.

It prints what it sees as a line of JSON. After a line of input it releases what it holds, and prints how its waits end.
"""

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import konductor_core

LABELS = {"team": "data"}
HOLDING = {"ttl": "1h", "holder": "old"}


def store(k, *, with_keys):
    """Return the leases that it holds, and the handles that have keys."""
    k.semaphore("s").define(permits=3, ttl="2h", labels=LABELS)
    for make in (k.mutex, k.rwmutex, k.lease, k.once):
        make("held").define(labels=LABELS)
    held = [
        k.semaphore("s").acquire(permits=2, **HOLDING),
        k.mutex("held").lock(**HOLDING),
        k.rwmutex("held").read(**HOLDING),
        k.lease("held").acquire(**HOLDING),
        k.once("held").begin(**HOLDING),
    ]
    k.once("done").define()
    k.once("done").begin(**HOLDING).complete("version 7")
    for name, options in {"half": {"timeout": "1h"}, "open": {"quorum": 1}, "rounds": {"cyclic": True}}.items():
        k.barrier(name).define(expected=2, labels=LABELS, **options)
        k.barrier(name).arrive("a")
    k.barrier("rounds").arrive("b")
    k.waitgroup("w").define()
    k.waitgroup("w").add("a")
    k.waitgroup("w").add(count=2)
    k.waitgroup("w").done()
    k.gate("g").define(["job/migrate=Complete"], timeout="1h")
    k.gate("open").define()
    k.gate("open").open()
    if not with_keys:
        return held, {}
    k.semaphore("window").define(permits=1, window="1h")
    k.semaphore("window").acquire()
    k.mutex("table").define(keyed=True)
    k.barrier("night").define(expected=2, keyed=True)
    k.barrier("night", key="monday").arrive("a")
    keys = {
        "mutex/table/orders": k.mutex("table", key="orders"),
        "barrier/night/monday": k.barrier("night", key="monday"),
    }
    return [*held, keys["mutex/table/orders"].lock(**HOLDING)], keys


def begin_waits(k, threads):
    """Return the waits by object, once each has said that it waits."""
    waits = {
        "mutex/theirs": lambda **options: k.mutex("theirs").lock(holder="old", **options).token,
        "barrier/half": lambda **options: k.barrier("half").wait(**options).arrived,
        "waitgroup/w": lambda **options: k.waitgroup("w").wait(**options).added,
        "gate/g": lambda **options: k.gate("g").wait(**options).total,
        "once/held": lambda **options: k.once("held").wait(**options).executor,
    }
    begun = {}
    for name, wait in waits.items():
        said = threading.Event()
        begun[name] = threads.submit(wait, timeout="1m", on_progress=lambda _, said=said: said.set())
        assert said.wait(60), name
    return begun


def main(url):
    with konductor_core.Konductor(url, namespace="etl") as k, ThreadPoolExecutor(5) as threads:
        held, keys = store(k, with_keys=hasattr(konductor_core, "KeyNeeded"))
        waits = begin_waits(k, threads)
        handles = {f"{kind.key}/{name}": getattr(k, kind.key)(name) for kind, name in k.objects()} | keys
        seen = {
            name: {"status": each.status().to_dict(), "events": [event.to_dict() for event in each.events()]}
            for name, each in handles.items()
        }
        tokens = {lease.ref: lease.token for lease in held}
        print(json.dumps({"code": konductor_core.__file__, "objects": seen, "tokens": tokens}), flush=True)  # noqa: T201
        sys.stdin.readline()
        for lease in held:
            if lease.ref != "once/held":
                lease.release()
        print(json.dumps({name: wait.result() for name, wait in waits.items()}), flush=True)  # noqa: T201


if __name__ == "__main__":
    main(sys.argv[1])
