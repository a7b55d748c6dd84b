"""Flows that read objects and namespaces, and that write and read the controller's notes for `koncli explain`.

A flow is a generator that yields Redis calls to a driver, and is sent their replies. A note is JSON in Redis about
something that only the controller sees, such as a pod that cannot be scheduled.
"""
