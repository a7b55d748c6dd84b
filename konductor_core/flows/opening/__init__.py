"""Flows of the *latches*, the kinds that open for all waiters at once: barriers, wait groups, gates and Once."""
