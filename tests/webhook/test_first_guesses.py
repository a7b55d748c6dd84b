"""What kubectl shows of the things that a new user is likely to write, for pod templates and for pods."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.pods.annotations import ACQUIRES, ARRIVES, WAITS
from tests.webhook.cluster import api_with, warnings, webhook
from tests.webhook.pods import pod
from tests.webhook.serving import review

if TYPE_CHECKING:
    from tests.webhook.api import Api

pytestmark = pytest.mark.server

SPECS = {"semaphore": {"permits": 2}, "barrier": {"expected": 1}}


async def of_pod(api: Api, annotations: dict[str, str], **metadata: object) -> list[str]:
    sent = pod(annotations)
    sent["metadata"] |= metadata
    async with webhook(api) as served:
        response = await served.ask("/mutate", review(sent))
    assert response["allowed"]
    assert response["patch"]
    return list(response.get("warnings", []))


async def of_both(objects: dict[str, dict[str, object]], annotations: dict[str, str]) -> list[str]:
    """Return the warnings about a pod, after a check that a Job gets the same."""
    said = await of_pod(api_with(**objects), annotations)
    assert await warnings(api_with(**objects), annotations) == said
    return said


@pytest.mark.parametrize("kind", ["semaphore", "mutex", "rwmutex", "lease"])
@pytest.mark.parametrize("spec", [{}, {"maxBypass": "1m"}])
async def test_a_priority_is_warned_of_the_default_max_bypass(kind, spec):
    objects = {f"{kind}_db": SPECS.get(kind, {}) | spec}
    assert await of_both(objects, {f"acquire-{kind}": "db", "priority": "1000", "sidecar": "false"}) == [
        (
            f"konductor: priority 1000 does not overtake pods that have waited over 1m for {kind}/db, whose maxBypass "
            "is the default: set maxBypass: forever on it, or a longer limit such as 12h, before pods queue"
        )
    ]


@pytest.mark.parametrize("priority, limit", [("1000", "forever"), ("1000", "12h"), ("0", "1m"), ("-1", "1m")])
async def test_no_warning_without_a_raised_priority_or_with_a_chosen_max_bypass(priority, limit):
    assert await of_both({"mutex_db": {"maxBypass": limit}}, {"acquire-mutex": "db", "priority": priority}) == []


async def test_a_priority_is_warned_once_of_each_lock_and_not_of_a_once():
    objects = {"mutex_a": {"keyed": True}, "mutex_b": {}, "once_c": {}}
    first, second = await of_both(objects, {"acquire-mutex": "a/x, a/y, b", "wait-once": "c", "priority": "1"})
    assert " mutex/a," in first
    assert " mutex/b," in second


async def test_a_pod_of_a_controller_gets_no_warning_because_no_user_would_see_it():
    owners = [{"kind": "ReplicaSet", "name": "web", "uid": "1", "controller": True}]
    assert await of_pod(api_with(mutex_db={}), {"acquire-mutex": "db", "priority": "1"}, ownerReferences=owners) == []


async def test_a_pod_may_come_before_its_lock():
    assert await of_pod(api_with(), {"acquire-mutex": "db", "priority": "1"}) == []


@pytest.mark.parametrize("kind, annotation", [*WAITS.items(), *ACQUIRES.items(), *ARRIVES.items()])
async def test_a_kind_before_the_name_is_to_be_left_out(kind, annotation):
    objects = {f"{kind.key}_warehouse": SPECS.get(kind.key, {})}
    assert await of_both(objects, {annotation.word: f"{kind.key}/warehouse"}) == [
        (
            f"konductor: write warehouse in place of {kind.key}/warehouse, which is read as a key of a {kind.key} "
            f"named {kind.key}"
        )
    ]


async def test_each_name_of_a_list_is_corrected_with_any_spelling_of_the_kind():
    said = await of_both({}, {"acquire-semaphore": "sem/a=2, sem/b/acme, semaphores/c, semaphore.konductor.io/d"})
    assert [warning.split()[2] for warning in said] == ["a", "b", "c", "d"]


async def test_a_keyed_resource_may_be_named_like_its_kind():
    assert await of_both({"mutex_mutex": {"keyed": True}}, {"acquire-mutex": "mutex/warehouse"}) == []


@pytest.mark.parametrize("entry", ["lease/warehouse", "mutex/No%20Name", "mutex"])
async def test_other_names_that_do_not_exist_keep_their_warning(entry):
    (warning,) = await warnings(api_with(), {"acquire-mutex": entry})
    assert "does not exist yet" in warning
