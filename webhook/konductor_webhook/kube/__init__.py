"""The webhook's calls of the Kubernetes API: lookups during an admission review, and records of deletions."""
