"""The semaphore whose one permit makes a replica of the controller the leader."""

from konductor_core.handles._async.permits import AsyncSemaphore

__all__ = ["ElectionSemaphore"]


class ElectionSemaphore(AsyncSemaphore):
    """A semaphore that is granted even if Redis has evicted keys. Without a leader, nobody would report that."""

    _is_election = True
