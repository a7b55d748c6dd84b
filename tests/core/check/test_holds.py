"""`koncli check` finds holds that only their timeout ends, lose time in the queue, or block their own pods."""

import json

import pytest

from koncli.commands.check import examine
from konductor_core.check.documents import split_documents
from tests.core.check.manifests import PIPELINES, job

OBJECTS = (PIPELINES / "staging-releases/objects.yaml").read_text().replace("expected: 2", "expected: 1")
HOLD = {"acquire-mutex": "staging", "hold-until": "barrier/tested"}


def checked(*jobs, objects=OBJECTS):
    report = examine(split_documents("\n---\n".join([objects, *map(json.dumps, jobs)]), "all.yaml"))
    return "\n".join(map(str, (*report.findings, *report.warnings)))


DEPLOY = job("deploy", {**HOLD, "arrive-barrier": "deployed"})
TEST = job("test", {**HOLD, "wait-barrier": "deployed", "arrive-barrier": "tested"})


def test_a_hold_needs_arrivals_at_its_barrier():
    assert "perhaps never: job/deploy holds until barrier/tested/v1, and none of these" in checked(DEPLOY)
    assert checked(DEPLOY, job("test", HOLD, "work --barrier tested")) == ""


def test_the_timeout_of_a_barrier_without_keys_runs_in_the_queue():
    objects = OBJECTS.replace("  keyed: true\n  timeout", "  timeout")
    assert "warning: the timeout of barrier/tested begins at its creation" in checked(DEPLOY, TEST, objects=objects)


@pytest.mark.parametrize("use, others", [("wait-barrier", [TEST]), ("arrive-barrier", [])])
def test_a_use_before_the_grant_starts_the_timeout_of_a_key(use, others):
    early = job("other", {use: "tested"})
    assert "warning: job/other can start the timeout of barrier/tested/v1" in checked(DEPLOY, early, *others)
    late = job("other", {"wait-barrier": "deployed"}, f"koncli barrier {use.removesuffix('-barrier')} tested")
    assert checked(DEPLOY, late, *others) == ""


@pytest.mark.parametrize("until", ["job", "barrier/tested"])
@pytest.mark.parametrize("command", ["koncli mutex lock staging", "koncli exec --mutex staging -- work"])
def test_a_command_waits_for_the_hold_of_its_own_pod(until, command):
    annotations = {**HOLD, "hold-until": until, "arrive-barrier": "tested"}
    assert "mutex/staging, which its own hold has" in checked(job("deploy", annotations, command))
