# Made from sidecar/konductor_sidecar/_async/__init__.py by `make generate`: edit that file.
"""The keeper's renewal and release of the pod's leases."""
