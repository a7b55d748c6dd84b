"""A key does not expire while pods that name it run."""

import pytest

from konductor_core.controller.pods.holding import named_keys
from konductor_core.rules.lifecycle.pods import Pod
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.pods.gated import annotated
from tests.controller.stage import Stage, eventually


@pytest.mark.parametrize(
    "annotations, keys",
    [
        ({"wait-gate": "g, h/own", "run": "v1"}, {"gate/g/v1", "gate/h/own"}),
        ({"wait-once": "o/a", "wait-waitgroup": "w/a", "wait-barrier": "b"}, {"once/o/a", "waitgroup/w/a"}),
        ({"wait-for": "barrier/b, job/j, mutex/m, other/gate/g/a", "run": "v1"}, {"barrier/b/v1", "other/gate/g/a"}),
        (
            {"acquire-mutex": "m/a", "hold-until": "barrier/b/a", "arrive-barrier": "c/a"},
            {"barrier/b/a", "barrier/c/a"},
        ),
    ],
)
def test_a_pod_names_keys_until_it_ends(annotations, keys):
    metadata = {"name": "p", "namespace": "etl", "uid": "u", **annotated(annotations)}
    running, ended = (Pod.of({"metadata": metadata, "status": {"phase": phase}}) for phase in ("Running", "Failed"))
    assert {key.relative_to("etl") for key in named_keys.keys_named_by(running)} == keys
    assert not named_keys.keys_named_by(ended)


async def test_a_key_is_renewed_while_one_of_its_pods_runs_but_not_for_strangers(any_server, monkeypatch):
    monkeypatch.setattr(named_keys, "RENEWALS_PER_KEY_TTL", 600)
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        for name in ("a", "b"):
            await pods.new(stage, name, metadata=annotated({"wait-gate": "g", "run": "v1"}))
        await pods.new(stage, "stranger", namespace="kube-system", metadata=annotated({"wait-for": "etl/gate/g/v0"}))
        await stage.konductor.gate("g").define([], keyed=True, key_ttl="1m")
        for key in ("v0", "v1"):
            await stage.konductor.gate("g", key=key).open()
        await pods.delete(stage, "a")
        with any_server.client() as admin:
            named, other = (ObjectKeys("etl", Kind.GATE, "g", key).meta for key in ("v1", "v0"))
            admin.persist(other)
            for _ in range(3):
                admin.persist(named)
                await eventually(lambda: admin.pttl(named) > 0, "the key is renewed")
            assert admin.pttl(other) == -1
        await pods.end(stage, "b")
        await eventually(lambda: [key.key for key in controller.pods.named_keys._pods] == ["v0"], "the renewals end")
