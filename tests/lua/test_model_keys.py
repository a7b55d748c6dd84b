"""A key of a keyed semaphore does what the model of a semaphore does, which begins with the first use of the key."""

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis.stateful import rule

from konductor_core.errors import NotFound
from konductor_core.models import SemaphoreSpec
from tests.lua.audit import assert_only_passing_keys
from tests.lua.machine import profile, try_out
from tests.lua.machine_semaphore import SPECS, SemaphoreMachine
from tests.lua.model_semaphore import SemaphoreModel, Wish

if TYPE_CHECKING:
    from tests.support.servers import Server

DAY = 24 * 3_600_000


@dataclass
class KeyModel(SemaphoreModel):
    """A key, and the spec of its object: None while that is absent."""

    spec: tuple[int, int, str, int] | None = None

    def acquire(self, ask: Wish, *, wait: bool) -> str:
        if self.spec and self.permits is None:
            super().define(*self.spec)
        return super().acquire(ask, wait=wait)

    def define(self, *spec: Any) -> str:
        before, self.spec = self.spec, spec
        if self.permits is not None:
            super().define(*spec)
        return "created" if before is None else "unchanged" if before == spec else "updated"

    def delete_object(self) -> bool:
        """Delete the keyed object. Who waits for the key is not told, and goes on waiting."""
        existed, self.spec = self.spec is not None, None
        self.permits = None
        self.leases.clear()
        self.ended.clear()
        return existed


class KeyMachine(SemaphoreMachine):
    """One key of a keyed semaphore. The object changes and ends without a word to the key."""

    name = "x/new"
    model: KeyModel

    def __init__(self, server: Server | None) -> None:
        super().__init__(server)
        self.model = KeyModel(gone=self.bench.killed)
        self.parent = self.bench.k.semaphore("x")

    @rule(spec=SPECS)
    def define(self, spec: Any) -> None:
        given = SemaphoreSpec(*spec, keyed=True, key_ttl_ms=DAY)
        self.compare(lambda: self.then_read(self.parent.define_spec(given).action), lambda: self.model.define(*spec))

    def then_read(self, answer: Any) -> Any:
        """Read the key, which notices what has become of its object. Return the answer."""
        with suppress(NotFound):
            self.sem.status()
        return answer

    @rule()
    def delete(self) -> None:
        self.compare(self.sem.delete, self.model.delete)

    @rule()
    def delete_the_object(self) -> None:
        """The next use of the key notices."""
        self.compare(self.parent.delete, self.model.delete_object)

    def teardown(self) -> None:
        self.delete_the_object()
        self.then_read(None)
        if self.in_time:
            assert_only_passing_keys(self.bench.client)
        super().teardown()


@pytest.mark.extended
def test_a_key_on_fakeredis_does_what_the_model_does() -> None:
    try_out(lambda: KeyMachine(None), profile(20, 1_000, 25))


@pytest.mark.extended
def test_a_key_on_a_real_server_does_what_the_model_does(server: Server) -> None:
    try_out(lambda: KeyMachine(server), profile(30, 3_000, 25))
