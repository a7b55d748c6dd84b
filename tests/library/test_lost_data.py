"""A program whose lease has run out while Redis lacked its data gives nothing away before its work has ended."""

import pytest

from konductor_core import Konductor, WouldBlock
from konductor_core.flows.maintenance.restore import restore
from tests.lua.restoring import remains
from tests.support.servers import PATIENCE


def test_the_restored_lease_lasts_until_the_program_releases_it(fresh_server):
    server = fresh_server()
    with Konductor(server.url, namespace="etl") as k, server.client() as admin:
        mutex = k.mutex("m")
        mutex.define()
        lease = mutex.lock(ttl="1h", renew=True)
        status = mutex.status()
        lease.renew("1s")
        admin.flushall()
        assert lease.lost.wait(PATIENCE)
        k.driver.run(restore(mutex._keys, status.spec, {}, "cli", remains(status)))
        with pytest.raises(WouldBlock):
            mutex.lock(holder="next", timeout=0)
        assert lease.release() == "released"
        assert mutex.lock(holder="next", timeout=0).token > lease.token
