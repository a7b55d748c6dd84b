"""One call fails in the middle of a step that pods do not show. The retry does the rest.

`fault_sweep/` covers the steps on which pods depend.
"""

from unittest.mock import AsyncMock, Mock

import pytest

from konductor_core.controller.tenants.tenancy import USERS_INTERVAL
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import ApiUnavailable
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.world import ref

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


def fail_once(world, flow_name):
    def before(flow):
        if flow.__name__ == flow_name:
            world.store.before_flow = lambda _: None
            raise Unavailable("Redis is away")

    world.store.before_flow = before


def after_deletion(world):
    """Return the part that looks after users. It had given one to the namespace `gone`, which has a mutex in Redis."""
    part = Replica(world).controller.connection_secrets
    part._users = AsyncMock(**{"namespaces.return_value": set(), "outdated.return_value": (set(), set())})
    part._clear, part._policy, part._repair = AsyncMock(), AsyncMock(), AsyncMock()
    world.k.driver.run(namespace_markers.note_user(world.store.system, "gone", "uid-gone"))
    part._uids = {"gone": "uid-gone"}
    world.handle("gone:mutex/m").define()
    return part


async def clean_up(world, secrets):
    world.start(Mock(run=secrets._run_queue_and_checks))
    await world.wait(2 * USERS_INTERVAL + 1)


def recorded(world):
    return world.k.driver.run(namespace_markers.users(world.store.system))


@pytest.mark.parametrize("call", ["list_objects", "epoch_of", "delete", "note_user", "clear", "admit"])
async def test_a_deleted_namespace_loses_its_data_and_its_network_access_although_one_call_fails(world, call):
    secrets = after_deletion(world)
    fail_once(world, call)
    if call == "clear":
        secrets._clear.side_effect = [Unavailable("Redis is away"), None]
    if call == "admit":
        secrets._policy.admit.side_effect = [ApiUnavailable("the API is away"), None, None]
    await clean_up(world, secrets)
    assert len(world.retries()) == 1
    assert (world.k.in_namespace("gone").objects(), recorded(world)) == ([], {})
    assert secrets._clear.await_count == 1 + (call in {"clear", "note_user"})
    assert secrets._policy.admit.await_count > 1
    secrets._policy.admit.assert_awaited_with({})


async def test_a_deleted_namespace_stays_recorded_for_the_next_leader_until_its_data_is_gone(world):
    secrets = after_deletion(world)
    secrets._clear.side_effect = Unavailable("Redis is away")
    await clean_up(world, secrets)
    assert recorded(world) == {"gone": "uid-gone"}


async def test_damaged_data_of_a_deleted_namespace_holds_up_neither_its_clean_up_nor_a_new_one_of_its_name(world):
    secrets = after_deletion(world)
    world.add_namespace("gone")
    world.handle("gone:mutex/sound").define()
    world.redis.set(keys_of(ref("gone:mutex/m")).meta, "not a hash")
    await clean_up(world, secrets)
    secrets._repair.assert_any_await("gone", "")
    assert secrets._clear.await_count == 1
    assert [name for _, name in world.k.in_namespace("gone").objects()] == ["m"]


async def test_a_marker_that_cannot_be_written_is_retried_with_backoff(world):
    await Replica(world).lead()
    world.redis.delete(*world.redis.keys("konductor:{etl}:*"))
    attempts = []

    def refuse_marker(flow):
        if flow.__name__ == "mark":
            attempts.append(world.now)
            raise Unavailable("Redis is full")

    world.store.before_flow = refuse_marker
    for number in range(10):
        world.add_resource(f"mutex/m{number}", {})
    await world.wait(120)
    assert 0 < len(attempts) < 200


async def test_the_user_of_a_deleted_namespace_on_a_returned_server_is_found_although_one_call_fails(world):
    secrets = after_deletion(world)
    secrets._users.outdated.side_effect = [(set(), {"old"}), (set(), set())]
    secrets._users.name_of.side_effect = [Unavailable("Redis is away"), "konductor-old"]
    await secrets._repair_users()
    await secrets._repair_users()
    assert "old" in secrets._queue
