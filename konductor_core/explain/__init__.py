"""Explains why pods wait: `live` covers the present, and `past` the recorded histories of objects. Does no I/O."""
