"""Keeps the objects in Redis and their custom resources in step, evaluates gates, and restores what Redis has lost."""
