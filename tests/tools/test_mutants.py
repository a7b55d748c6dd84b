"""`make mutants` tests a sample that its seed repeats, and judges a folder only by all of its mutants."""

from tools.mutants import draw, judged_groups

NAMES = [f"koncli.rerun.cron.x_next__mutmut_{number}" for number in range(100)]
OUTCOMES = {
    "koncli.rerun.cron.x_next__mutmut_1": "killed",
    "koncli.rerun.plan.x_plan__mutmut_1": "timeout",
    "konductor_sidecar.holds.x_keep__mutmut_1": "survived",
    "konductor_sidecar.holds.x_keep__mutmut_2": "no tests",
}


def test_a_seed_repeats_its_sample_in_whatever_order_mutmut_lists_the_mutants():
    sample = draw(NAMES, 10, seed=1)
    assert len(set(sample)) == 10
    assert sample == draw(NAMES[::-1], 10, seed=1)
    assert sample != draw(NAMES, 10, seed=2)


def test_all_mutants_are_tested_if_they_fit_into_the_sample():
    assert draw(NAMES, 400, seed=1) == sorted(NAMES)


def test_a_sample_is_judged_as_a_whole():
    assert judged_groups(OUTCOMES, is_sample=True) == {"the sample": [True, True, False, False]}


def test_a_complete_run_is_judged_by_folder():
    folders = {"koncli/rerun": [True, True], "konductor_sidecar": [False, False]}
    assert judged_groups(OUTCOMES, is_sample=False) == folders
