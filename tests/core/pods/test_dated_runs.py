"""Which runs of a CronJob never recur, and the times that their names stand for."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, strategies

from konductor_core.pods.annotations import Annotation
from konductor_core.pods.dated_runs import DatedRun
from konductor_core.pods.variables import Variables

LABELS = {"team": "a.b"}
DATED = [
    *(f"$(scheduled:{form})" for form in ("%Y", "%Y-%m", "%d.%m.%y", "%Y%j", "%G-W%V", "%G%V%u", "%Y%m%d-%u %H:%M:%S")),
    "$(label:team)/$(scheduled-6h:%Y-%m-%d)",
    " $(scheduled+30m:%Y)-$(scheduled+30m:%m-%dT%H) ",
    "$(scheduled-24h:%Y-%m-%d)..$(scheduled:%Y-%m-%d)",
]


def dated(text):
    return DatedRun.of(LABELS, {Annotation.RUN: text})


def run_at(text, moment):
    return Variables(LABELS, {Annotation.RUN: text}, moment).value_of(Annotation.RUN)


@given(strategies.sampled_from(DATED), strategies.datetimes(datetime(2001, 1, 1), datetime(2098, 1, 1)))  # noqa: DTZ001
def test_a_run_begins_at_the_first_moment_that_has_it(text, moment):
    run = run_at(text, moment.replace(tzinfo=UTC))
    start = dated(text).start_of(run)
    assert start <= moment
    assert run_at(text, start) == run != run_at(text, start - timedelta(seconds=1))


@pytest.mark.parametrize(
    "text",
    [
        *(f"$(scheduled:{form})" for form in ("%m-%d", "%u", "%Y-%d", "%Y-%m %H", "%Y%m%d %M", "%Y-W%V", "%G-%m-%d")),
        "$(scheduled:%Y)-$(scheduled-6h:%m-%d)",
        "$(label:missing)-$(scheduled:%Y)",
        "$(scheduled:%Y-%q)",
        "$(scheduled:%Y",
        "2026-12-20",
    ],
)
def test_a_run_that_recurs_or_has_no_value_is_not_dated(text):
    assert dated(text) is None


@pytest.mark.parametrize("run", ["", "a.b/2026-13-01", "axb/2026-12-01", "a.b/2026-12-01x", "a.b/0000-01-01"])
def test_another_text_has_no_start(run):
    assert dated("$(label:team)/$(scheduled:%Y-%m-%d)").start_of(run) is None
