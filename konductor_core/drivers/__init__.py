"""Drivers perform the steps of flows as Redis commands. Begin with `_async/driver.py`.

A *flow* is a generator that describes one operation, such as an acquire, as a series of steps, and does no I/O.

`_async/` has the driver for asyncio, and `make generate` makes the one for threads in `_sync/` from it. What differs by
more than `await` is in `asyncio_runtime/` and `thread_runtime/`, under the same names. `topology/` records which server
to use.

Inside this package, every failure of a connection is a `RedisError`. Other exceptions belong to the user's program.
"""
