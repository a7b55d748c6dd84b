"""Pods that cannot start or cannot be created, and work that stands idle."""
