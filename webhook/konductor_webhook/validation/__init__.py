"""Checks pod templates and Konductor's objects. Does no I/O."""
