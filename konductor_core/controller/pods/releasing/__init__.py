"""Releases the leases and cancels the requests of pods that no longer need them."""
