"""Explains waits: snapshots become a wait graph, and that becomes causes with their remedies. Pure.

`graph` has the wait graph, `caps` the cap of each namespace in it, and `deadlock` searches it. `blockers` follows waits
to their roots, `causes` describes those with their `remedies`, and `chain` has a sentence for each step on the way.
`explanation` combines them for one name, and `overview` for a namespace.

The past is made from the histories of objects: `activities` plays one, `history` joins them, `runs` finds those that
belong together, `decisive` what decided a run's end, and `load` the use of a semaphore.
"""
