"""Two scripts of one default holder never have its lease together, in whichever order their calls arrive."""

import random

import pytest

from konductor_core.flows.acquisition import binding, permits
from konductor_core.flows.acquisition.requests import AcquireReply, AcquireRequest
from konductor_core.storage.reply_codes import Code
from konductor_core.values.members import member_name
from konductor_core.values.process import Owner
from tests.lua.bench import Request

POD = Owner("web-0", "uid-1", "node", installation="ours")


class Script:
    """One `koncli semaphore acquire`. It judges the other scripts by the set `running`."""

    def __init__(self, bench, number, running):
        self.bench, self.running = bench, running
        self.spec = AcquireRequest(
            (bench.keys(),), (1,), "web-0", POD, client=f"script-{number}.7-7-7.app:1", sharing=self
        )
        self.request = Request(bench, self.spec)
        running.add(self.spec.member)

    def gives_way(self, client):
        return client not in self.running

    def call(self):
        """Make one call, and return its code, or `refused` if the reply names a running script."""
        words = self.bench.run(self.spec.call("wait"))
        if words[0] == Code.HELD:
            clients = AcquireReply.parse(words).clients
            if self.running & set(clients.split("\n")):
                self.request.cancel()
                return "refused"
            self.spec.succeed(clients)
        return words[0]

    def release(self, named):
        """Make one call to release for the scripts in `named`. Return its code, and the scripts that it names."""
        call = permits.release_call(self.bench.keys(), "web-0")
        call.args += ("", "own", "", "", member_name(POD), named)
        code, _, *keepers = self.bench.run(call)
        return code, *keepers

    def bind(self):
        return self.bench.k.driver.run(binding.bind(self.spec.objects, "web-0", POD, 1, member=self.spec.member))


def test_a_script_that_has_judged_its_predecessor_is_refused_if_a_third_came_between(bench):
    bench.semaphore(5)
    running = set()
    first, second, third = (Script(bench, number, running) for number in range(3))
    assert first.call() == Code.GRANTED
    running.remove(first.spec.member)
    assert [second.call(), third.call(), third.call()] == [Code.HELD, Code.HELD, Code.GRANTED]
    assert second.call() == "refused"
    assert third.call() == Code.GRANTED  # as after a lost reply


def test_a_release_that_has_judged_one_script_spares_another_that_came_between(bench):
    semaphore = bench.semaphore(1)
    first, second, trap = (Script(bench, number, set()) for number in range(3))
    assert first.call() == Code.GRANTED
    assert trap.release("") == (Code.HELD, first.spec.member)
    assert [second.call(), second.call()] == [Code.HELD, Code.GRANTED]
    assert trap.release(first.spec.member) == (Code.HELD, second.spec.member)
    assert (trap.release(second.spec.member), semaphore.status().in_use) == ((Code.RELEASED,), 0)


def test_the_ended_scripts_of_a_shared_lease_do_not_pile_up(bench):
    semaphore = bench.semaphore(1)
    assert Request(bench, AcquireRequest((bench.keys(),), (1,), "web-0", POD)).attempt().granted
    for number in range(3):
        script = Script(bench, number, set())
        assert Code.GRANTED in {script.call(), script.call()}
        assert script.bind()
    assert [user.client for user in semaphore.status().holders[0].users if user.client] == ["script-2.7-7-7.app:1"]


@pytest.mark.parametrize("seed", range(20))
def test_no_order_of_calls_lets_two_scripts_work_together(seed, bench):
    chance = random.Random(seed)
    semaphore = bench.semaphore(1)
    semaphore.acquire(holder="other", renew=False)
    running, asking, working, grants = set(), [], [], 0
    for step in range(120):
        action = chance.choice(["ask", "call", "call", "call", "call", "end", "unlock", "pod"])
        if step == 20:
            semaphore.release("other")
        elif action == "ask":
            asking.append(Script(bench, step, running))
        elif action == "call" and asking:
            script = chance.choice(asking)
            code = script.call()
            if code in {Code.GRANTED, "refused"}:
                asking.remove(script)
            if code == Code.GRANTED:
                assert (working, bool(script.bind())) == ([], True)
                working.append(script)
                grants += 1
        elif action == "pod" and step > 20:  # koncli as a container's own command, or an annotation
            own_command = Request(bench, AcquireRequest((bench.keys(),), (1,), "web-0", POD))
            own_command.attempt()
        elif action in {"end", "unlock"} and working:
            running.remove(working.pop().spec.member)
            if action == "unlock":
                semaphore.release("web-0")
        assert all(
            script.spec.client in [user.client for user in semaphore.status().holders[0].users] for script in working
        )
    assert grants
