"""The time for which a Job was scheduled, and the name of its work."""

from datetime import datetime

import pytest

from konductor_core.rules.schedules import (
    BY_HAND,
    FIRST_CREATED,
    SCHEDULED,
    is_by_hand,
    scheduled_time,
    work_of,
)

STAMP = "2026-12-17T23:30:00+01:00"
NAME = f"c-{int(datetime.fromisoformat(STAMP).timestamp()) // 60}"
CREATED = {"creationTimestamp": "2026-12-18T08:00:00Z"}


def metadata(name="j", owner="CronJob", annotations=None, **more):
    owners = [{"kind": owner, "name": "c"}] if owner else []
    return {"name": name, "ownerReferences": owners, "annotations": annotations, **more}


def cron_job(zone=None):
    return {"metadata": {"name": "c"}, "spec": {"timeZone": zone}}


@pytest.mark.parametrize(
    "job, owner, wanted",
    [
        (metadata(annotations={SCHEDULED: STAMP}), None, STAMP),
        (metadata(annotations={SCHEDULED: STAMP}), cron_job("Asia/Tokyo"), "2026-12-18T07:30:00+09:00"),
        (metadata(annotations={SCHEDULED: "2026-12-17T23:30"}), cron_job("Europe/Berlin"), STAMP),
        (metadata(annotations={SCHEDULED: "2026-12-17T23:30"}), cron_job(), "2026-12-17T23:30:00+00:00"),
        (metadata(**CREATED), cron_job("Europe/Berlin"), "2026-12-18T09:00:00+01:00"),
        (metadata(owner="", **CREATED), None, "2026-12-18T08:00:00+00:00"),
        (metadata(owner="", annotations={FIRST_CREATED: STAMP}, **CREATED), None, "2026-12-17T22:30:00+00:00"),
        (metadata(owner="", annotations={FIRST_CREATED: "soon"}, **CREATED), None, "2026-12-18T08:00:00+00:00"),
    ],
)
def test_the_time_of_a_job_is_that_of_its_schedule_or_first_creation_in_the_zone_of_its_cron_job(job, owner, wanted):
    assert scheduled_time(job, owner).isoformat() == wanted


@pytest.mark.parametrize(
    "job, owner, wanted",
    [
        (metadata(annotations={SCHEDULED: "soon"}), None, f"its Job's annotation {SCHEDULED} 'soon' is no time like "),
        (metadata(owner="JobSet", **CREATED), None, "the Jobs of a JobSet start at different times: use $(label:"),
        (metadata(**CREATED), None, "CronJob c, whose time zone counts, does not exist any more"),
        (metadata(owner=""), None, "its Job was not created yet"),
        (
            metadata(**CREATED),
            cron_job("Mars/Base"),
            "the webhook does not know the time zone 'Mars/Base' of CronJob c",
        ),
    ],
)
def test_a_job_without_a_time_says_why(job, owner, wanted):
    assert scheduled_time(job, owner).startswith(wanted)


@pytest.mark.parametrize(
    "job, work, by_hand",
    [
        (metadata(NAME, annotations={SCHEDULED: STAMP}), NAME, False),
        (metadata(NAME, annotations={SCHEDULED: STAMP, BY_HAND: "manual"}), NAME, True),
        (metadata(annotations={SCHEDULED: STAMP}), NAME, True),
        (metadata(annotations={SCHEDULED: "soon"}), "j", False),
        (metadata(**CREATED), "j", True),
        (metadata(owner="", annotations={SCHEDULED: STAMP}), "j", False),
        (metadata(owner="JobSet"), "j", False),
    ],
)
def test_all_jobs_of_one_scheduled_time_do_the_same_work(job, work, by_hand):
    assert (work_of(job), is_by_hand(job)) == (work, by_hand)


def test_a_time_without_an_offset_names_the_work_in_the_zone_of_the_cron_job():
    assert work_of(metadata(annotations={SCHEDULED: "2026-12-17T23:30"}), cron_job("Europe/Berlin")) == NAME
