"""Flows of the kinds that open: barriers, wait groups, gates and Once."""
