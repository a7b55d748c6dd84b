"""`koncli check` finds Gates that wait for each other, in whichever form their conditions are written."""

import pytest

from tests.core.check.manifests import checked, job

BY_KIND = {"apiVersion": "konductor.io/v1", "kind": "Gate"}
BY_TYPE = {"type": "Gate"}
REMEDY = "none of them could open; take out one of these conditions"


def gate(name, target, form, **fields):
    spec = {"conditions": [{"name": target, **form, **fields}]}
    return {**BY_KIND, "metadata": {"name": name}, "spec": spec}


@pytest.mark.parametrize("form", [BY_KIND, BY_TYPE])
@pytest.mark.parametrize("waiters", [[], [job("app", {"wait-gate": "outside"})], [job("app", {"wait-for": "gate/b"})]])
def test_a_cycle_is_one_finding_and_no_warning(form, waiters):
    report = checked(gate("a", "b", BY_KIND), gate("b", "a", form), gate("outside", "a", BY_KIND), *waiters)
    assert [str(finding) for finding in report.findings] == [
        f"all.yaml:2: never: a cluster refuses gate/b: gate/b waits for gate/a, which waits for gate/b: {REMEDY}"
    ]
    assert report.warnings == ()


def test_a_gate_may_name_itself_with_the_namespace_that_the_caller_gives():
    (finding,) = checked(gate("a", "a", BY_KIND, namespace="etl"), namespace="etl").findings
    assert finding.text == f"a cluster refuses gate/a: gate/a waits for gate/a: {REMEDY}"


def test_a_key_does_not_hide_a_cycle():
    gates = gate("a", "b", BY_KIND, key="eu"), gate("b", "a", BY_KIND, key="us")
    for keyed in gates:
        keyed["spec"]["keyed"] = True
    assert [finding.text for finding in checked(*gates).findings if REMEDY in finding.text] == [
        f"a cluster refuses gate/b: gate/b waits for gate/a, which waits for gate/b: {REMEDY}"
    ]


@pytest.mark.parametrize("form", [BY_KIND | {"condition": "Failed"}, BY_TYPE | {"state": "Failed"}])
def test_a_gate_that_waits_for_the_failure_of_another_is_in_no_cycle(form):
    report = checked(gate("a", "b", form), gate("b", "a", BY_TYPE))
    assert REMEDY not in str(report)


def test_a_cycle_is_refused_even_if_a_pod_would_open_one_of_its_gates():
    report = checked(gate("a", "b", BY_KIND), gate("b", "a", BY_KIND), job("opener", {}, "koncli gate open a"))
    (finding,) = report.findings
    assert finding.text.startswith("a cluster refuses gate/b: gate/b waits for gate/a")
