"""A request notes the installation whose webhook has marked its pod."""

import pytest

from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.storage import keys
from konductor_core.values.durations import DAY
from konductor_core.values.process import Owner
from tests.lua.bench import NAMESPACE, Request


@pytest.mark.parametrize("permits", [1, 2], ids=["shortcut", "whole operation"])
@pytest.mark.parametrize("uid,installation,noted", [("u", "blue", True), ("u", "", False), ("", "blue", False)])
def test_only_a_marked_pod_is_noted(bench, permits, uid, installation, noted):
    bench.semaphore(2).acquire().release()
    owner = Owner("p", uid, installation=installation)
    Request(bench, AcquireRequest((bench.keys(),), (permits,), "p", owner=owner)).wait()
    assert bench.holders() == {"p": permits}
    assert (0 < bench.client.pttl(keys.pod(NAMESPACE, uid)) <= DAY) == noted
