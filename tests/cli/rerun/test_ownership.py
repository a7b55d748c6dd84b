"""What passes from a failed Job to the new one."""

import pytest

from koncli.rerun.ownership import Dependent, Owned, dependents_of, with_job, without_owners

FLAGS = {"controller": True, "blockOwnerDeletion": True}
NEW = {"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "new"}


@pytest.mark.parametrize(
    "resource, owners, flags",
    [
        ("configmap", [{"uid": "job"}], {}),
        ("service", [{"uid": "other"}, {"uid": "job", **FLAGS}], FLAGS),
        ("persistentvolumeclaim", [{"uid": "pod", **FLAGS}], {}),
        ("pod", [{"uid": "job"}], {}),
        ("pod", [{"uid": "pod", **FLAGS}], {}),
        ("pod", [{"uid": "job", **FLAGS}], None),
        ("configmap", [{"uid": "other"}], None),
    ],
)
def test_all_that_a_job_and_its_pods_own_is_a_dependent_except_those_pods(resource, owners, flags):
    expected = [] if flags is None else [Dependent(resource, "x", "u", flags)]
    assert dependents_of("job", {"pod"}, [Owned(resource, "x", "u", owners)]) == expected


@pytest.mark.parametrize(
    "owners, expected",
    [
        ([], [NEW | FLAGS]),
        ([NEW | FLAGS], [NEW | FLAGS]),
        ([{"uid": "other"}], [{"uid": "other"}, NEW | FLAGS]),
        ([{"uid": "other", **FLAGS}], [{"uid": "other", **FLAGS}, NEW | {"blockOwnerDeletion": True}]),
    ],
)
def test_a_dependent_gets_the_new_job_once_and_keeps_its_other_owners(owners, expected):
    assert with_job(owners, Dependent("configmap", "x", "u", FLAGS), "j", "new") == expected


def test_a_dependent_of_another_controller_gets_the_job_as_a_plain_owner():
    assert with_job([{"uid": "other", **FLAGS}], Dependent("secret", "x", "u", {}), "j", "new")[1] == NEW


def test_only_the_named_owners_are_removed():
    assert without_owners([{"uid": "a"}, {"uid": "b"}], {"a", "c"}) == [{"uid": "b"}]
