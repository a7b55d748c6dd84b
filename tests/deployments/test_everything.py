"""Everything works on every deployment, from threads and tasks; `make test-deployments` runs all suites there."""

from typing import TYPE_CHECKING, Any

import pytest

from tests.deployments.tour import tour, tour_async
from tests.support.tiers import SERVERS
from tests.support.topologies import DEPLOYMENTS

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.support.servers import Kind

pytestmark = [pytest.mark.connections, pytest.mark.server]


@pytest.mark.smoke
@pytest.mark.extended(after=1)
@pytest.mark.parametrize("kind", SERVERS)
@pytest.mark.parametrize("name", DEPLOYMENTS)
def test_every_verb_works(name: str, kind: Kind, made: Callable[..., Any]) -> None:
    deployment = made(DEPLOYMENTS[name], kind)
    tour(deployment.url)
    tour_async(deployment.url)
