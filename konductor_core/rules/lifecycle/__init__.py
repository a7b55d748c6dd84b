"""Tells how far a pod has come and why it cannot start, and decides when Konductor stops it. Does no I/O."""
