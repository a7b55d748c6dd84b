"""Keeps the leases of `koncli mutex lock` and its like for as long as their *owner* lives: a pod, or a session."""
