"""Checks pod templates and Konductor's objects. Pure."""
