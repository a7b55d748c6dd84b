"""Cost of a permit in a shared namespace beside one in the pod's own, with the Redis user of the pod's namespace.

To enforce `maxPerNamespace`, Redis adds up the permits of each namespace. Redis skips that work while the semaphore has
fewer than 25 holders, and all their permits together stay within `maxPerNamespace`.
"""

import os
from functools import partial
from typing import TYPE_CHECKING, Final
from unittest.mock import patch

from benchmarks.figures import Line, at_most, line, ratios
from benchmarks.harness import NAMESPACE, interleave, listening
from konductor_core import Konductor
from konductor_core.flows.maintenance.guests import note_guests
from konductor_core.settings.redis_url import with_user
from konductor_core.storage import acl, keys
from konductor_core.storage.source import read_source
from konductor_core.values.guests import USER_PREFIX

if TYPE_CHECKING:
    from benchmarks.harness import Place
    from konductor_core.handles._sync.permits import Semaphore

__all__ = ["TITLE", "run"]

TITLE: Final = "Shared namespaces"
HOST: Final = "warehouse"
GUESTS: Final = (NAMESPACE, "team-b", "team-c")
OTHERS: Final = 1_000
LOCAL, SHARED, CAPPED = "a local semaphore", "a shared one", "with maxPerNamespace"
CROWDED: Final = f"with maxPerNamespace and {OTHERS:,} other holders"
POD: Final = {"POD_NAMESPACE": NAMESPACE, "POD_NAME": "load-x7k2p", "POD_UID": "3f1c2f9e-0000-4000-8000-000000000001"}


def run(place: Place) -> list[Line]:
    """Time an acquire and its release. The controller's part is done first: functions, user and invitations."""
    user = USER_PREFIX + NAMESPACE
    with place.client() as admin, Konductor(place.url, namespace=HOST) as host:
        admin.function_load(read_source(), replace=True)
        admin.execute_command("ACL", "SETUSER", user, "on", ">pw", *acl.tenant(NAMESPACE), *acl.keys_and_channels(HOST))
        host.driver.run(note_guests(HOST, GUESTS))
        admin.persist(keys.guests(HOST))
        host.in_namespace(NAMESPACE).semaphore("local").define(4)
        host.semaphore("shared").define(4)
        host.semaphore("capped").define(4, max_per_namespace=2)
        host.semaphore("crowded").define(2 * OTHERS, "1h", max_per_namespace=OTHERS)
        for number in range(OTHERS):
            host.semaphore("crowded").acquire(holder=f"@{GUESTS[number % len(GUESTS)]}/other-{number}", renew=False)
    with (
        patch.dict(os.environ, POD),
        listening(place, HOST),
        Konductor(with_user(place.url, user, "pw"), namespace=NAMESPACE) as k,
    ):
        names = {SHARED: "shared", CAPPED: "capped", CROWDED: "crowded"}
        semaphores = {LOCAL: k.semaphore("local")}
        semaphores |= {what: k.in_namespace(HOST).semaphore(name) for what, name in names.items()}
        contenders = {what: partial(_pair, each) for what, each in semaphores.items()}
        seconds = interleave(contenders, rounds=place.options.rounds(200, 40), each=50)
    return [
        *(line(what, [each * 1e6 for each in times], "µs") for what, times in seconds.items()),
        *(line(f"{what} / {LOCAL}", ratios(seconds[what], seconds[LOCAL]), target=at_most(1.1)) for what in names),
    ]


def _pair(semaphore: Semaphore) -> None:
    semaphore.acquire().release()
