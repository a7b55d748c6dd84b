"""Objects that are deleted or replaced while clients use them: what must last does, and all else expires."""

import pytest

SECOND = 1_000


@pytest.mark.parametrize("before,after", [("1m", None), (None, "1m")])
def test_a_resource_that_cannot_take_over_the_leases_of_a_deleted_one_does_not_expire(bench, before, after):
    bench.semaphore(1, window=before, owner="cr/1").delete("cr/1")
    semaphore = bench.semaphore(1, window=after, owner="cr/2")
    epoch = semaphore.status().epoch
    bench.clock.advance(61 * SECOND)
    assert semaphore.status().epoch == epoch
