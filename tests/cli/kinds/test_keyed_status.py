"""`status` and `get` of a keyed object that is named without a key."""

import pytest
import yaml

from konductor_core.models import SPECS
from konductor_core.values.identity import Kind
from tests.cli.kinds.keyed import handle, keyed

OF_THE_OBJECT = ("name", "labels", "owner", "epoch", "createdAt")


@pytest.mark.parametrize("kind", Kind)
def test_every_format_has_the_state_of_the_key_that_the_table_shows(cli, kind):
    keyed(cli, kind, "old", "new")
    whole, key = handle(cli, kind).status().to_dict(), handle(cli, kind, "new").status().to_dict()
    assert whole["phase"] != key["phase"]
    assert cli.ok("get", kind.key, "x").out.splitlines()[1].split()[0] == "x/new"

    page = [line.split() for line in cli.ok("status", kind.key, "x").out.splitlines()]
    assert page[:2] == [[f"{kind}:", "etl/x"], ["Key:", "new"]]
    assert page[2][1].rstrip(",") == key["phase"]
    for form in ("json", "yaml"):
        flat = yaml.safe_load(cli.ok(kind.key, "status", "x", "-o", form).out)
        assert flat.keys() >= whole.keys()
        assert flat == key | {name: whole[name] for name in OF_THE_OBJECT} | {"observedAt": flat["observedAt"]}
        manifest = yaml.safe_load(cli.ok("get", kind.key, "x", "-o", form).out)
        (item,) = yaml.safe_load(cli.ok("get", "-o", form).out)["items"]
        for document in (manifest, item):
            assert document["metadata"] == {"name": "x", "namespace": "etl", "labels": {"stage": "load"}}
            assert document["spec"] == handle(cli, kind).status().spec.to_dict()
            for name in ("key", "phase", "epoch", "createdAt"):
                assert document["status"][name] == flat[name]
    assert cli.ok("get", "-o", "name").out == cli.ok("status", kind.key, "x", "-o", "name").out == f"{kind.key}/x\n"


@pytest.mark.parametrize("kind", Kind)
def test_an_object_without_keys_shows_its_own_state(cli, kind):
    keyed(cli, kind)
    flat = cli.ok("status", kind.key, "x", "-o", "json").json
    assert flat == handle(cli, kind).status().to_dict() | {"observedAt": flat["observedAt"]}
    assert "Key:" not in cli.ok("status", kind.key, "x").out


def test_a_key_with_an_override_has_all_its_holders_and_the_spec_stays_that_of_the_object(cli):
    spec = {"keyed": True, "permits": 1, "overrides": [{"key": "big", "permits": 4}]}
    handle(cli, Kind.SEMAPHORE).define_spec(SPECS[Kind.SEMAPHORE].from_dict(spec))
    for holder in "abc":
        handle(cli, Kind.SEMAPHORE, "big").acquire(holder=holder)
    flat = cli.ok("status", "semaphore/x", "-o", "json").json
    assert [flat[name] for name in ("phase", "inUse", "available", "permits")] == ["Ready", 3, 1, 1]
    assert (flat["overrides"], len(flat["holders"])) == (spec["overrides"], 3)
    page = cli.ok("status", "semaphore/x").out
    assert "4, 3 in use, 1 available" in page
    assert "Overrides:" in page
    manifest = cli.ok("get", "semaphore/x", "-o", "yaml").out
    assert cli.ok("apply", "-f", "-", stdin=manifest).out == "semaphore/x unchanged\n"


def test_a_pause_of_the_object_is_still_shown(cli):
    keyed(cli, Kind.MUTEX, "orders")
    handle(cli, Kind.MUTEX).pause("1h", "maintenance")
    assert "All keys paused:" in cli.ok("status", "mutex/x").out
    assert cli.ok("status", "mutex/x", "-o", "json").json["pauses"][0]["reason"] == "maintenance"
