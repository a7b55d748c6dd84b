"""Variables in annotations: their values, and the error for each mistake."""

from datetime import datetime

import pytest

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import PREFIX, Annotation
from konductor_core.pods.parsed_annotations import Acquire, ParsedAnnotations
from konductor_core.pods.variables import TemplateVariables, Variables
from konductor_core.values.identity import Kind

HALF_PAST_MIDNIGHT = datetime.fromisoformat("2026-12-18T00:30:00+01:00")


def run(
    value: str, *, labels: dict[str, str] | None = None, at: datetime | str = HALF_PAST_MIDNIGHT, **annotations: str
) -> str:
    """Return the run that a pod with this annotation belongs to."""
    return Variables(labels or {}, {Annotation.RUN: value, **annotations}, at).replaced()[Annotation.RUN]


def test_a_run_is_text_or_comes_from_the_pods_labels_and_annotations_or_from_the_schedule() -> None:
    assert run(" feature/x, 100 % ") == "feature/x, 100 %"
    assert run("$(label:region)-$(annotation:branch)", labels={"region": "eu"}, branch="fix 7") == "eu-fix 7"
    assert run("$(scheduled:%Y-%m-%d)") == "2026-12-18"
    assert run("week $(scheduled:%G-%V), day $(scheduled:%j)") == "week 2026-51, day 352"


def test_cron_jobs_at_half_past_eleven_and_half_past_midnight_meet_in_one_run() -> None:
    evening = datetime.fromisoformat("2026-12-17T23:30:00+01:00")
    assert {run("$(scheduled-6h:%Y-%m-%d)", at=each) for each in (evening, HALF_PAST_MIDNIGHT)} == {"2026-12-17"}
    assert {run("$(scheduled+1h30m:%Y-%m-%d)", at=each) for each in (evening, HALF_PAST_MIDNIGHT)} == {"2026-12-18"}


def test_a_value_in_a_list_is_one_key_whatever_it_contains() -> None:
    annotations = {
        Annotation.ACQUIRE_MUTEX: "build/$(annotation:branch), table/$(label:customer)-$(scheduled:%H:%M)",
        "branch": "fix, a=b:c $HOME",
    }
    found = ParsedAnnotations.from_annotations(
        Variables({"customer": "acme"}, annotations, HALF_PAST_MIDNIGHT).replaced()
    )
    assert found.acquires == (
        Acquire(Kind.MUTEX, "build", key="fix, a=b:c $HOME"),
        Acquire(Kind.MUTEX, "table", key="acme-00:30"),
    )


def test_replaced_values_stay_as_they_are() -> None:
    annotations = {
        PREFIX + "run": "$(label:x)",
        PREFIX + "wait-barrier": "a/$(annotation:y):2h",
        "y": "ü %",
    }
    once = Variables({"x": "a % b"}, annotations, "").replaced()
    assert Variables({}, once, "").replaced() == once


@pytest.mark.parametrize(
    "value,said",
    [
        ("$(label:customer)", "has no value: give the pod the label customer"),
        (
            "$(annotation:batch.kubernetes.io/job-completion-index)",
            "has no value: give its Job completionMode: Indexed",
        ),
        ("$(annotation:nested)", "which is a variable itself"),
        ("$(date)", "is unknown: use"),
        ("$(label:)", "is unknown: use"),
        ("$(scheduled)", "is unknown: use"),
        ("$(scheduled:%Y", "is unknown: use"),
        ("$(scheduled:today)", "has no valid time format: use %Y"),
        ("$(scheduled:%A)", "has no valid time format: use %Y"),
        ("$(scheduled:%)", "has no valid time format: use %Y"),
        ("$(scheduled-6:%Y)", "shift '6' has no unit"),
        ("$(scheduled-:%Y)", "shift '' is not a duration"),
    ],
)
def test_a_mistake_is_told_with_the_annotation_the_variable_and_the_remedy(value: str, said: str) -> None:
    with pytest.raises(InvalidInput) as refused:
        run(value, nested="$(label:x)")
    assert str(refused.value).startswith(f"annotation konductor.io/run: '{value[:59]}")
    assert said in str(refused.value)


def test_a_pod_without_a_scheduled_time_is_told_why() -> None:
    with pytest.raises(InvalidInput, match=r"has no value: its Job x cannot be read$"):
        run("$(scheduled:%Y)", at="its Job x cannot be read")


@pytest.mark.parametrize("value", ["$(label:x)", "a$(label:x)", "a:$(label:x)", "a/b:$(label:x)", "a/b,$(label:x)"])
def test_in_lists_only_keys_may_have_variables(value: str) -> None:
    with pytest.raises(InvalidInput, match=r"is not in a key: write it like name/\$\(label:x\)"):
        Variables({"x": "y"}, {PREFIX + "wait-barrier": value}, "").replaced()


def test_a_variable_that_no_webhook_has_replaced_is_no_value() -> None:
    for name in ("run", "wait-barrier", "arrive-barrier", "acquire-mutex"):
        with pytest.raises(InvalidInput, match="only the webhook replaces it"):
            ParsedAnnotations.from_annotations({PREFIX + name: "a/$(label:x)"})


def test_a_pod_that_opts_out_is_not_read() -> None:
    annotations: dict[str, str] = {Annotation.INJECT: "false", Annotation.RUN: "$(nonsense)"}
    assert Variables({}, annotations, "").replaced() == annotations


def test_the_variables_of_a_template_are_checked_before_they_have_values() -> None:
    annotations = {
        PREFIX + "run": "$(scheduled:%Y)",
        PREFIX + "acquire-mutex": "table/$(label:customer)",
    }
    template = TemplateVariables({}, annotations, HALF_PAST_MIDNIGHT)
    (acquire,) = ParsedAnnotations.from_annotations(template.replaced()).acquires
    assert template.restored(f"holds {acquire.id}") == "holds mutex/table/$(label:customer)"
    with pytest.raises(InvalidInput, match="has no valid time format"):
        TemplateVariables({}, {PREFIX + "run": "$(scheduled:%A)"}, HALF_PAST_MIDNIGHT).replaced()
