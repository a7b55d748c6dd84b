"""Gives each namespace (a *tenant*) its own access to Redis, and keeps one tenant from harming the others.

`tenancy.py` creates the Redis users and their Secrets, `guests.py` extends users to shared namespaces, and `network.py`
writes the NetworkPolicy. `quotas.py` finds the namespaces that take too much, and `disabled_users.py` suspends them.
"""
