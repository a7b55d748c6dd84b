"""Parses command lines: the classes of commands, their shared parameters, and the names of objects."""
