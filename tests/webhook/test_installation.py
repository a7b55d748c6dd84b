"""The webhook marks each pod with the ID of its cluster."""

import pytest

from konductor_core.kube_client import ApiUnavailable
from konductor_core.values.process import INSTALLATION, owner
from tests.webhook.pods import pod
from tests.webhook.serving import applied, review, serving


async def admitted(served, given):
    return applied(given, await served.ask("/mutate", review(given)))


def marks(found):
    containers = [*found["spec"].get("initContainers", ()), *found["spec"]["containers"]]
    return {
        owner({each["name"]: each.get("value", "") for each in c["env"] if each["name"] == INSTALLATION}).installation
        for c in containers
    }


def cluster(*answers):
    """Return a lookup of namespaces with these answers for kube-system, and no further one."""
    left = list(answers)

    async def namespace(name):
        if name != "kube-system":
            return {"metadata": {"name": name}}
        if isinstance(answer := left.pop(0), Exception):
            raise answer
        return {"metadata": {"uid": answer}}

    return namespace


@pytest.mark.parametrize("annotations", [{}, {"acquire-mutex": "m"}])
@pytest.mark.server
async def test_all_containers_get_the_id_which_is_read_until_it_is_known(annotations):
    async with serving() as served:
        served.server.namespaces = cluster(ApiUnavailable("away"), "blue")
        assert [marks(await admitted(served, pod(annotations))) for _ in range(3)] == [{""}, {"blue"}, {"blue"}]


@pytest.mark.server
async def test_a_pod_from_the_backup_of_another_cluster_gets_the_id_of_this_one():
    async with serving() as blue, serving() as green:
        blue.server.namespaces, green.server.namespaces = cluster("blue"), cluster("green")
        saved = await admitted(blue, pod({"acquire-mutex": "m"}))
        assert marks(await admitted(green, saved)) == {"green"}
