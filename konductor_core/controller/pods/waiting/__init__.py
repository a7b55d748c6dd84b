"""Pods behind the scheduling gate: their conditions, their latches, and the requests that are parked for them."""
