"""What `koncli explain` advises for the things that a new user is likely to write."""

import pytest

from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.scenes import Awaited, NamespaceSnapshot
from konductor_core.models import MutexSpec
from konductor_core.values.identity import Kind, ObjectRef
from tests.support.scenes import NOW, listener, permits, waiter


def remedies_for(ref, *statuses):
    """Return the remedies for the pod `load`, which waits for a resource that does not exist."""
    if Kind(ref.kind).opens:
        awaited = Awaited(NOW, listeners={ref: (listener("load", "load"),)})
    else:
        awaited = Awaited(NOW, waiters={ref: (waiter("load", pod="load"),)})
    (cause,) = overview(NamespaceSnapshot("etl", statuses, awaited)).causes
    return cause.remedies


@pytest.mark.parametrize("kind", Kind)
@pytest.mark.parametrize("key", ["warehouse", "warehouse/acme"])
def test_a_kind_before_the_name_is_to_be_left_out(kind, key):
    correction, creation = remedies_for(ObjectRef(kind, "etl", kind.key, key))
    assert correction.text.startswith(f"write warehouse in place of {kind.key}/warehouse, ")
    assert correction.text.endswith("replace the waiting pods or their Job")
    assert (creation.text, creation.command) == (f"apply the manifest of {kind.key}/warehouse too", "")


def test_nothing_is_to_be_created_if_the_resource_behind_the_kind_exists():
    ref = ObjectRef(Kind.SEMAPHORE, "etl", "semaphore", "warehouse")
    (remedy,) = remedies_for(ref, permits(Kind.SEMAPHORE, "warehouse"))
    assert remedy.text.startswith("write warehouse ")
    assert not remedy.command


@pytest.mark.parametrize("keyed", [True, False])
def test_a_resource_may_be_named_like_its_kind(keyed):
    ref = ObjectRef(Kind.MUTEX, "etl", "mutex", "warehouse")
    remedies = remedies_for(ref, permits(Kind.MUTEX, "mutex", spec=MutexSpec(keyed=keyed)))
    assert not [remedy for remedy in remedies if "in place of" in remedy.text]
