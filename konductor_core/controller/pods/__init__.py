"""What the controller does for pods, in a folder for each stage of their life. docs/architecture.md has the map."""
