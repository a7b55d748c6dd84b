"""Drivers run the steps of flows as Redis commands. Begin with `_async/driver.py`.

`_async/` has the drivers for asyncio, and `make generate` makes those for threads in `_sync/` from it. What differs by
more than `await` is in `asyncio_runtime/` and `thread_runtime/`, under the same names. `topology/` knows which server
to use.

Inside this package, every failure of a connection is a `RedisError`. Other exceptions belong to the program.
"""
