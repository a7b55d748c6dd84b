"""Explains the past, from the events that Redis keeps for each object.

- `activities` replays one object's events as waits, leases and arrivals, and `activity_text` describes those.
- `wait_for` adds the waits of `wait-for`, and `stage_work` the work after waits. `history` joins all activities of a
  namespace.
- `runs` groups the activities by execution of a pipeline, and `pipeline` leaves out the unrelated Jobs of such a run.
  `failures` finds the Jobs that have made it fail, `critical_path` what decided when the pipeline ended, and `work`
  when the run's pods worked.
- `load` has the use of a semaphore over time. `leases` and `lease_history` list who has held a lock.
"""
