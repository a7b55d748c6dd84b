"""What the driver needs of threads, also of green ones. `asyncio_runtime/` has the same names for asyncio."""
