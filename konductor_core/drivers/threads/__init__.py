"""What the driver needs of threads, also of green ones. `tasks/` has the same names for asyncio."""
