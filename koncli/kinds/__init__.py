"""The command groups `koncli barrier`, `koncli mutex` and so on: one module for each kind of object."""
