"""Pods that have leases: what keeps a lease alive, restores it, and notices its loss."""
