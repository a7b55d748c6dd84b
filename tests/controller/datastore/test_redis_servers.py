"""Commands on all servers."""

import pytest

from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.errors import KonductorError
from konductor_core.settings.config import Settings


async def test_a_command_that_the_master_refuses_is_an_error(any_server):
    async with RedisUserManager(Settings.load({"redis_url": any_server.url})) as users:
        with pytest.raises(KonductorError, match="wrong number of arguments"):
            await users._run("ACL", "GETUSER")
