"""When the controller stops a pod: `stopping` acts, and the other modules gather the facts."""
