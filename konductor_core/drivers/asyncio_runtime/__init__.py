"""What the driver needs of asyncio. `thread_runtime/` has the same names for threads."""
