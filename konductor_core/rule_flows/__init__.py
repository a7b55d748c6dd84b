"""Flows of the controller and of local runs that apply `konductor_core.rules` to the state in Redis."""
