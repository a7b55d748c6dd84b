"""The cluster that used a Redis under any release keeps that Redis, and its namespaces keep their logins."""

import pytest

from konductor_core.values.identity import Kind
from tests.controller.installation.clusters import refusal
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, secret
from tests.releases.choosing import stored_by_controller_of
from tools.releases import FIFTH, releases, since

pytestmark = pytest.mark.extended


def is_marked(server):
    with server.client(decode_responses=True) as admin:
        return any("konductor-etl " in rule and "made-by" in rule for rule in admin.acl_list())


@stored_by_controller_of(releases())
async def test_only_the_cluster_of_the_release_claims_its_redis(release, past, fresh_server, tmp_path, monkeypatch):
    server = fresh_server()
    has_claimed = release in since(FIFTH)
    async with Stage(server.url) as blue, Stage(server.url) as green:
        await blue.api.apply(Kind.MUTEX, "m", {})
        monkeypatch.setenv("PYTHONPATH", past)
        async with process(blue, tmp_path) as controller:
            await eventually(lambda: secret(blue), "the namespace is connected", 60)
            await blue.konductor.once("o").define()
            await eventually(lambda: blue.api.status(Kind.ONCE, "o"), "it works")
            url = secret(blue)["redis-url"]
            controller.process.terminate()
            await controller.ended()
        assert is_marked(server) == has_claimed
        async with green.controller() as stranger:
            await refusal(green, stranger, blue.installation if has_claimed else "earlier release")
        async with blue.controller() as upgraded:
            await eventually(lambda: "etl" in upgraded.connection_secrets._logins, "it has written the user")
            assert is_marked(server)
            assert await connected(blue) == url
