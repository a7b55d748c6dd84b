"""Flows that read objects and namespaces."""
