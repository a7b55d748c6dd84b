"""Looks after pods that wait, above all those that do so unscheduled, behind Konductor's scheduling gate.

`scheduling_gates` takes each pod through its waits, and then removes the scheduling gate. It relies on `wait_for` for
the conditions of `wait-for`, and on `parked_requests` for permits. `outdated_pods` deletes the waiting pods that block
a StatefulSet's rollout.
"""
