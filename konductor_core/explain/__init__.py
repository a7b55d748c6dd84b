"""Explains waits: `live` those of the present, and `past` those in the histories of objects. Pure."""
