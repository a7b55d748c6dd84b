"""The keeper's renewal and release of the pod's leases."""
