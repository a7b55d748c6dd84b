"""What the driver needs of asyncio. `threads/` has the same names for threads."""
