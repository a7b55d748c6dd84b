"""Stops pods. `stopping` makes the API calls, and the other modules find the pods that must stop."""
