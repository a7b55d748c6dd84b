"""The arithmetic that a benchmark's report stands on."""

import math
from functools import partial
from typing import TYPE_CHECKING

import pytest

from benchmarks import report
from benchmarks.figures import Line, at_least, at_most, jain, line, median, quantile, ratios
from benchmarks.harness import interleave
from benchmarks.sizes import __main__ as sizes

if TYPE_CHECKING:
    from pathlib import Path


def test_a_median_is_the_middle_value_or_the_mean_of_the_two_in_the_middle() -> None:
    assert median([9.0, 1.0, 2.0]) == 2.0
    assert median([4.0, 1.0, 2.0, 9.0]) == 3.0


@pytest.mark.parametrize("share, value", [(0.0, 1.0), (0.1, 1.4), (0.5, 3.0), (0.9, 4.6), (1.0, 5.0)])
def test_a_quantile_lies_between_its_neighbours(share: float, value: float) -> None:
    assert quantile([5.0, 1.0, 4.0, 2.0, 3.0], share) == pytest.approx(value)


def test_a_quantile_of_one_sample_is_that_sample() -> None:
    assert quantile([7.0], 0.9) == 7.0


def test_jain_s_index_is_one_for_equal_shares_and_the_nth_part_when_one_takes_all() -> None:
    assert jain([5, 5, 5, 5]) == 1.0
    assert jain([8, 0, 0, 0]) == 0.25
    assert jain([2, 1]) == pytest.approx(0.9)


def test_jain_s_index_is_zero_when_nobody_got_anything() -> None:
    assert jain([0, 0]) == 0.0


def test_ratios_are_taken_round_by_round() -> None:
    """A machine that is slow for one round slows both sides of it."""
    assert ratios([2.0, 20.0], [1.0, 10.0]) == [2.0, 2.0]
    with pytest.raises(ValueError, match="argument"):
        ratios([1.0], [1.0, 2.0])


def test_a_ratio_to_nothing_is_infinite() -> None:
    assert ratios([1.0], [0.0]) == [math.inf]


def test_a_target_is_reached_at_its_bound() -> None:
    assert at_least(0.85).reached(0.85)
    assert not at_least(0.85).reached(0.8499)
    assert at_most(20).reached(20)
    assert not at_most(20).reached(20.1)


def test_a_line_has_a_verdict_only_with_a_target() -> None:
    assert Line("x", 1.0).verdict == ""
    assert Line("x", 1.0, target=at_most(1)).verdict == "reached"
    assert Line("x", 2.0, target=at_most(1)).verdict == "missed"


def test_a_table_has_target_and_verdict_of_each_line() -> None:
    table = report.table([line("speed", [1.0, 2.0, 3.0], "ms", at_least(2.5)), Line("plain", 1234.5)])
    assert table.splitlines()[-2:] == [
        "| speed | 2.00 ms | 1.20 to 2.80 | ≥ 2.5 | missed |",
        "| plain | 1,234 |  |  |  |",
    ]


def test_a_count_has_no_decimals_but_a_time_and_a_mean_have() -> None:
    table = report.table([Line("count", 55), Line("time", 4.0, "s"), Line("mean", 2.5)])
    assert [row.split("|")[2].strip() for row in table.splitlines()[2:]] == ["55", "4.00 s", "2.50"]


def test_a_table_replaces_that_of_an_earlier_run_on_the_page(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("before\n<!-- a -->\nold\n<!-- end -->\nbetween\n<!-- b -->\nold\n<!-- end -->\nafter\n")
    report.insert("b", "new", page)
    report.insert("not on the page", "new", page)
    wanted = "before\n<!-- a -->\nold\n<!-- end -->\nbetween\n<!-- b -->\n\nnew\n\n<!-- end -->\nafter\n"
    assert page.read_text() == wanted


def test_a_page_chooses_its_rows_and_shows_no_targets(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("<!-- a -->\n| speed |\n| gone | 3 ms |\n<!-- end -->")
    table = report.table([Line("other", 1.0), line("speed", [1.0, 2.0, 3.0], "ms", at_least(2.5))])
    report.insert("a", f"idle\n\n{table}", page)
    shown = "idle\n\n| what | median | 10 to 90 % |\n|---|---:|---|\n| speed | 2.00 ms | 1.20 to 2.80 |"
    assert page.read_text() == f"<!-- a -->\n\n{shown}\n\n<!-- end -->"


def test_a_main_figure_and_its_machine_are_updated_in_their_rows(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    others = "| B <!-- b --> | speed | 9 ms |  |\n| B | <!-- b: machine --> busy |\n"
    page.write_text(f"| A <!-- a --> | speed | 9 ms |  |\n| A | <!-- a: machine --> busy |\n{others}")
    table = report.table([line("speed", [1.0, 2.0, 3.0], "ms", at_least(2.5)), Line("speed / last release", 1.0)])
    report.insert("a", f"idle\n\n{table}", page)
    updated = "| A <!-- a --> | speed | 2.00 ms | 1.20 to 2.80 |\n| A | <!-- a: machine --> idle |\n"
    assert page.read_text() == f"{updated}{others}"


def test_a_page_chooses_the_rows_of_the_sizes_by_shape_and_command(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    head = "\n".join(sizes.HEAD)
    page.write_text(f"<!-- sizes -->\n{head}\n| keys | 1 | `get` | 9 |\n<!-- end -->")
    rows = "| keys | 2 | `get` | 3 |\n| keys | 2 | `top` | 4 |\n| gates | 2 | `get` | 5 |"
    report.insert("sizes", f"{head}\n{rows}", page, label_columns=sizes.LABEL_COLUMNS)
    assert page.read_text() == f"<!-- sizes -->\n\n{head}\n| keys | 2 | `get` | 3 |\n\n<!-- end -->"


def test_a_benchmark_that_the_page_does_not_show_leaves_it_as_it_is(tmp_path: Path) -> None:
    page = report.PAGE.copy_into(tmp_path)
    report.insert("not on the page", f"idle\n\n{report.table([Line('Konductor', 1.0)])}", page)
    assert page.read_bytes() == report.PAGE.read_bytes()


def test_contenders_take_turns_after_a_warm_up_and_a_different_one_begins_each_round() -> None:
    calls: list[str] = []
    found = interleave({name: partial(calls.append, name) for name in "ab"}, rounds=2, each=1)
    assert calls == ["a", "b", "b", "a", "a", "b"]
    assert {name: len(seconds) for name, seconds in found.items()} == {"a": 2, "b": 2}
