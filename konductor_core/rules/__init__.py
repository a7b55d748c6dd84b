"""The controller's decisions. They use no Redis, no Kubernetes API and no clock.

- `lifecycle/` tells how far a pod has come, and decides when Konductor stops it.
- `arrivals/` decides which Jobs and pods count at a barrier or a wait group.
- `wait_for/` has what is recorded of the Jobs that pods wait for.
- `schedules.py` and `repeats.py` find the scheduled time of a Job, and the Job that it repeats.
"""
