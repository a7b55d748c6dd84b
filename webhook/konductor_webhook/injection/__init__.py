"""Changes a pod as its annotations ask for. Pure."""
