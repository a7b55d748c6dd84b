"""Finds what holds waiters up but does not show in Redis: pods that cannot start or be created, and idle Jobs."""
