"""Flows that apply `konductor_core.rules` to the state in Redis, for the controller.

A *flow* is a generator that yields the calls to Redis which a driver then performs.
"""
