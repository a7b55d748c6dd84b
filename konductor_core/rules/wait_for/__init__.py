"""The rules by which `wait-for` remembers deleted Jobs, and the values that it keeps of awaited objects. Does no I/O.

A Deployment `web` with `wait-for: job/migrate` must still get new pods after a TTL has deleted `migrate`. So the
controller stores what it has seen in WaitRecord resources (`records`, `outcomes`), for the pods and pod templates that
await Jobs (`dependents`) and for their `revisions`. `controller/pods/waiting/wait_for/` applies these rules.
"""
