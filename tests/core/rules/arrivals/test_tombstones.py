"""Each stored form of a tombstone is read whole. The literals are what the webhook of each format has written."""

import json
from dataclasses import asdict, replace

import pytest

from konductor_core.rules.arrivals.attempts import ArrivalTarget, Attempt, Exit
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.arrivals.tombstones import data_of
from tests.core.rules.counting import buried

STORED_POD = """{
    "namespace": "etl", "name": "p", "uid": "p", "goals": [["barrier/b", "success", ""]], "run": "", "job": "",
    "job_uid": "", "index": "", "work": "", "is_pool": false, "given": "", "restarts": false, "phase": "Failed",
    "finished": true, "stopped": "", "exit": ["main", 7, "", ""], "created_ms": 0, "ended_ms": 0, "gone": false}"""
POD_MORE = """{
    "awaited": ["gate/g"], "called_waits": [], "stops_on_loss": false, "lost_lease": false, "awaits_keeper": false}"""
POD_OPTIONAL_5 = '{"hold": "", "locks": ["mutex/m"], "is_last_try": false, "deleted_ms": 0, "templates": []}'
POD_OPTIONAL_6 = """{
    "hold": "", "locks": ["mutex/m"], "is_last_try": false, "deleted_ms": 0, "gated_for": ["job/a"], "templates": []}"""

STORED_JOB = """{
    "namespace": "etl", "name": "j", "uid": "j", "work": "j", "completions": 3, "by_index": false, "cron_job": "",
    "scheduled": "", "succeeded": 1, "completed": [[0, 0]], "counted": [], "outcome": "", "reason": "", "ended_ms": 0,
    "stand_in": null, "gone": false}"""
JOB_MORE = """{
    "size": 3, "is_controlled": false, "failed": [], "kept": [], "created_ms": 5000, "templates": [{
        "namespace": "etl", "name": "j", "uid": "j", "goals": [["barrier/b", "success", ""]], "awaited": ["gate/g"],
        "called_waits": [], "run": "", "job": "j", "job_uid": "j", "index": "0", "work": "", "is_pool": false,
        "given": "", "restarts": false, "stops_on_loss": false, "phase": "", "finished": false, "stopped": "",
        "lost_lease": false, "awaits_keeper": false, "exit": ["", 0, "", ""], "created_ms": 0, "ended_ms": 0,
        "gone": false}],
    "has_deletion_timestamp": false, "is_suspended": false}"""
JOB_OPTIONAL_5 = """{
    "time_ms": 5000, "templates": [{"hold": "", "locks": ["mutex/m"], "is_last_try": true, "deleted_ms": 0}]}"""
JOB_OPTIONAL_8 = """{
    "time_ms": 5000, "labels": {"step": "load"},
    "templates": [{"hold": "", "locks": ["mutex/m"], "is_last_try": true, "deleted_ms": 0, "gated_for": []}]}"""

TARGETS = (ArrivalTarget("barrier/b", "success", ""),)
POD_3 = Attempt(
    namespace="etl", name="p", uid="p", targets=TARGETS, phase="Failed", finished=True, exit=Exit("main", 7)
)
POD_4 = replace(POD_3, awaited=("gate/g",))
POD_5 = replace(POD_4, locks=("mutex/m",), is_last_try=False)
POD_6 = replace(POD_5, gated_for=("job/a",))

TEMPLATE = Attempt(
    namespace="etl", name="j", uid="j", targets=TARGETS, awaited=("gate/g",), job="j", job_uid="j", index="0"
)
JOB_3 = Job(
    namespace="etl", name="j", uid="j", work="j", completions=3, size=3, succeeded=1, completed=((0, 0),), ended_ms=7000
)
JOB_4 = replace(JOB_3, created_ms=5000, templates=(TEMPLATE,))
JOB_5 = replace(JOB_4, time_ms=5000, templates=(replace(TEMPLATE, locks=("mutex/m",)),))
JOB_8 = replace(JOB_5, labels={"step": "load"})

FORMS = {
    "pod of format 3": ({"pod": STORED_POD}, POD_3),
    "pod of format 4": ({"pod": STORED_POD, "more": POD_MORE}, POD_4),
    "pod of format 5": ({"pod": STORED_POD, "more": POD_MORE, "optional": POD_OPTIONAL_5}, POD_5),
    "pod of formats 6 to 10": ({"pod": STORED_POD, "more": POD_MORE, "optional": POD_OPTIONAL_6}, POD_6),
    "Job of format 3": ({"job": STORED_JOB}, JOB_3),
    "Job of format 3 with a template": (
        {"job": STORED_JOB.replace("null", STORED_POD)},
        replace(JOB_3, templates=(POD_3,)),
    ),
    "Job of format 4": ({"job": STORED_JOB, "more": JOB_MORE}, JOB_4),
    "Job of format 5": ({"job": STORED_JOB, "more": JOB_MORE, "optional": JOB_OPTIONAL_5}, JOB_5),
    "Job of formats 8 to 10": ({"job": STORED_JOB, "more": JOB_MORE, "optional": JOB_OPTIONAL_8}, JOB_8),
}


@pytest.mark.parametrize("data, deleted", FORMS.values(), ids=FORMS)
def test_each_stored_form_is_read_whole(data, deleted):
    assert asdict(buried(data)) == asdict(deleted)  # `==` of the classes leaves some fields out


@pytest.mark.parametrize("key, deleted", [("pod", POD_6), ("job", JOB_8)])
def test_all_fields_are_under_one_key_and_unknown_ones_are_ignored(key, deleted):
    data = data_of(deleted)
    assert list(data) == [key]
    fields = json.loads(data[key])
    for document in (fields, *fields.get("templates", ())):
        document["added_later"] = 1
    assert asdict(buried(data)) == asdict(buried({key: json.dumps(fields)})) == asdict(deleted)


@pytest.mark.parametrize("key", ["job", "more", "optional"])
@pytest.mark.parametrize("text", ["{", "null", "[]", '{"templates": [1]}'])
def test_a_malformed_part_makes_a_tombstone_unreadable(key, text):
    data = {"job": STORED_JOB, "more": JOB_MORE, "optional": JOB_OPTIONAL_8}
    assert buried(data | {key: text}) is None
