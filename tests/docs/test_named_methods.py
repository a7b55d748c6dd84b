"""Each method that a page calls on a client or a handle exists, also in prose and in blocks that no test runs."""

import re

import konductor_core as library
from tests.docs.blocks import PAGES, ROOT

RECEIVERS = {
    "k": [library.Konductor, library.AsyncKonductor],
    "konductor": [library.Konductor],
    "barrier": [library.Barrier],
    "gate": [library.Gate],
    "gpu": [library.Semaphore],
    "lease": [library.Lease, library.NamedLease],
    "mutex": [library.Mutex],
    "once": [library.Once],
    "rwmutex": [library.RWMutex],
    "semaphore": [library.Semaphore],
    "waitgroup": [library.WaitGroup],
    "warehouse": [library.Semaphore],
}
"""The classes that a name stands for, as in `mutex.lock()`, `Mutex.lock()` and `k.mutex("m").lock()`."""
# The method is matched ahead, because it may be the receiver of the next call.
_CALL = re.compile(rf"\b({'|'.join(RECEIVERS)})(?:\([^()]*\))?\.(?=(\w+)\()", re.IGNORECASE)


def exists(receiver, method):
    return any(hasattr(kind, method) for kind in RECEIVERS[receiver.lower()])


def test_the_pages_call_only_methods_that_exist():
    calls = [(page, *call) for page in PAGES for call in _CALL.findall((ROOT / page).read_text("utf-8"))]
    assert calls
    assert [f"{page}: {receiver}.{method}()" for page, receiver, method in calls if not exists(receiver, method)] == []
