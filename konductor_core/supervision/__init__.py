"""Flows of the controller and of local runs that join the rules of `work` with the state in Redis."""
