"""Flows of the kinds that grant permits: acquire, renew, release and pause."""
