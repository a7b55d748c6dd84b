"""A Job's pods are counted as by the Job controller."""

from typing import Any

import pytest

from koncli.local.fields import Fields, Refusals
from koncli.local.pods.pod import FAILED, back_off_ms
from koncli.local.workloads.jobs import COMPLETE, JobProgress, read_job
from tests.local.running import job


def ledger(**spec: Any) -> JobProgress:
    restart = spec.pop("restartPolicy", "Never")
    refusals = Refusals()
    document = job("work", "true", job=spec, restartPolicy=restart)
    template = Fields(document["spec"]["template"], "here", refusals)
    made = JobProgress(read_job(Fields(document, "here", refusals), template, "work", "job-uid"))
    refusals.raise_if_any()
    return made


def record(book: JobProgress, results: str) -> JobProgress:
    """Count ended pods: `.` succeeded, `x` failed. Indexes are digits for those that succeeded, else letters from a."""
    for each in results:
        if each.isdigit():
            book.record(success=True, index=int(each))
        elif each in "abcdefghij":
            book.record(success=False, index=ord(each) - ord("a"))
        else:
            book.record(success=each == ".")
    return book


@pytest.mark.parametrize(
    "spec,results,active,wanted",
    [
        ({}, "", [], [None]),
        ({}, "", [None], []),
        ({"completions": 3}, "", [], [None]),
        ({"completions": 3, "parallelism": 2}, "", [], [None, None]),
        ({"completions": 3, "parallelism": 2}, ".", [None], [None]),
        ({"completions": 3, "parallelism": 2}, "..", [None], []),
        ({"completions": 2, "parallelism": 5}, "", [], [None, None]),
        ({"completions": 2, "parallelism": 5}, "x", [], [None, None]),
        ({"parallelism": 3}, "", [], [None, None, None]),
        ({"parallelism": 3}, "x", [None, None], [None]),
        ({"parallelism": 3}, ".", [None, None], []),
        ({"completions": 3, "completionMode": "Indexed"}, "", [], [0]),
        ({"completions": 3, "completionMode": "Indexed", "parallelism": 3}, "", [], [0, 1, 2]),
        ({"completions": 3, "completionMode": "Indexed", "parallelism": 2}, "0", [1], [2]),
        ({"completions": 3, "completionMode": "Indexed", "parallelism": 2}, "x", [1], [0]),
        ({"completions": 3, "completionMode": "Indexed", "parallelism": 3}, "02", [], [1]),
        ({"completions": 0}, "", [], []),
    ],
)
def test_a_job_starts_pods_up_to_its_parallelism_and_missing_completions(
    spec: dict[str, Any], results: str, active: list[int | None], wanted: list[int | None]
) -> None:
    assert record(ledger(**spec), results).wanted(active) == wanted


@pytest.mark.parametrize(
    "spec,results,active,restarts,wanted",
    [
        ({}, "", 1, 0, None),
        ({}, ".", 0, 0, (COMPLETE, "")),
        ({"completions": 2}, ".", 0, 0, None),
        ({"completions": 2}, "..", 0, 0, (COMPLETE, "")),
        ({"completions": 0}, "", 0, 0, (COMPLETE, "")),
        ({"completions": 2, "completionMode": "Indexed"}, "00", 0, 0, None),
        ({"completions": 2, "completionMode": "Indexed"}, "01", 0, 0, (COMPLETE, "")),
        ({"parallelism": 2}, ".", 1, 0, None),
        ({"parallelism": 2}, ".", 0, 0, (COMPLETE, "")),
        ({}, "xxxxxx", 0, 0, None),
        ({}, "xxxxxxx", 0, 0, (FAILED, "BackoffLimitExceeded")),
        ({"backoffLimit": 0}, "x", 0, 0, (FAILED, "BackoffLimitExceeded")),
        ({"backoffLimit": 1}, "x.", 0, 0, (COMPLETE, "")),
        ({"backoffLimit": 2, "restartPolicy": "OnFailure"}, "", 1, 1, None),
        ({"backoffLimit": 2, "restartPolicy": "OnFailure"}, "", 1, 2, (FAILED, "BackoffLimitExceeded")),
        ({"backoffLimit": 0, "restartPolicy": "OnFailure"}, "", 1, 0, None),
        ({"backoffLimit": 0, "restartPolicy": "OnFailure"}, "", 1, 1, (FAILED, "BackoffLimitExceeded")),
        ({"backoffLimit": 2}, "", 1, 2, None),
    ],
)
def test_a_job_is_complete_or_failed_as_with_the_job_controller(
    spec: dict[str, Any], results: str, active: int, restarts: int, wanted: tuple[str, str] | None
) -> None:
    assert record(ledger(**spec), results).verdict(active, restarts) == wanted


LIMITED = {"completions": 3, "parallelism": 3, "completionMode": "Indexed", "backoffLimitPerIndex": 1}


@pytest.mark.parametrize(
    "spec,results,wanted,verdict",
    [
        ({}, "a", [0, 1, 2], None),
        ({}, "aa", [1, 2], None),
        ({}, "aa1", [2], None),
        ({}, "aa12", [], (FAILED, "FailedIndexes")),
        ({"maxFailedIndexes": 0}, "aa", [1, 2], (FAILED, "MaxFailedIndexesExceeded")),
        ({"successPolicy": {"rules": [{"succeededIndexes": "0,2"}]}}, "0", [1, 2], None),
        ({"successPolicy": {"rules": [{"succeededIndexes": "0,2"}]}}, "02", [1], (COMPLETE, "SuccessPolicy")),
        ({"successPolicy": {"rules": [{"succeededCount": 1}]}}, "1", [0, 2], (COMPLETE, "SuccessPolicy")),
    ],
)
def test_each_index_has_a_limit_of_its_own(
    spec: dict[str, Any], results: str, wanted: list[int], verdict: tuple[str, str] | None
) -> None:
    book = record(ledger(**LIMITED, **spec), results)
    assert (book.wanted([]), book.verdict(0)) == (wanted, verdict)


@pytest.mark.parametrize(
    "exits,remark,verdict",
    [
        ({"main": 42}, "failure 1 of 7", (FAILED, "PodFailurePolicy")),
        ({"main": 0, "side": 42}, "failure 1 of 7", None),
        ({"main": 137}, "ignored by podFailurePolicy", None),
        ({"main": 1}, "failure 1 of 7", None),
    ],
)
def test_the_first_rule_that_fits_the_exit_codes_decides(
    exits: dict[str, int], remark: str, verdict: tuple[str, str] | None
) -> None:
    rules = [
        {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]},
        {"action": "FailJob", "onExitCodes": {"containerName": "main", "operator": "In", "values": [42]}},
        {"action": "Ignore", "onExitCodes": {"operator": "NotIn", "values": [1, 42]}},
    ]
    book = ledger(podFailurePolicy={"rules": rules})
    assert (book.record(success=False, exits=exits), book.verdict(0)) == (remark, verdict)


def test_an_index_that_succeeds_twice_counts_once() -> None:
    book = record(ledger(completions=3, completionMode="Indexed"), "11")
    assert (book.succeeded, book.wanted([])) == (1, [0])


def test_the_back_off_doubles_up_to_a_limit() -> None:
    assert [back_off_ms(failures) for failures in (0, 1, 2, 3, 5, 6, 1_000)] == [
        0,
        1000,
        2000,
        4000,
        16000,
        30000,
        30000,
    ]
