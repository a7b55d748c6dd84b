"""Reads a client's settings from options, variables and the config file, and finds out who the caller is."""
