"""Explains waits: snapshots become a wait graph, and that becomes plain sentences. Pure.

`graph` has the wait graph, `deadlock` searches it, `sentences` describes objects, leases and waits, `chain` follows a
wait from object to object, `remedies` collects the ways out, and `explanation` combines them.
For shared namespaces, `caps` applies the cap of each namespace, and `hosts` has the view of a guest.

The past is made from the histories of objects: `activities` plays one, `history` joins them, `runs` finds those that
belong together, `decisive` what decided a run's end, and `load` the use of a semaphore.
"""
