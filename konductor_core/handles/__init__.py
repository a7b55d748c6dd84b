"""The library's public classes: the client, its handles, and the leases that they return.

A *handle* stands for one object, such as a mutex. Its methods check their arguments, and have the driver run a flow.

`_async/` has the source, and `make generate` makes `_sync/` from it. Leases differ between threads and tasks, so
`lease.py` and `async_lease.py` are both written by hand.
"""
