"""Reads the `konductor.io/…` annotations of a pod, for the webhook, the controller, `koncli check` and local runs.

`annotations.py` names them, `variables.py` replaces their variables, and `parsed_annotations.py` checks them. `plan.py`
puts the steps that they ask for in order. Does no I/O.
"""
