"""A namespace's own Redis user can tell whether a controller leads."""

from konductor_core import AsyncKonductor
from tests.controller.installation.clusters import in_use
from tests.controller.stage import Stage
from tests.controller.tenants.namespaces import connected


async def test_explain_says_when_the_controller_has_stopped(fresh_server):
    async def causes(url):
        async with AsyncKonductor(url, namespace="etl") as team:
            return [cause.type for cause in (await team.stuck()).causes]

    async with Stage(fresh_server().url) as stage:
        async with stage.controller():
            await in_use(stage)
            url = await connected(stage)
            assert await causes(url) == []
        assert await causes(url) == ["controller"]
