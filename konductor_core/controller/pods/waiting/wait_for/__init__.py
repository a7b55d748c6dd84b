"""`konductor.io/wait-for`: `conditions` judges pods, `outcomes` remembers Jobs, and `reports` says why pods wait."""
