"""What a review reads from the Kubernetes API, and the tombstones that it writes."""
