"""Generated scenarios: runs that compete for a lock on a real cluster, and their judge. README.md explains them."""
