"""Arrivals and failures of pods and Jobs: `attempt_cache` remembers them, and `counting` reports them to Redis."""
