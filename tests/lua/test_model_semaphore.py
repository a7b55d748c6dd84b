"""Semaphores match the model under any sequence of operations."""

from typing import TYPE_CHECKING

import pytest

from tests.lua.machine import profile, try_out
from tests.lua.machine_semaphore import (
    SemaphoreMachine,
)

if TYPE_CHECKING:
    from tests.support.servers import Server


def test_a_semaphore_on_fakeredis_does_what_the_model_does() -> None:
    try_out(lambda: SemaphoreMachine(None), profile(30, 1_000, 25))


@pytest.mark.extended
def test_a_semaphore_on_a_real_server_does_what_the_model_does(server: Server) -> None:
    try_out(lambda: SemaphoreMachine(server), profile(75, 5_000, 25))
