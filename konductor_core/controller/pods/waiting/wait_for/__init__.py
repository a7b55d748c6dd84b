"""`konductor.io/wait-for`: `conditions` follows pods, `outcomes` remembers Jobs, and `reports` says why pods wait."""
