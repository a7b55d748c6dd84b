"""The limits, paused slots, records of holds and competitors, histories and origins of pods open whole."""

import json

import pytest

from konductor_core import Kind, LeaseLost
from konductor_core.conditions.evaluate import judge
from konductor_core.flows import holds
from konductor_core.flows.opening import gates
from konductor_core.flows.reading import origins
from konductor_core.storage import keys
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tests.releases.choosing import stored_by, stored_by_controller_of
from tests.releases.comparing import lost
from tests.releases.programs import RUN, k, koncli, new_pod, old
from tests.support.servers import until
from tools.releases import FIFTH, SIXTH, since

__all__ = ["k", "old"]

pytestmark = pytest.mark.extended

DEPLOY = "k.as_pod(is_hold=True, role=import_module('konductor_core.values.members').PodRole('deploy', run='v1'))"


def status_in(old, handle):
    return json.loads(old(f"import_module('json').dumps({handle}.status().to_dict())"))


@stored_by(since(FIFTH))
def test_a_limit_and_paused_slots_stay_in_force(old, k):
    old("(dbs := k.semaphore('dbs')).define(slots=['a', 'b', 'c', 'd'], max_hold='1h')")
    old("dbs.pause(slot='a,c', reason='broken'), dbs.acquire(ttl='2h')")
    then = status_in(old, "dbs")
    assert (len(then["pausedSlots"]), "dueAt" in then["holders"][0]) == (2, True)
    assert list(lost(then, k.semaphore("dbs").status().to_dict())) == []
    assert k.semaphore("dbs").acquire(timeout=0).slots == ("d",)


@stored_by(since(FIFTH))
def test_a_run_that_another_holder_has_overtaken_does_not_continue(old, k):
    old("mutex.define(on_conflict='Skip')")
    old(f"{DEPLOY}.mutex('m').lock(holder={RUN!r}).release()")
    old(f"k.driver.run((holds := import_module({holds.__name__!r})).list_holds('etl', known := {{}}))")
    old(f"k.driver.run(holds.renew(known[{RUN!r}])), k.driver.run(holds.conclude(known[{RUN!r}], 'Failed'))")
    old("mutex.lock(holder='v2').release()")
    then = status_in(old, "mutex")
    assert ([hold["holder"] for hold in then["holds"]], [work["name"] for work in then["competitors"]]) == (
        [RUN],
        [RUN],
    )
    assert list(lost(then, k.mutex("m").status().to_dict())) == []
    with pytest.raises(LeaseLost, match="mutex/m went to v2"):
        new_pod(k)


@stored_by(since(FIFTH))
def test_the_history_of_keys_has_the_same_leases(old, past, server, tmp_path):
    old("mutex.define(keyed=True)")
    for key in ("orders", "users"):
        old(f"k.mutex('m', key={key!r}).lock().release()")
    histories = []
    for path in (past, ""):
        with koncli(server.url, path, tmp_path) as cli:
            histories.append(json.loads(cli.start("history", "mutex/m", "-o", "json").end().out)["leases"])
    assert len(histories[0]) == 2
    assert list(lost(*histories)) == []


def rewrite_a_failed_gate(old, k):
    old("(gate := k.gate('g')).define(['job/a'], '1ms')")
    until(lambda: status_in(old, "gate")["phase"] == "Failed", "it times out")
    k.gate("g").define(["job/a=Complete"], "1h")
    status = k.gate("g").status()
    k.driver.run(gates.recheck(k.gate("g")._keys, status, judge(status.spec, "etl", {}).checks))


@stored_by(since(FIFTH))
def test_a_verdict_outlasts_the_upgrade(old, k):
    rewrite_a_failed_gate(old, k)
    assert k.gate("g").status().present_checks
    assert k.gate("g").status().phase == "Failed"


def test_the_previous_client_reads_a_changed_gate(old, k):
    rewrite_a_failed_gate(old, k)
    assert status_in(old, "gate")["phase"] == "Failed"
    k.gate("g").define(["job/b"], "1h")
    assert status_in(old, "gate")["phase"] == "Waiting"


@stored_by_controller_of(since(SIXTH))
async def test_what_the_controller_of_the_release_has_noted_of_a_pod_is_read(past, any_server, tmp_path, monkeypatch):
    def stored():
        with any_server.client() as admin:
            origin = json.loads(admin.hget(keys.origins("etl"), "load") or "{}")
        return origin if origin.get("result", {}).get("state") else None

    async with Stage(any_server.url) as stage:
        monkeypatch.setenv("PYTHONPATH", past)
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 2})
        async with process(stage, tmp_path):
            annotations = {"konductor.io/arrive-barrier": "b", "konductor.io/wait-gate": "g", "konductor.io/run": "v1"}
            await pods.new(stage, "load", metadata={"annotations": annotations})
            exited = {"name": "app", "state": {"terminated": {"exitCode": 3}}}
            await stage.api.change(PODS, "load", "etl", status={"phase": "Failed", "containerStatuses": [exited]})
            await eventually(stored, "the end of the pod is noted", 60)
        origin = (await stage.konductor.driver.run(origins.read("etl")))["load"]
    assert list(lost(stored(), json.loads(origins._encode(origin)))) == []
