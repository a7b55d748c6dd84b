"""The leases of a pod whose keeper runs."""

from tests.support.servers import until

ACQUIRE = ("acquire", "semaphore/load", "--hand-over")


def holders(pod):
    return [holder.holder for holder in pod.k.semaphore("load").status().holders]


def renews(pod):
    before = pod.k.semaphore("load").status().counters["renewals"]
    until(lambda: pod.k.semaphore("load").status().counters["renewals"] > before, "the keeper renews")
