"""Two clusters with one Redis."""

from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.installation.takeover import take_over
from konductor_core.values.identity import Kind
from tests.controller.stage import eventually
from tests.controller.tenants.namespaces import connected


async def refusal(stage, controller, reason):
    """Wait until a controller is unready for this reason. During a takeover it gives another one first."""
    await eventually(lambda: reason in controller.ownership.refusal, f"it refuses Redis: {reason}")
    status, text = await stage.get(controller, "/readyz")
    assert status == 503
    assert reason in text
    await eventually(lambda: not controller.leader.leads, "it does not lead")


async def taken_over(stage, **settings):
    settings = stage.settings(**settings)
    async with (
        RedisStore(settings.redis) as store,
        RedisUserManager(settings.redis, lambda: stage.installation) as users,
    ):
        return await take_over(stage.installation, store, users, settings)


def contents(server):
    """Return all keys with their values, all users, and the names of the functions."""
    with server.client() as admin:
        data = {key: admin.dump(key) for key in admin.scan_iter()}
        return data, sorted(admin.acl_list()), str(admin.function_list())


async def in_use(stage):
    await stage.api.apply(Kind.MUTEX, "m", {})
    await stage.shown("m", Kind.MUTEX, phase="Unlocked")
    await connected(stage)
