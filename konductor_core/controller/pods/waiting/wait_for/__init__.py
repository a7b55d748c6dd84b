"""`konductor.io/wait-for`: `conditions` judges pods, `records` remembers passed Jobs, and `reports` says why."""
