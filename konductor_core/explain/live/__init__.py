"""Explains what waits now. A snapshot of a namespace becomes a wait graph, and that becomes causes with remedies.

1. `graph` indexes who holds and who waits, with the help of `waits`, `statuses`, `caps` and `failed_jobs`.
2. `deadlock` searches the graph for waits that can never end.
3. `blockers` follows each wait to its root, such as a failed Job. Its search has `nodes`. `failure_nodes` finds
   failures for it, and `failure_tracing` their causes.
4. `causes` describes each root, with its `remedies`. `chain` has a sentence for each step on the way there.
5. `explanation` combines these for one name, and `overview` for a whole namespace.
"""
