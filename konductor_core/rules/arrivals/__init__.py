"""Decides which pods and Jobs count at barriers and wait groups. Does no I/O.

`attempts.py` and `jobs.py` reduce the API's pods and Jobs. `participants.py` groups them into the *participants* that a
barrier counts: Jobs, indexes of Jobs, or single pods. `outcomes.py` decides about one participant, and `roster.py`
about all participants of one object.
"""
