"""Counts pods and Jobs at barriers and wait groups.

`attempt_cache` remembers the pods and Jobs, and `counting` reports their arrivals and failures to Redis.
"""
