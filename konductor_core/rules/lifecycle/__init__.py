"""How far a pod has come, and when Konductor stops it."""
