"""Changes a new pod as its annotations ask. `inject` is the entry point. Does no I/O."""
