"""The program of the containers that Konductor adds to pods.

Init containers wait, arrive and acquire. The *keeper* is a native sidecar that renews and releases the pod's leases.
"""
